using Chorus.Common.Protocol;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Client;

/// <summary>What a read has found at an offset.</summary>
internal enum ReadOutcome
{
    /// <summary>The reader advances. There may be no messages, if the fetch's time or hints rule all out.</summary>
    Messages,

    /// <summary>The source has nothing newer.</summary>
    AtEnd,

    /// <summary>The messages before <see cref="ReadResult.Next"/> are not kept.</summary>
    Gap,

    /// <summary>The messages may exist, and cannot be read now.</summary>
    Wait,

    /// <summary>The topic was deleted or restored, or has got more partitions.</summary>
    TopicGone,

    /// <summary>A fetch of several partitions has left this one's news to a fetch of its own.</summary>
    Deferred,
}

/// <summary>Why a reader must wait.</summary>
internal enum WaitCause
{
    None,

    /// <summary>A server does not respond, or refuses the request.</summary>
    Silent,

    /// <summary>A server is cut off, or catching up.</summary>
    Behind,

    /// <summary>A server's copy is damaged or missing.</summary>
    Damaged,

    /// <summary>A Logger has yet to get the messages from its bucket.</summary>
    Download,

    /// <summary>A Logger has the topic under a newer id than the replica.</summary>
    Renumbered,
}

/// <summary>The result of a read. Only this type interprets the state of a <see cref="TopicPage"/>.</summary>
/// <param name="Outcome">What was found.</param>
/// <param name="Partition">The partition that was read.</param>
/// <param name="Offset">The offset that was read; after a search, the one that was found.</param>
internal sealed record ReadResult(ReadOutcome Outcome, uint Partition, ulong Offset)
{
    /// <summary>The obstacle for <see cref="TopicPage.Diverged"/>.</summary>
    public const string DivergedLogger =
        "this Logger has diverged from its cluster, which may have other messages at the same offsets";

    private static readonly FetchedPage NoPage = new(default);

    /// <summary>The response of the source; empty if there was none.</summary>
    public FetchedPage Page { get; private init; } = NoPage;

    /// <summary>Where reading continues. For a trimmed offset that waits: where it would, if it gave up.</summary>
    public ulong Next { get; init; } = Offset;

    /// <summary>The first offset after a gap; null for other outcomes.</summary>
    public ulong? GapEnd => Outcome == ReadOutcome.Gap ? Next : null;

    /// <summary>The end of the partition, as far as the sources know it.</summary>
    public ulong End { get; init; }

    public WaitCause Cause { get; private init; }

    /// <summary>The cause of a wait, for people.</summary>
    public string Obstacle { get; private init; } = "";

    /// <summary>Whether the replicas have trimmed the offset, and the reader waits for the Loggers.</summary>
    public bool AwaitsLogger { get; init; }

    /// <summary>With <see cref="AwaitsLogger"/>: for how long all readers of the topic have met silence.</summary>
    public long SilentMs { get; init; }

    /// <summary>Whether it is a gap only because the reader has stopped waiting for the Loggers.</summary>
    public bool IsSkipped { get; init; }

    /// <summary>The Logger that has served it; null for other sources.</summary>
    public string? Logger { get; init; }

    /// <summary>The result of a request that has failed.</summary>
    public ClientResult? Failure { get; private init; }

    /// <summary>The results for the other partitions of the fetch that have news.</summary>
    public ReadResult[] Further { get; init; } = [];

    public IEnumerable<ReadResult> All => Further.Prepend(this);

    /// <summary>Whether it waits for something else than the files of the server that was asked first.</summary>
    public bool IsUnreachable => AwaitsLogger || Cause is WaitCause.Silent or WaitCause.Behind;

    /// <summary>Whether a reader at the end cannot rely on this source to tell it of new messages.</summary>
    public bool IsStalled => IsUnreachable || (Outcome == ReadOutcome.AtEnd && Page.Head.Lagging);

    /// <summary>
    /// Whether Loggers may stand in for the source. For a compacted topic they have values whose tombstones are gone.
    /// </summary>
    public bool AllowsLoggers => !Page.Head.Compacted;

    /// <summary>Whether the request itself was refused, so that waiting does not help.</summary>
    public bool IsRefused => Failure?.Code is Code.BadRequest or Code.Refused or Code.TooLarge;

    /// <summary>Why it waits, as a clause.</summary>
    public string Explanation =>
        AwaitsLogger ? $"offset {Offset} of partition {Partition} is trimmed, and {Obstacle}" : Obstacle;

    private ulong Until { get; init; } = ulong.MaxValue;

