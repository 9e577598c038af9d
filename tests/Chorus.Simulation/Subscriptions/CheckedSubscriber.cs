using Chorus.Common.Client;
using Chorus.Common.Reading;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Subscriptions;

/// <summary>
/// Uses a <see cref="Subscriber"/> as a stream does, moves between servers with its last id, and compares each message
/// and each position with the model.
/// </summary>
internal sealed class CheckedSubscriber
{
    public const uint PageBytes = 1_000;

    private const string Complete = "a subscriber gets each of its messages once and in order, or is told why not";
    private const long ToldWithinMicros = 2_000L * SharedReads.PatienceMs;

    private readonly SubscriptionWorld _world;
    private readonly ModelServer[] _servers;
    private readonly string _name;
    private readonly SeededRandom _random;
    private readonly Interest _interest;
    private readonly long _stayMicros;
    private readonly double _stallShare;

    // All that it wants before this cursor has been delivered, or reported as a gap.
    private readonly TopicCursor _verified;
    private string _lastId;
    private ModelServer? _waitsAt;
    private long _connectedAtMicros;

    public CheckedSubscriber(SubscriptionWorld world, ModelServer[] servers, string name)
    {
        _world = world;
        _servers = servers;
        _name = name;
        _random = world.Id.Random(name);
        _interest = new Interest(_random);
        _stayMicros = _random.Pick([2_000_000, 15_000_000, 200_000_000]);
        _stallShare = _random.Pick([0, 0, 0.05]);
        int? only = _random.Chance(0.15) ? _random.Next(world.Partitions.Length) : null;
        _verified = new(SubscriptionWorld.TopicId, only, new ulong[only is null ? world.Partitions.Length : 1]);
        _lastId = _verified.ToString();
    }

    public int Delivered { get; private set; }

    public bool HasEnded { get; private set; }

    /// <summary>Whether its position has reached the end of the topic, as keep-alives must achieve.</summary>
    public bool IsAtEnd => _verified.Offsets.Index().All(at => at.Item == (ulong)MessagesAt(at.Index).Count);

    public async Task RunAsync()
    {
        try
        {
            while (!HasEnded)
            {
                await _world.PauseAsync(_random.Between(1, _random.Chance(0.1) ? 10_000_000 : 20_000));
                await VisitAsync(_random.Pick(_servers));
            }
        }
        catch (Exception error)
        {
            _world.Failure ??= error;
        }
    }

    public void CheckWait()
    {
        if (_waitsAt is not { IsQuiet: true } server)
            return;
        if (server.CutOffAtMicros is { } since && _world.Now - Math.Max(since, _connectedAtMicros) > ToldWithinMicros)
            throw new Violation("a server that is cut off tells its subscribers", $"{_name} waits at {server.Name}");
        for (int index = 0; index < _verified.Offsets.Length; index++)
        {
            if (FindOwed(index, server.Ends[_verified.PartitionAt(index)]) is { } offset)
                throw new Violation("a message wakes its subscriber", $"{_name} waits for {Place(index, offset)}");
        }
    }

    private async Task VisitAsync(ModelServer server)
    {
        var leave = new CancellationTokenSource();
        _world.After(_random.Between(1, _stayMicros), () =>
        {
            if (_world.HasFaults)
                leave.Cancel();
        });
        TopicCursor cursor = TopicCursor.Parse(_lastId)!;
        cursor.Offsets.CopyTo(_verified.Offsets, 0);
        _world.Trace.Add(_name, "subscribes", detail: $"at {server.Name} from {_lastId}");
        _world.Situations.NoteIf(cursor.Offsets[0] > server.Ends[cursor.PartitionAt(0)], Situation.CursorAheadOfServer);
        using Subscriber subscriber = server.Port.Subscribe(
            SubscriptionWorld.Topic, (await server.FindAsync(SubscriptionWorld.Topic, default))!, cursor,
            _interest.Filter);
        _connectedAtMicros = _world.Now;
        try
        {
            while (!leave.IsCancellationRequested)
                await StepAsync(server, subscriber, leave.Token);
        }
        catch (OperationCanceledException) when (leave.IsCancellationRequested)
        {
            // Its link has broken, and it has only the last id that was sent.
        }
        catch (TopicException) when (server.HasFailed)
        {
            _world.Situations.NoteIf(server.CutOffAtMicros is not null, Situation.SubscriberToldOfStall);
            SendPosition(cursor);
        }
        catch (TopicGoneException) when (_world.IsDeleted)
        {
            HasEnded = true;
        }
        _waitsAt = null;
    }

