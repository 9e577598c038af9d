using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Several commands of one lane that are under way at once, so that one is flushed while the next is sent. Their
/// batches have consecutive sequences, so the store refuses one that has overtaken another.
/// </summary>
/// <remarks>
/// The store may accept any sequence from a producer that it does not know. So the first command goes alone, and the
/// others name the topic in which it was stored.
/// </remarks>
/// <param name="store">The store.</param>
/// <param name="lane">The partition.</param>
/// <param name="own">For batches without a producer: the id to give them, and an epoch that it has not had.</param>
internal sealed class AppendWindow(AppendStore store, Lane lane, KafkaBatch? own)
{
    private const int CommandsMax = 4;

    private static readonly Appended Unsent = new(new(KafkaError.OutOfOrderSequenceNumber));

    private readonly Queue<(List<WaitingBatch> Batches, Task<Appended[]> Results)> _underWay = [];
    private readonly List<WaitingBatch> _returned = [];
    private uint _ownSequence;
    private ulong _topicId;
    private bool _hasFailed;

    /// <summary>The header of the newest batch, as its producer has sent it; null before the first.</summary>
    public KafkaBatch? Last { get; private set; }

    /// <summary>Whether another command may be sent.</summary>
    public bool HasRoom => !_hasFailed && store.HasSpareMemory && _underWay.Count < (_topicId == 0 ? 1 : CommandsMax);

    /// <summary>Whether the table of producers has had no room for a batch.</summary>
    public bool WasCrowdedOut { get; private set; }

    /// <summary>Whether no command is under way.</summary>
    public bool IsEmpty => _underWay.Count == 0;

    /// <summary>The batches that have no result, in their order. Once it is empty, none of them is stored.</summary>
    public IEnumerable<WaitingBatch> Open => _returned.Concat(_underWay.SelectMany(command => command.Batches));

    /// <summary>Sends batches that follow <see cref="Last"/>, unless one of them breaks a rule.</summary>
    public void Send(List<WaitingBatch> batches, ProduceRules rules)
    {
        Last = batches[^1].Header;
        _underWay.Enqueue((batches, SendAsync(batches, rules)));
    }

    /// <summary>Waits for the oldest command, and returns the batches that have their final result.</summary>
    public async Task<List<(WaitingBatch Batch, Appended Result)>> ReceiveAsync()
    {
        Appended[] results = await _underWay.Peek().Results.ConfigureAwait(false);
        List<(WaitingBatch, Appended)> ended = [];
        foreach ((WaitingBatch batch, Appended result) in _underWay.Dequeue().Batches.Zip(results))
        {
            _hasFailed |= !result.IsStored;
            WasCrowdedOut |= result.IsCrowdedOut;
            _topicId = result.TopicId;
            // What follows a returned batch is behind a gap, whatever its result says.
            if (!result.IsStored && (_returned.Count > 0 || MaySucceedAlone(result)))
                _returned.Add(batch);
            else
                ended.Add((batch, result));
        }
        return ended;
    }

    private static bool MaySucceedAlone(Appended result) => result.IsCrowdedOut
        || result.Outcome.Error is KafkaError.OutOfOrderSequenceNumber or KafkaError.UnknownTopicOrPartition;

    private async Task<Appended[]> SendAsync(List<WaitingBatch> batches, ProduceRules rules)
    {
        // Stays set if a rule throws, so that no later batch takes the place of these.
        _hasFailed = true;
        if (batches.Any(waiting => rules.Enforce(waiting.Batch).Error != KafkaError.None))
            return [.. batches.Select(_ => Unsent)];
        _hasFailed = false;
        ProducedBatch[] numbered = [.. batches.Select(WithProducer)];
        return await store.AppendAsync(Kind.Append, lane, numbered, keepsMessages: true, _topicId)
            .ConfigureAwait(false);
    }

    private ProducedBatch WithProducer(WaitingBatch waiting)
    {
        if (own is null)
            return waiting.Batch;
        var header = new KafkaBatch(own) { Count = waiting.Header.Count, Sequence = _ownSequence };
        _ownSequence = ProducerOrder.SequenceAfter(header);
        return waiting.Batch with { Header = header };
    }
}
