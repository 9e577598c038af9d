using System.Globalization;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Shards;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.KafkaClients;

/// <summary>A message at its place in one topic, with the time of its record. A restore keeps it.</summary>
internal sealed class StoredMessage(TopicMessage message, long timeMicros)
{
    public TopicMessage Message => message;

    public long TimeMicros => timeMicros;
}

/// <summary>The messages of the clients' topic in one cluster, until it is deleted.</summary>
internal sealed class TopicContents(List<List<StoredMessage>> partitions)
{
    /// <summary>None until it is created.</summary>
    public List<List<StoredMessage>> Partitions => partitions;

    public TopicContents Copy() => new([.. Partitions.Select(messages => messages.ToList())]);
}

/// <summary>
/// Follows the clients' topic through the logs of all clusters, and checks that each message is stored once and in
/// order. A message is identified by its key, which names its producer, and its value, which is its number.
/// </summary>
internal sealed class MessageLedger
{
    // No batch that is younger can have been stored before its producer was displaced.
    private const long LateMicros = 540_000_000;

    private readonly KafkaWorld _world;

    // In any topic and cluster.
    private readonly Dictionary<(ByteString, long), List<long>> _offsets = [];
    private readonly HashSet<(ByteString, long)> _mayRepeat = [];
    private readonly HashSet<(ByteString, long)> _refused = [];

    public MessageLedger(KafkaWorld world)
    {
        _world = world;
        world.Store.Ledger.CommandApplied += Applied;
    }

    /// <summary>What the topic has now.</summary>
    public TopicContents Contents { get; set; } = new([]);

    /// <summary>The number of its partitions; 0 if it does not exist.</summary>
    public int Partitions => Contents.Partitions.Count;

    /// <summary>Messages that were reported as stored.</summary>
    public int Delivered { get; private set; }

    public static TopicMessage MessageOf(string producer, long number, long timeMicros) => new()
    {
        Key = ByteString.CopyFromUtf8(producer),
        Value = ByteString.CopyFromUtf8($"{number}"),
        TimeMs = timeMicros / 1_000,
    };

    /// <summary>Messages may be stored twice, for a reason that the manual names.</summary>
    public void AllowRepeat(TopicMessage[] messages) => _mayRepeat.UnionWith(messages.Select(IdOf));

    /// <summary>A producer reports messages as stored.</summary>
    public void CheckDelivered(TopicMessage[] messages)
    {
        Delivered += messages.Length;
        if (messages.FirstOrDefault(message => !_offsets.ContainsKey(IdOf(message))) is { } lost)
            throw new Violation("acknowledged means published", $"{NameOf(lost)} was never stored");
    }

    /// <summary>A response names the offset of a message. An old repeat has none.</summary>
    public void CheckOffset(TopicMessage message, long offset)
    {
        if (_offsets.GetValueOrDefault(IdOf(message)) is not { } offsets || (offset >= 0 && !offsets.Contains(offset)))
            throw new Violation("a producer is told the right offset", $"{NameOf(message)} is not at {offset}");
    }

    /// <summary>A producer reports a batch as failed.</summary>
    public void CheckRefused(OpenBatch batch, KafkaError error)
    {
        _refused.UnionWith(batch.Messages.Select(IdOf));
        long createdMicros = batch.Messages[^1].TimeMs * 1_000;
        bool isLate = _world.WallMicros - createdMicros >= LateMicros;
        if (error == KafkaError.MessageTooLarge && batch.IsLarge)
            _world.Seen.Note(Situation.LargeBatchRefused);
        else if (error == KafkaError.InvalidProducerEpoch && isLate)
            _world.Seen.Note(Situation.LateRetryRefused);
        else
            throw new Violation("a batch fails only for a reason", $"{NameOf(batch.Messages[0])} gets {error}");
    }

    private static (ByteString Producer, long Number) IdOf(TopicMessage message) =>
        (message.Key, long.Parse(message.Value.Span, CultureInfo.InvariantCulture));

    private static string NameOf(TopicMessage message) =>
        $"message {IdOf(message).Number} of {message.Key.ToStringUtf8()}";

    private void Applied(SimulatedGroup cluster, AppliedLog.Applied applied)
    {
        var command = new StoreCommand(applied.Command);
        _world.Seen.NoteIf(
            command.Operation == KvCommand.Types.Operation.EnableVersion && Partitions > 0,
            Situation.VersionSwitchedOn);
        if (applied.Code != Code.Ok || command.ReadTopicSteps() is not { Steps: [{ Topic: KafkaWorld.Topic } step] })
            return;
        TopicResult result = TopicReply.Parser.ParseFrom(applied.Answer).Results[0];
        _world.Trace.Add(cluster.Name, $"applies {step.Kind}", detail: $"{step.Batches} {result.Batches}");
        if (step.Kind == Kind.Delete)
        {
            Contents = new([]);
            return;
        }
        while (Partitions < result.Partitions)
            Contents.Partitions.Add([]);
        _world.Seen.NoteIf(CompressedBatch.Begins(step.Messages.Span), Situation.CompressedBatchKept);
        var rest = new Queue<TopicMessage>(TopicMessages.Parser.ParseFrom(StepCompression.Expand(step).Span).Messages);
        foreach ((KafkaBatch batch, KafkaBatchResult outcome) in step.Batches.Zip(result.Batches))
        {
            TopicMessage[] messages = [.. Enumerable.Range(0, (int)batch.Count).Select(_ => rest.Dequeue())];
            if (outcome.Verdict != KafkaBatchResult.Types.Verdict.Appended)
                continue;
            _world.Seen.NoteIf(step.Kind == Kind.Resume, Situation.ProducerResumed);
            foreach (TopicMessage message in messages)
                Append(Contents.Partitions[(int)step.Partition], message, cluster.Commands[^1].TimeMicros);
        }
    }

    private void Append(List<StoredMessage> partition, TopicMessage message, long timeMicros)
    {
        (ByteString producer, long number) = IdOf(message);
        // A repeat does not count as the last.
        TopicMessage? last = partition
            .FindLast(one => one.Message.Key == producer && !_mayRepeat.Contains(IdOf(one.Message)))?.Message;
        if (last is not null && IdOf(last).Number >= number && !_mayRepeat.Contains((producer, number)))
            throw new Violation("messages are stored once and in order", $"{NameOf(message)} follows {NameOf(last)}");
        if (number > 1 && !_offsets.ContainsKey((producer, number - 1)) && !_refused.Contains((producer, number - 1)))
            throw new Violation("a producer keeps its order", $"{NameOf(message)} has overtaken");
        _offsets.TryAdd((producer, number), []);
        _offsets[(producer, number)].Add(partition.Count);
        partition.Add(new StoredMessage(message, timeMicros));
    }
}
