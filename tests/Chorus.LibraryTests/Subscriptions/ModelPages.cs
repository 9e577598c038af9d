using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Google.Protobuf;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Tests.Subscriptions;

internal sealed record Published(int Partition, ulong Offset, long TimeMicros, string? Key, string Value)
{
    public string Place => $"{Partition}:{Offset}";
}

/// <summary>A topic in memory, as a source for the HTTP port and as a server for the client library.</summary>
internal sealed class ModelPages(int partitions = 1) : ITopicPages, ITopicServers, ICommandClient
{
    private readonly List<Published>[] _lanes = [.. Enumerable.Range(0, partitions).Select(_ => new List<Published>())];
    private readonly ulong[] _horizons = new ulong[partitions];

    public ulong Id { get; private set; } = 1;

    public ulong[] Firsts { get; } = new ulong[partitions];

    public ulong[] Ends { get; } = new ulong[partitions];

    public long TimeMicros { get; set; } = 1_000_000;

    /// <summary>Whether it follows the hints of a fetch. A server of 0.8.0 never does.</summary>
    public Func<TopicFetch, bool> Narrows { get; set; } = _ => true;

    public int PageMessages { get; init; } = 100;

    /// <summary>How many messages a narrowed page covers at most.</summary>
    public int ScanMessages { get; init; } = 500;

    public bool IsCompacted { get; init; }

    public bool IsArchive { get; init; }

    /// <summary>Whether a Logger has the trimmed messages.</summary>
    public bool ServesHistory { get; init; }

    public bool IsLoggerDown { get; set; }

    /// <summary>Offsets that every partition lacks, although it has older ones.</summary>
    public OffsetRange Hole { get; init; } = new();

    /// <summary>Unless this is set, a fetch that waits fails, so that a stream ends after its backlog.</summary>
    public bool Waits { get; init; }

    public Func<TopicFetch, Task> BeforeFetch { get; set; } = _ => Task.CompletedTask;

    /// <summary>Those that did not wait.</summary>
    public ConcurrentQueue<TopicFetch> Fetches { get; } = [];

    public int LoggerFetches { get; private set; }

    /// <summary>What a plain scan gives, in the order of time, partition and offset.</summary>
    public IEnumerable<Published> Kept => _lanes.SelectMany(lane => lane)
        .Where(one => ServesHistory || one.Offset >= Firsts[one.Partition]).OrderBy(one => one.TimeMicros);

    long ITopicServers.NowMs => IsLoggerDown ? 6_000L * LoggerFetches : 0;

    bool ITopicServers.ExpectsLogger => true;

    public void Publish(string? key, int count = 1, int partition = 0, string value = "v")
    {
        for (int i = 0; i < count; i++)
            _lanes[partition].Add(new Published(partition, Ends[partition]++, TimeMicros, key, value));
    }

    public void Compact(int partition)
    {
        _lanes[partition] = [.. _lanes[partition].AsEnumerable().Reverse().DistinctBy(one => one.Key).Reverse()];
        _horizons[partition] = Ends[partition];
    }

    /// <summary>Drops the newer half of each partition, whose offsets are then used again.</summary>
    public void Restore()
    {
        Id++;
        for (int i = 0; i < _lanes.Length; i++)
        {
            _lanes[i] = _lanes[i][..(_lanes[i].Count / 2)];
            Ends[i] = _lanes[i].Count == 0 ? 0 : _lanes[i][^1].Offset + 1;
            Firsts[i] = Math.Min(Firsts[i], Ends[i]);
            _horizons[i] = Math.Min(_horizons[i], Ends[i]);
        }
    }

    public TopicInfo Describe() => new()
    {
        Id = Id,
        Compacted = IsCompacted,
        CommandVersion = CommandVersions.Newest,
        Partitions =
        {
            Ends.Select((end, i) =>
                new PartitionInfo { First = ServesHistory ? 0 : Firsts[i], End = end, Horizon = _horizons[i] }),
        },
    };