    /// <summary>Interprets the page of one server.</summary>
    public static ReadResult Of(TopicFetch fetch, FetchedPage page)
    {
        TopicPage head = page.Head;
        uint partition = head.Position?.Partition ?? fetch.Partition;
        ulong offset = head.Position?.Offset ?? fetch.Offset;
        // See TopicPage.compacted.
        bool isWithheld = head.Compacted && !page.HasMessages;
        (ReadOutcome outcome, ulong next) = head.State switch
        {
            PageState.Ok when isWithheld && head.First > offset => (ReadOutcome.Gap, head.First),
            PageState.Ok when isWithheld && head.Damaged => (ReadOutcome.Wait, offset),
            PageState.Ok when head.Next > offset => (ReadOutcome.Messages, head.Next),
            PageState.Ok when isWithheld && head.Lagging && head.End > offset => (ReadOutcome.Wait, offset),
            PageState.Ok => (ReadOutcome.AtEnd, offset),
            PageState.Trimmed when head.First > offset => (ReadOutcome.Gap, head.First),
            PageState.NoTopic => (ReadOutcome.TopicGone, offset),
            _ => (ReadOutcome.Wait, offset),
        };
        var result = new ReadResult(outcome, partition, offset)
        {
            Page = page,
            Next = next,
            End = head.End,
            Further = [.. page.More.Select(more => more.HasMessages ? Of(fetch, more) : DeferredBy(more.Head))],
        };
        if (outcome != ReadOutcome.Wait)
            return result;
        if (head.Diverged)
            return result.WaitFor(WaitCause.Behind, DivergedLogger);
        if (isWithheld && !head.Damaged)
            return result.WaitFor(WaitCause.Behind, "the server is cut off from the cluster, or catching up");
        return result.WaitFor(
            head.Lagging && !isWithheld ? WaitCause.Download : WaitCause.Damaged,
            $"offset {offset} of partition {partition} is damaged or missing at this server");
    }

    /// <summary>Interprets the result of a request.</summary>
    public static ReadResult Of(TopicFetch fetch, in ClientResult response) => response.IsOk
        ? Of(fetch, new FetchedPage(response.Payload))
        : Silence(fetch) with { Failure = response, Obstacle = response.Message };

    /// <summary>The result without a response.</summary>
    public static ReadResult Silence(TopicFetch fetch) => new(ReadOutcome.Wait, fetch.Partition, fetch.Offset)
    {
        Cause = WaitCause.Silent,
        Obstacle = "the server does not respond",
    };

    /// <summary>Whether more time would not make it a better response to a fetch that waits.</summary>
    public bool Satisfies(TopicFetch fetch) =>
        All.Any(one => one.Outcome is not (ReadOutcome.Messages or ReadOutcome.AtEnd) || one.Next < one.End)
        || All.Sum(one => one.Page.HasMessages ? one.Page.Bytes : 0) >= Math.Max(fetch.BytesMin, 1);

    /// <summary>The same, but a wait if the source ends before an offset that the partition has reached.</summary>
    public ReadResult Expecting(ulong? end) =>
        Outcome == ReadOutcome.AtEnd && Offset < end ? WaitFor(WaitCause.Behind, "the server is catching up") : this;

    /// <summary>A wait at the same place.</summary>
    public ReadResult WaitFor(WaitCause cause, string obstacle) =>
        this with { Outcome = ReadOutcome.Wait, Cause = cause, Obstacle = obstacle };

    /// <summary>
    /// Where a reader must stop that was to stop at an end. Compaction may have removed a message before that end for
    /// one after it, and the reader would miss the key.
    /// </summary>
    public ulong Extend(ulong end) => Math.Max(end, Page.Head.Horizon);

    /// <summary>The same without the messages from an offset on, which must lie after <see cref="Offset"/>.</summary>
    public ReadResult Before(ulong until) =>
        Outcome == ReadOutcome.Messages && Next > until ? this with { Next = until, Until = until } : this;

    /// <summary>The messages from <see cref="Offset"/> on.</summary>
    public IEnumerable<StoredMessage> Messages()
    {
        foreach (PageBatch batch in Page.Batches)
        {
            foreach ((ulong offset, ReadOnlyMemory<byte> bytes) in batch.From(Offset))
            {
                if (offset >= Until)
                    yield break;
                yield return new StoredMessage(Page.Head.TopicId, (int)Partition, (long)offset, batch.TimeMicros, bytes)
                {
                    IsCompacted = Page.Head.Compacted,
                };
            }
        }
    }

    /// <summary>The error for a caller that can neither wait nor follow a changed topic.</summary>
    public ChorusClientException ToException()
    {
        if (Failure is { } failure)
            return new ClientException(failure);
        return TopicException.Unavailable(Outcome == ReadOutcome.Wait ? Explanation : "the topic has just changed");
    }

    private static ReadResult DeferredBy(TopicPage page) =>
        new(ReadOutcome.Deferred, page.Position.Partition, page.Position.Offset) { End = page.End };
}