    private async Task StepAsync(ModelServer server, Subscriber subscriber, CancellationToken leave)
    {
        long waitMicros = _random.Pick([0, 20_000, 15_000_000, 15_000_000]);
        server.NoteActivity();
        _waitsAt = server;
        // A stream sleeps before it reads, and a long poll within its read.
        if (_random.Chance(0.5))
        {
            await subscriber.SleepAsync(TimeSpan.FromMicroseconds(waitMicros), leave);
            waitMicros = 0;
        }
        long dueMicros = _world.Now + waitMicros;
        MatchedPage? page = await subscriber.NextAsync(PageBytes, TimeSpan.FromMicroseconds(waitMicros), leave);
        _waitsAt = null;
        TopicCursor cursor = subscriber.Cursor;
        if (page is null)
        {
            if (_world.Now < dueMicros - 1_000)
                throw new Violation("a long poll waits for a match", $"{_name} has got nothing before its time");
            SendPosition(cursor);
            return;
        }
        Verify(cursor);
        if (page.IsGap)
        {
            if (page.Next > server.Firsts[cursor.PartitionAt(page.Index)])
                throw new Violation(Complete, $"{_name} hears of a gap that {server.Name} does not have");
            _world.Situations.Note(Situation.SubscriberToldOfGap);
            SendEvent(cursor, page.Index, page.Next);
        }
        foreach (StoredMessage message in page.Messages)
        {
            leave.ThrowIfCancellationRequested();
            Receive(page.Index, (ulong)message.Offset);
            SendEvent(cursor, page.Index, (ulong)message.Offset + 1);
            if (_world.HasFaults && _random.Chance(_stallShare))
                await _world.PauseAsync(_random.Between(1, 10_000_000));
        }
        cursor.Offsets[page.Index] = page.Next;
    }

    private void Receive(int index, ulong offset)
    {
        _world.Trace.Add(_name, "gets", (ulong)_verified.PartitionAt(index), offset);
        ModelMessage message = MessagesAt(index)[(int)offset];
        if (!_interest.MaySee(message))
            throw new Violation("a ticket reveals no other message", $"{_name} gets {Place(index, offset)}");
        if (!_interest.Wants(message))
            throw new Violation("a subscriber gets only what matches", $"{_name} gets {Place(index, offset)}");
        Advance(index, offset);
        Delivered++;
    }

    private void SendEvent(TopicCursor cursor, int index, ulong next)
    {
        cursor.Offsets[index] = next;
        _verified.Offsets[index] = next;
        _lastId = cursor.ToString();
    }

    private void SendPosition(TopicCursor cursor)
    {
        Verify(cursor);
        _lastId = cursor.ToString();
    }

    private void Verify(TopicCursor cursor)
    {
        for (int index = 0; index < cursor.Offsets.Length; index++)
            Advance(index, cursor.Offsets[index]);
    }

    private void Advance(int index, ulong offset)
    {
        if (offset < _verified.Offsets[index])
            throw new Violation(Complete, $"{_name} goes back from {_verified} to {Place(index, offset)}");
        if (FindOwed(index, offset) is { } missed)
            throw new Violation(Complete, $"{_name} passes {Place(index, missed)}");
        _verified.Offsets[index] = offset;
    }

    private ulong? FindOwed(int index, ulong until)
    {
        for (ulong offset = _verified.Offsets[index]; offset < until; offset++)
        {
            if (MessagesAt(index)[(int)offset] is { IsReplaced: false } message && _interest.Wants(message))
                return offset;
        }
        return null;
    }

    private List<ModelMessage> MessagesAt(int index) => _world.Partitions[_verified.PartitionAt(index)];

    private string Place(int index, ulong offset) => $"offset {offset} of partition {_verified.PartitionAt(index)}";
}
