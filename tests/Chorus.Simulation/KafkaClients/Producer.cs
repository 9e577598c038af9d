using Chorus.Common.Client;
using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;
using Snappier;

namespace Chorus.Simulation.KafkaClients;

/// <summary>A batch in a producer, from its creation until it is reported to the application.</summary>
internal sealed class OpenBatch(TopicMessage[] messages, bool isLarge)
{
    public TopicMessage[] Messages => messages;

    /// <summary>Whether it exceeds the limit of the topic.</summary>
    public bool IsLarge => isLarge;

    /// <summary>Its producer, epoch and sequence; null until it is first sent.</summary>
    public KafkaBatch? Header { get; set; }

    public bool IsInFlight { get; set; }

    /// <summary>Whether an attempt has failed, as its client counts them.</summary>
    public bool IsRetried { get; set; }

    public long NotBeforeMicros { get; set; }

    /// <summary>How often each connection has told it to wait for an earlier batch, although there was none.</summary>
    public Dictionary<DoorConnection, int> Deferrals { get; } = [];
}

/// <summary>
/// An idempotent producer of one partition that never gives a message up by itself. Its subclasses decide what it sends
/// next, and how it reacts to errors.
/// </summary>
internal abstract class Producer
{
    /// <summary>The limit of a batch, in the topics that declare one.</summary>
    public const int BatchBytesMax = 1_000;

    private const int InFlightMax = 5;

    // On one connection. Each new connection may defer a batch again, and faults can close any number of them.
    private const int DeferralsMax = 8;

    private readonly KafkaWorld _world;
    private readonly string _name;
    private readonly SeededRandom _random;
    private readonly Holdings _holdings;
    private readonly double _thinkMicros;
    private readonly Dictionary<DoorConnection, int> _inFlight = [];
    private int _partition;
    private ulong _id;
    private uint _nextSequence;
    private long _number;

    protected Producer(KafkaWorld world, string name)
    {
        _world = world;
        _name = name;
        _random = world.Store.World.Random.Fork();
        _holdings = new Holdings(world.Seen);
        _thinkMicros = _random.Pick([30_000.0, 100_000, 600_000]);
        Connections = new Connections(world, _random);
        world.Changing += Provoke;
        world.Changed += Meet;
    }

    public Connections Connections { get; }

    /// <summary>Whether all its messages are reported to its application.</summary>
    public bool IsIdle => Open.Count == 0;

    /// <summary>Oldest first.</summary>
    protected List<OpenBatch> Open { get; } = [];

    protected uint Epoch { get; private set; }

    protected int InFlight => _inFlight.Values.Sum();

    /// <summary>Gets an id, and then publishes for as long as the run goes on.</summary>
    public void Start()
    {
        if (Connections.Find() is not { } connection)
        {
            After(20_000, Start);
            return;
        }
        byte[] command = TopicCommand.Write(new TopicStep { Kind = TopicStep.Types.Kind.NewProducer, Topic = "ids" });
        connection.Send(() => connection.Door.WriteAsync(command).AsTask(), Begin);
    }

    public override string ToString() => $"{_name} with {Open.Count} open batches from {Open.FirstOrDefault()?.Header}";

    /// <summary>The batch that it may send now; null if it must wait.</summary>
    /// <param name="hasMoved">Whether batches are in flight on another connection than the present one.</param>
    protected abstract OpenBatch? NextToSend(bool hasMoved);

    /// <summary>A batch is stored.</summary>
    protected abstract void Succeeded(OpenBatch batch, KafkaBatch sent);

    /// <summary>A batch has got an error; null: its connection was closed.</summary>
    protected abstract void Failed(OpenBatch batch, KafkaBatch sent, KafkaError? error);

    /// <summary>Tells the application that a batch is stored.</summary>
    protected void Deliver(OpenBatch batch)
    {
        Open.Remove(batch);
        _world.Messages.CheckDelivered(batch.Messages);
        _holdings.GoOn();
    }

    /// <summary>Tells the application that a batch has failed.</summary>
    protected void GiveUp(OpenBatch batch, KafkaError error)
    {
        _world.Messages.CheckRefused(batch, error);
        // Kafka's clients repeat the others in a new epoch, in which no broker can recognize them.
        foreach (OpenBatch sent in Open.Where(one => one.Header is not null))
            _world.Messages.AllowRepeat(sent.Messages);
        Open.Remove(batch);
    }

    /// <summary>Sends a batch again after a pause.</summary>
    protected void Retry(OpenBatch batch, bool refreshes)
    {
        batch.NotBeforeMicros = _world.Events.Now + 15_000;
        _world.Events.At(batch.NotBeforeMicros, Send);
        if (refreshes)
            Connections.Refresh();
    }

    /// <summary>Begins a new epoch, and numbers the batches that were sent before anew.</summary>
    protected virtual void BeginEpoch()
    {
        Epoch++;
        _nextSequence = 0;
        foreach (OpenBatch batch in Open.Where(one => one.Header is not null))
            Number(batch);
    }

    /// <summary>The client has a fatal error.</summary>
    protected Violation Death(KafkaBatch sent, string cause) =>
        new("no producer dies", $"{_name} stops for good at {sent}: {cause}");

    private void After(double meanMicros, Action action) =>
        _world.Events.After(1 + _random.Exponential(meanMicros), action);

    private void Begin(ClientResult? result)
    {
        if (result is not { IsOk: true } || _world.Messages.Partitions == 0)
        {
            Connections.Refresh();
            After(20_000, Start);
            return;
        }
        _id = TopicReply.Parser.ParseFrom(result.Value.Payload.Span).Results[0].Producer;
        _partition = _random.Next(_world.Messages.Partitions);
        After(_thinkMicros, Think);
    }

