using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Topics;

/// <summary>A partition to read.</summary>
internal sealed record ReadTarget(string Topic, ulong Id, ulong Files, int Partition, ulong End);

/// <summary>
/// Reads partitions from their start with the production <see cref="TieredPartition"/>, and searches in them. It must
/// never be led past a message that a Logger or the bucket has had all the while.
/// </summary>
internal abstract class HistoryReader(SeededRandom random) : ITopicServers
{
    protected const long PauseMs = 100;
    protected const int WaitsMax = 10;

    private Task _running = Task.CompletedTask;

    /// <summary>What it has met.</summary>
    public HashSet<string> Seen { get; } = [];

    /// <summary>How many partitions it has read to their end.</summary>
    public int Finished { get; private set; }

    public abstract long NowMs { get; }

    public bool ExpectsLogger => true;

    protected SeededRandom Random => random;

    protected ReadTarget Target { get; private set; } = null!;

    /// <summary>Begins to read a partition, unless it is still in another.</summary>
    public void Begin(ReadTarget target)
    {
        if (!_running.IsCompleted)
            return;
        Target = target;
        Resume(() => _running = ReadAllAsync());
    }

    public Task DelayAsync(long ms, CancellationToken cancellation)
    {
        var passed = new TaskCompletionSource();
        After(ms, () => Resume(passed.SetResult));
        return passed.Task;
    }

    public ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation) =>
        ReadAtAsync(AnyReplica(), fetch, cancellation);

    public ValueTask<ReadResult> ReadAtAsync(string address, TopicFetch fetch, CancellationToken cancellation)
    {
        var read = new TaskCompletionSource<ReadResult>();
        var sent = new TopicFetch(fetch) { TakesCompressed = true };
        Fetch(address, sent, page =>
        {
            ReadResult result = page is null ? ReadResult.Silence(sent) : ReadResult.Of(sent, new FetchedPage(page));
            Resume(() => read.SetResult(result));
        });
        return new(read.Task);
    }

    public ValueTask<string[]> FollowersAsync(CancellationToken cancellation) => new([AnyReplica()]);

    public abstract ValueTask<string[]?> LoggersAsync(CancellationToken cancellation);

    public ValueTask FindLeaderAsync(CancellationToken cancellation) => default;

    protected abstract string AnyReplica();

    protected abstract void After(long ms, Action action);

    /// <summary>Calls back later with a serialized page, or with null if none comes.</summary>
    protected abstract void Fetch(string address, TopicFetch fetch, Action<byte[]?> done);

    /// <summary>The files of the target that the Loggers and the bucket have now.</summary>
    protected abstract ExtentPrefix[] FindHeld();

    // Without a context the reader goes on within this call, so the run stays repeatable.
    protected void Resume(Action step)
    {
        SynchronizationContext? context = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        step();
        SynchronizationContext.SetSynchronizationContext(context);
        if (_running.IsFaulted)
            _running.GetAwaiter().GetResult();
    }

    /// <summary>Reads the target.</summary>
    protected virtual async Task ReadAllAsync()
    {
        var loggers = new LoggerTier(this);
        bool isPort = random.Chance(0.5);
        TieredPartition Open() => new(this) { Loggers = loggers, Others = isPort ? null : this };
        TieredPartition partition = Open();
        TopicFetch fetch = FetchOfStart();
        List<StoredMessage> messages = [];
        for (int waits = 0; fetch.Offset < Target.End;)
        {
            ExtentPrefix[] held = FindHeld();
            ReadResult read = await (isPort ? Open() : partition).ReadAsync(fetch, default).ConfigureAwait(false);
            Seen.Add(read.Outcome == ReadOutcome.Wait ? $"{read.Cause}" : $"{read.Outcome}");
            if (read.Outcome is not (ReadOutcome.Messages or ReadOutcome.Gap))
            {
                if (read.Outcome == ReadOutcome.TopicGone || ++waits > WaitsMax)
                    return;
                await DelayAsync(PauseMs, default).ConfigureAwait(false);
                continue;
            }
            if (read.Outcome == ReadOutcome.Gap)
                CheckSkipped("a read", held, fetch.Offset, read.Next);
            else
                messages.AddRange(CheckMessages(read));
            fetch.Offset = read.Next;
        }
        Finished++;
        await FindStartAsync(Open()).ConfigureAwait(false);
        if (messages.Count > 0)
            await SeekAsync(Open(), messages[random.Next(messages.Count)]).ConfigureAwait(false);
    }

    private TopicFetch FetchOfStart() => new()
    {
        TopicId = Target.Id,
        Partition = (uint)Target.Partition,
        BytesMax = random.Pick([2_000u, 20_000u]),
    };

    private StoredMessage[] CheckMessages(ReadResult read)
    {
        if (read.Logger is not null)
            Seen.Add("Logger");
        StoredMessage[] messages = [.. read.Messages()];
        IEnumerable<int> expected = Enumerable.Range((int)read.Offset, (int)(read.Next - read.Offset));
        return messages.Select(message => (int)message.Offset).SequenceEqual(expected)
            ? messages
            : throw new Violation("a page has each offset once", $"not from {read.Offset} of {Target}");
    }

    private async Task FindStartAsync(TieredPartition partition)
    {
        ExtentPrefix[] held = FindHeld();
        ReadResult gap = await partition.FindFirstAsync(Target.Id, Target.Partition, default).ConfigureAwait(false);
        CheckSkipped("the start", held, 0, gap.GapEnd ?? 0);
    }

    private async Task SeekAsync(TieredPartition partition, StoredMessage wanted)
    {
        ExtentPrefix[] held = FindHeld();
        TopicFetch fetch = FetchOfStart();
        fetch.NotBeforeMicros = wanted.TimeMicros;
        ReadResult found = await partition.SeekAsync(fetch, Target.End, default).ConfigureAwait(false);
        if (found.Outcome is ReadOutcome.Messages or ReadOutcome.AtEnd)
            CheckSkipped("a search", held, (ulong)wanted.Offset, found.Offset);
    }

    private void CheckSkipped(string what, ExtentPrefix[] heldBefore, ulong from, ulong until)
    {
        foreach (ExtentPrefix file in heldBefore.Intersect(FindHeld()))
        {
            if (Math.Max(from, file.Key.First) < Math.Min(until, file.End))
            {
                throw new Violation(
                    "a reader gets what Chorus still has",
                    $"{what} skips {from}..{until} of {Target}, but {file.Key.First}..{file.End} are kept");
            }
        }
    }
}
