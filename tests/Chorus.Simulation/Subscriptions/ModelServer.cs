using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Common.Storage;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Subscriptions;

/// <summary>
/// The production dispatchers of one port, over a model of a replica or a Logger that lags, trims, fails reads and is
/// cut off. The scenario <c>topics</c> checks that real ones answer fetches in this way.
/// </summary>
internal sealed class ModelServer : ITopicPages, IPageSource
{
    // Less than the wait of a fetch, whose end would hide a lost wake-up.
    private const long QuietMicros = 300_000;

    private readonly SubscriptionWorld _world;
    private readonly SeededRandom _random;
    private readonly SplitSource? _archive;
    private readonly long _lagMicros;
    private readonly int _pageMessages;
    private readonly double _slowShare;
    private readonly double _damagedShare;
    private readonly bool _hasIndex;
    private TaskCompletionSource _change = new();
    private long _activeAtMicros;
    private int _reading;

    public ModelServer(SubscriptionWorld world, string name, bool isLogger, CancellationToken stop)
    {
        _world = world;
        Name = name;
        _random = world.Id.Random(name);
        _lagMicros = _random.Pick([1_000, 30_000, 1_000_000]);
        _pageMessages = _random.Pick([1, 4, 50]);
        _slowShare = world.Id.Has("slow reads", 0.5) ? 0.03 : 0;
        _damagedShare = world.Id.Has("failing reads", 0.3) ? 0.01 : 0;
        _hasIndex = world.Id.Has("index of keys", 0.5);
        Firsts = new ulong[world.Partitions.Length];
        Ends = new ulong[world.Partitions.Length];
        if (isLogger)
            _archive = new SplitSource(ReadAsync, DescribeSlowlyAsync, () => _change.Task, world.Time);
        var options = new DispatchOptions
        {
            Time = world.PreemptingTime,
            Post = Post,
            Budget = new MemoryBudget(_random.Pick([8_000, 1 << 30])),
            WindowBytesMax = _random.Pick([0, 2_000, 20_000, 1 << 20]),
            StepMessages = _random.Pick([1, 8, 1_000]),
            Turns = _random.Pick([1, 2]),
            ScansBeforeSort = world.Id.Pick("scans before a sort", [0, 2]),
        };
        Port = new TopicDispatchers(new SharedReads(this, world.Time, stop), options, stop);
    }

    public string Name { get; }

    public TopicDispatchers Port { get; }

    public ulong[] Firsts { get; }

    public ulong[] Ends { get; }

    public long? CutOffAtMicros { get; private set; }

    /// <summary>Whether it has given any reader a reason to be told that it is unavailable.</summary>
    public bool HasFailed { get; private set; }

    /// <summary>Whether all its work has come to rest, so that nobody may still be waiting for what it has.</summary>
    public bool IsQuiet => _reading == 0 && _world.Now - _activeAtMicros > QuietMicros;

    public void NoteActivity() => _activeAtMicros = _world.Now;

    /// <summary>Gets what has been published so far, after its lag.</summary>
    public void Replicate()
    {
        int[] ends = [.. _world.Partitions.Select(messages => messages.Count)];
        _world.After(_random.Between(0, _lagMicros), () =>
        {
            if (CutOffAtMicros is not null)
                return;
            for (int partition = 0; partition < ends.Length; partition++)
                Ends[partition] = Math.Max(Ends[partition], (ulong)ends[partition]);
            NoteChange();
        });
    }

    public void Trim(int partition)
    {
        Firsts[partition] = (ulong)Math.Max((long)Firsts[partition], (long)Ends[partition] - _random.Pick([0, 3, 40]));
        _world.Trace.Add(Name, "trims", (ulong)partition, Firsts[partition]);
    }

    public void CutOff()
    {
        _world.Trace.Add(Name, "is cut off");
        CutOffAtMicros ??= _world.Now;
        HasFailed = true;
    }

    public void Reconnect()
    {
        CutOffAtMicros = null;
        Replicate();
    }