    private void Think()
    {
        if (!_world.IsRunning)
            return;
        if (_random.Chance(0.1))
            Connections.Refresh();
        Publish();
        After(_thinkMicros, Think);
    }

    private void Provoke()
    {
        if (_id == 0 || !_random.Chance(0.4))
            return;
        // As after a failure in another partition.
        if (IsIdle && _random.Chance(0.4))
            BeginEpoch();
        Connections.Find()?.IsMute |= _random.Chance(0.7);
        Publish();
        After(60_000, Publish);
    }

    private void Publish()
    {
        if (!_world.IsRunning)
            return;
        for (int i = _random.Pick([1, 1, 2, 4]); i > 0 && Open.Count < 2 * InFlightMax; i--)
        {
            bool isLarge = _random.Chance(0.02);
            int count = isLarge ? 1 : 1 + _random.Next(3);
            Open.Add(new OpenBatch([.. Enumerable.Range(0, count).Select(_ => NextMessage())], isLarge));
        }
        Send();
    }

    private TopicMessage NextMessage() => MessageLedger.MessageOf(_name, ++_number, _world.WallMicros);

    private void Number(OpenBatch batch)
    {
        uint count = (uint)batch.Messages.Length;
        batch.Header = new KafkaBatch { Producer = _id, Epoch = Epoch, Sequence = _nextSequence, Count = count };
        _nextSequence += count;
    }

    private void Send()
    {
        if (Open.All(batch => batch.IsInFlight))
            return;
        if (Connections.Find() is not { } connection)
        {
            Retry(Open.First(batch => !batch.IsInFlight), refreshes: false);
            return;
        }
        while (InFlight < InFlightMax && NextToSend(InFlight > _inFlight.GetValueOrDefault(connection)) is { } batch
            && batch.NotBeforeMicros <= _world.Events.Now)
        {
            if (batch.Header is null)
                Number(batch);
            KafkaBatch sent = batch.Header!;
            batch.IsInFlight = true;
            _inFlight[connection] = _inFlight.GetValueOrDefault(connection) + 1;
            connection.Send(() => Append(connection, batch, sent), result => Receive(connection, batch, sent, result));
        }
    }

    // As the port keeps it, but also if it is longer than the messages. Its memory counts against no door.
    private static PooledBuffer Compress(TopicMessage[] messages)
    {
        var records = new ArrayBufferWriter<byte>();
        foreach ((int i, TopicMessage message) in messages.Index())
            new RecordEncoder(message.ToByteArray()).Write(records, message.TimeMs, i);
        var decoder = new RecordDecoder(baseTimeMs: 0);
        DecodedRecords decoded = decoder.Decode(records.WrittenSpan, messages.Length, new ArrayBufferWriter<byte>());
        var output = new PooledBuffer(new MemoryBudget(long.MaxValue));
        CompressedBatch.Write(output, BatchCodec.Snappy, decoded, Snappy.CompressToArray(records.WrittenSpan));
        return output;
    }

    private Task<Appended> Append(DoorConnection connection, OpenBatch batch, KafkaBatch sent)
    {
        var messages = new PooledBuffer(connection.Door.Budget);
        new TopicMessages { Messages = { batch.Messages } }.WriteTo(messages);
        var produced = new ProducedBatch(sent.Clone(), messages, batch.IsLarge ? BatchBytesMax + 1 : messages.Length)
        {
            Compressed = sent.Sequence % 3 == 0 ? null : Compress(batch.Messages),
        };
        var lane = new Lane(KafkaWorld.Topic, _partition);
        Door door = connection.Door;
        return door.Rounds.Gather(() => connection.Lanes.AppendAsync(door.Appends, lane, produced));
    }

    private void Receive(DoorConnection connection, OpenBatch batch, KafkaBatch sent, Appended? result)
    {
        string outcome = result is { } known ? $"{known.Outcome.Error} {known.Outcome.Message}" : "no response";
        _world.Trace.Add(_name, "has sent", sent.Epoch, sent.Sequence, $"to {connection.Door.Node.Name}: {outcome}");
        batch.IsInFlight = false;
        _inFlight[connection]--;
        bool awaitsEarlier = batch == Open[0] && outcome.Contains("earlier batch", StringComparison.Ordinal);
        if (awaitsEarlier)
            batch.Deferrals[connection] = batch.Deferrals.GetValueOrDefault(connection) + 1;
        if (batch.Deferrals.GetValueOrDefault(connection) > DeferralsMax)
            throw new Violation("the oldest batch goes on", $"{_name} waits for a batch before {sent}");
        if (result is { IsStored: true, Offset: long offset })
        {
            _world.Messages.CheckOffset(batch.Messages[0], offset);
            Succeeded(batch, sent);
        }
        else
            Failed(batch, sent, result?.Outcome.Error);
        // Not at once, since the other requests of a closed connection fail first.
        _world.Events.After(0, Send);
    }

    private void Meet(Change change, SimulatedNode? paused)
    {
        OpenBatch[] sent = [.. Open.Where(batch => batch.Header is not null)];
        if (_nextSequence == 0 || !Connections.IsAffected(paused))
            return;
        _holdings.Hold(sent.Length > 0 ? Holding.Batch : Holding.Sequence, change);
        // A topic that is created later accepts the late copy of an epoch's first batch.
        if (paused is not null && _world.HasRaces && IsIdle && _random.Chance(0.5))
        {
            BeginEpoch();
            Publish();
        }
        // The one repeat that the manual admits.
        foreach (OpenBatch batch in sent)
        {
            bool isFirst = sent[0].Header!.Sequence == 0;
            if (change == Change.Eviction && isFirst)
                _world.Messages.AllowRepeat(batch.Messages);
        }
    }
}
