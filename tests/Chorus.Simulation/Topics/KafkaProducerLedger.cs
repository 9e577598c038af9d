using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Verdict = Chorus.Common.Protocol.KafkaBatchResult.Types.Verdict;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Checks the verdicts on the batches of Kafka's idempotent producers. Wrong clocks move the log's time by hours, so
/// it allows the state to forget a producer after ten minutes.
/// </summary>
internal sealed class KafkaProducerLedger
{
    private const int BatchesInFlight = 5;
    private const long RememberedMicros = 600_000_000;
    private const long ClockMicros = 60_000_000;

    private readonly Dictionary<ulong, long> _bornMicros = [];
    private readonly List<Use> _uses = [];
    private long _forgettableMicros = long.MinValue;

    /// <summary>An id is given out.</summary>
    public void Begin(ulong id, long timeMicros)
    {
        if (!_bornMicros.TryAdd(id, timeMicros))
            throw new Violation("an id names one producer", $"{id} is given out again");
    }

    /// <summary>A batch is applied; the model does not have its messages yet.</summary>
    public void Check(ModelTopic topic, uint partition, KafkaBatch batch, KafkaBatchResult result, long timeMicros)
    {
        bool IsCertain(Use one) => !one.Topic.IsDeleted && timeMicros - one.TimeMicros < RememberedMicros;
        foreach (Use one in _uses.Where(one => !IsCertain(one)))
            _forgettableMicros = Math.Max(_forgettableMicros, one.TimeMicros);
        Use[] own = [.. _uses.Where(one => one.Producer == batch.Producer)];
        Use? use = own.FirstOrDefault(one => one.Topic == topic && one.Partition == partition);
        bool isKnown = use is not null && IsCertain(use);
        bool isNext = batch.Producer == 0 || (use is null ? batch.Sequence == 0 || own.Any(one => one.Topic.IsDeleted)
            : batch.Epoch == use.Last.Epoch ? batch.Sequence == use.Last.Sequence + use.Last.Count
            : batch.Epoch > use.Last.Epoch && batch.Sequence == 0);
        bool isRight = result.Verdict switch
        {
            Verdict.Appended when batch.Producer != 0 && !isKnown && _uses.Count(IsCertain) >= KafkaProducers.CountMax
                => false,
            Verdict.Appended => result.Offset == topic.Partitions[partition].End
                && (isNext || (!isKnown && _bornMicros[batch.Producer] - ClockMicros <= _forgettableMicros)),
            Verdict.Repeated => use?.Offsets.GetValueOrDefault(batch, ulong.MaxValue) == result.Offset,
            Verdict.Crowded => !isKnown && _uses.Count >= KafkaProducers.CountMax,
            _ => !isNext && !(isKnown && use!.Recent.TakeLast(BatchesInFlight).Contains(batch)),
        };
        if (!isRight)
        {
            throw new Violation(
                "Kafka's batches are stored once and in order", $"{batch} is {result.Verdict} after {use?.Last}");
        }
        if (result.Verdict != Verdict.Appended || batch.Producer == 0)
            return;
        if (use is null)
            _uses.Add(use = new Use(topic, partition, batch.Producer));
        else if (!isKnown || batch.Epoch != use.Last.Epoch)
            use.Recent.Clear();
        use.Recent.Add(batch);
        (use.TimeMicros, use.Offsets[batch]) = (timeMicros, result.Offset);
    }

    private sealed record Use(ModelTopic Topic, uint Partition, ulong Producer)
    {
        public List<KafkaBatch> Recent { get; } = [];

        public KafkaBatch Last => Recent[^1];

        public long TimeMicros { get; set; }

        public Dictionary<KafkaBatch, ulong> Offsets { get; } = [];
    }
}