    public TopicInfo Describe() => new()
    {
        Id = SubscriptionWorld.TopicId,
        Compacted = _world.IsCompacted,
        Partitions = { Firsts.Zip(Ends, (first, end) => new PartitionInfo { First = first, End = end }) },
    };

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) => DescribeSlowlyAsync();

    public TieredPartition Open(string topic) => new(_archive ?? (IPageSource)this);

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        long untilMicros = _world.Now + (fetch.WaitMs * 1_000L);
        while (!fetch.Positions().Any(HasNews) && untilMicros - _world.Now >= 1_000)
        {
            await _change.Task.WaitAsync(TimeSpan.FromMicroseconds(untilMicros - _world.Now), _world.Time, cancellation)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
        (uint, ulong)[] news = [.. fetch.Positions().Where(HasNews).DefaultIfEmpty(fetch.Positions().First())];
        ReadResult[] pages = [.. news.Select(position => PageAt(fetch.At(position)))];
        await WorkAsync();
        return pages[0] with { Further = pages[1..] };
    }

    private bool HasNews((uint Partition, ulong Offset) position) => position.Offset < Ends[position.Partition];

    private async ValueTask<TopicInfo?> DescribeSlowlyAsync()
    {
        TopicInfo topic = Describe();
        await WorkAsync();
        return topic;
    }

    private async Task WorkAsync()
    {
        bool isSlow = _world.HasFaults && _random.Chance(_slowShare);
        _reading++;
        await _world.PauseAsync(_random.Between(1, isSlow ? 400_000 : 2_000));
        _reading--;
        NoteActivity();
    }

    private ReadResult PageAt(TopicFetch fetch)
    {
        var page = new TopicPage
        {
            TopicId = SubscriptionWorld.TopicId,
            First = Firsts[fetch.Partition],
            End = Ends[fetch.Partition],
            Next = fetch.Offset,
            Lagging = CutOffAtMicros is not null,
        };
        if (_world.IsDeleted)
            page.State = TopicPage.Types.State.NoTopic;
        else if (fetch.Offset < page.First)
            page.State = TopicPage.Types.State.Trimmed;
        else if (_world.HasFaults && fetch.Offset < page.End && _random.Chance(_damagedShare))
            page.State = TopicPage.Types.State.Unavailable;
        else
            Fill(page, _world.Partitions[fetch.Partition], _hasIndex && fetch.Offset % 3 > 0 ? fetch.Hints : null);
        HasFailed |= page.State == TopicPage.Types.State.Unavailable;
        bool isScan = fetch.BytesMax == CheckedSubscriber.PageBytes;
        _world.Situations.NoteIf(isScan, Situation.SubscriberBehindWindow);
        _world.Situations.NoteIf(!isScan && fetch.Offset < page.First, Situation.DispatcherMetGap);
        return ReadResult.Of(fetch, new FetchedPage(page.ToByteArray()));
    }

    private void Fill(TopicPage page, List<ModelMessage> messages, FetchHints? hints)
    {
        page.Narrowed = hints is not null;
        int count = 1 + _random.Next(_pageMessages);
        for (; page.Next < page.End && page.Batches.Count < count; page.Next++)
        {
            ModelMessage model = messages[(int)page.Next];
            if (model.IsReplaced && _archive is null)
                continue;
            var message = new TopicMessage { Value = ByteString.CopyFromUtf8(model.Value) };
            if (model.Key is not null)
                message.Key = ByteString.CopyFromUtf8(model.Key);
            if (hints is not null && !hints.Keys.Contains(message.Key)
                && !hints.Prefixes.Any(prefix => message.Key.Span.StartsWith(prefix.Span)))
                continue;
            ByteString batch = new TopicMessages { Messages = { message } }.ToByteString();
            page.Batches.Add(new TopicBatch { Offset = page.Next, Messages = batch });
        }
    }

    private void NoteChange()
    {
        NoteActivity();
        TaskCompletionSource change = _change;
        _change = new TaskCompletionSource();
        change.SetResult();
    }

    private void Post(Action work)
    {
        NoteActivity();
        _world.After(_random.Between(1, 3_000), work);
    }
}