    public ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation) => new(Describe());

    public TieredPartition Open(string topic) => new(this) { Loggers = ServesHistory ? new LoggerTier(this) : null };

    public async ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation)
    {
        if (fetch.WaitMs == 0)
            return ReadResult.Of(fetch, new FetchedPage(await AnswerAsync(fetch)));
        // A reader with a backlog only looks for news in its other partitions.
        if (fetch.WaitMs < SharedReads.WaitMs)
            return new ReadResult(ReadOutcome.AtEnd, fetch.Partition, fetch.Offset);
        if (Waits)
            await new TaskCompletionSource().Task.WaitAsync(cancellation);
        throw TopicException.Unavailable("nothing more is published");
    }

    ValueTask<ReadResult> ITopicServers.ReadAtAsync(string address, TopicFetch fetch, CancellationToken cancellation)
    {
        LoggerFetches++;
        if (IsLoggerDown)
            return new(ReadResult.Silence(fetch));
        return new(ReadResult.Of(fetch, new FetchedPage(PageOf(fetch, first: 0).ToByteArray())));
    }

    Task ITopicServers.DelayAsync(long ms, CancellationToken cancellation) => Task.CompletedTask;

    ValueTask<string[]> ITopicServers.FollowersAsync(CancellationToken cancellation) => new([]);

    ValueTask<string[]?> ITopicServers.LoggersAsync(CancellationToken cancellation) => new(["logger"]);

    ValueTask ITopicServers.FindLeaderAsync(CancellationToken cancellation) => default;

    ValueTask<ClientResult> ICommandClient.WriteAsync(ReadOnlyMemory<byte> command, CancellationToken cancellation) =>
        throw new NotSupportedException();

    async ValueTask<ClientResult> ICommandClient.ReadAsync(ReadOnlyMemory<byte> query, CancellationToken cancellation)
    {
        KvCommand command = KvCommand.Parser.ParseFrom(query.Span);
        byte[] payload = command.Operation switch
        {
            KvCommand.Types.Operation.TopicFetch => await AnswerAsync(TopicFetch.Parser.ParseFrom(command.Topic)),
            // Without a log, times are taken as they are.
            KvCommand.Types.Operation.Past => new PastPage { State = PastPage.Types.State.NotKept }.ToByteArray(),
            _ => new TopicList { Topics = { Describe() } }.ToByteArray(),
        };
        return new ClientResult(Code.Ok, payload, 0, "", "");
    }

    private static bool IsNeeded(FetchHints hints, string? key) => hints.Keys.Count + hints.Prefixes.Count == 0
        || hints.Keys.Any(exact => exact.ToStringUtf8() == key)
        || hints.Prefixes.Any(prefix => key?.StartsWith(prefix.ToStringUtf8(), StringComparison.Ordinal) == true);

    private static TopicBatch BatchOf(Published one)
    {
        var message = new TopicMessage { Value = ByteString.CopyFromUtf8(one.Value) };
        if (one.Key is not null)
            message.Key = ByteString.CopyFromUtf8(one.Key);
        ByteString messages = new TopicMessages { Messages = { message } }.ToByteString();
        return new TopicBatch { Offset = one.Offset, TimeMicros = one.TimeMicros, Messages = messages };
    }

    private async Task<byte[]> AnswerAsync(TopicFetch fetch)
    {
        Assert.InRange(fetch.CalculateSize(), 0, 4 << 10);
        Assert.All(fetch.Hints?.Keys.Concat(fetch.Hints.Prefixes) ?? [], key => Assert.InRange(key.Length, 1, 128));
        Fetches.Enqueue(fetch);
        await BeforeFetch(fetch);
        return PageOf(fetch, Firsts[fetch.Partition]).ToByteArray();
    }

    private TopicPage PageOf(TopicFetch fetch, ulong first)
    {
        var page = new TopicPage
        {
            TopicId = Id,
            First = fetch.Offset >= Hole.From && fetch.Offset < Hole.Until ? Hole.Until : first,
            End = Ends[fetch.Partition],
            Next = fetch.Offset,
            Compacted = IsCompacted,
            Horizon = _horizons[fetch.Partition],
        };
        if (fetch.TopicId != Id)
            page.State = PageState.NoTopic;
        else if (fetch.Offset < page.First)
            page.State = IsCompacted ? PageState.Ok : PageState.Trimmed;
        else if (fetch.Offset < page.End)
            Fill(page, fetch, fetch.Hints is not null && Narrows(fetch) ? fetch.Hints : null);
        return page;
    }

    private void Fill(TopicPage page, TopicFetch fetch, FetchHints? hints)
    {
        page.Narrowed = hints is not null;
        page.Next = fetch.Offset < Hole.From ? Hole.From : page.End;
        if (hints?.EndOffset > 0)
            page.Next = Math.Min(page.Next, hints.EndOffset);
        int countMax = fetch.BytesMax == 1 ? 1 : PageMessages;
        List<Published> lane = _lanes[fetch.Partition];
        IEnumerable<Published> range = lane.Skip(lane.CountWhile(
            fetch, static (one, from) => one.Offset < from.Offset || one.TimeMicros < from.NotBeforeMicros));
        foreach ((int index, Published one) in range.TakeWhile(one => one.Offset < page.Next).Index())
        {
            if (page.Batches.Count == countMax || index == ScanMessages)
                page.Next = one.Offset;
            else if (hints is null || IsNeeded(hints, one.Key))
                page.Batches.Add(BatchOf(one));
        }
    }
}
