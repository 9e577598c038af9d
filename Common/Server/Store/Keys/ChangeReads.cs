using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Answers CHANGES queries from the applied part of the log. The replica keeps nothing about a reader between two
/// queries, so a reader that is slow or goes to another replica misses nothing. Used by the loop's thread.
/// </summary>
internal sealed class ChangeReads(ReplicaContext replica)
{
    // Further queries are refused as overloaded.
    private const int SearchesMax = 512;
    private const long WaitMsMax = 5_000;

    // All searches together read this much of the log in one round, so that they hold up no write.
    private const long RoundBytes = 1 << 20;

    private readonly Queue<ChangeSearch> _searches = new();
    private readonly RecordLog _log = replica.Log;

    // The one search that waits for records from the disk. The log keeps only a few such blocks, and needs the others
    // for replicas that catch up.
    private ChangeSearch? _loading;

    /// <summary>Whether <see cref="Work"/> could go on at once.</summary>
    public bool HasWork { get; private set; }

    /// <summary>Takes a query that its caller may send.</summary>
    public void Take(in ReplyTarget target, in StoreCommand command)
    {
        ChangesQuery? query =
            command.Part == StorePart.Keys ? ChangesQuery.Parser.ParseOrNull(command.TopicBody) : null;
        if (query is null || query.AfterIndex >= long.MaxValue)
        {
            replica.Responder.Fail(target, Code.BadRequest, "the query is malformed", "See docs/wire-protocol.md");
            return;
        }
        if (_searches.Count >= SearchesMax)
        {
            replica.Responder.Fail(
                target, Code.Overloaded, $"this replica already serves {SearchesMax} readers of changes",
                "Watch fewer prefixes, or use /watch over HTTP");
            return;
        }
        long deadlineMicros = replica.Clock.MonotonicMicros + (Math.Min(query.WaitMs, WaitMsMax) * 1_000);
        _searches.Enqueue(
            new ChangeSearch(target, command.Key.ToArray(), query, replica.Options.ClusterId, deadlineMicros));
        HasWork = true;
    }

    /// <summary>Gives the searches a turn each, as far as the bytes of a round reach.</summary>
    public void Work(LogIndex applied)
    {
        HasWork = false;
        if (_searches.Count == 0)
            return;
        // A state from a snapshot or a checkpoint can be ahead of the log for a moment.
        applied = LogIndex.Min(applied, _log.LastIndex);
        long nowMicros = replica.Clock.MonotonicMicros;
        long bytesLeft = RoundBytes;
        for (int turns = _searches.Count; turns > 0 && bytesLeft > 0; turns--)
        {
            ChangeSearch search = _searches.Dequeue();
            bytesLeft -= Advance(search, applied, bytesLeft);
            if (!TryAnswer(search, applied, nowMicros))
                _searches.Enqueue(search);
            else if (_loading == search)
                _loading = null;
        }
        HasWork |= bytesLeft <= 0;
    }

    // Returns the bytes that it has read.
    private long Advance(ChangeSearch search, LogIndex applied, long bytesMax)
    {
        search.NoteBase(_log.Base);
        if (search.IsComplete || search.Next > applied || !TryLoad(search))
            return 0;
        LogIndex until = _log.Fit(search.Next, applied.Next, bytesMax, out long bytes);
        search.Read(_log.Read(search.Next, until, out _), replica.Outcomes.Recent);
        HasWork |= search.Next <= applied;
        return bytes;
    }

    private bool TryLoad(ChangeSearch search)
    {
        if (_log.IsAtHand(search.Next))
            return true;
        if (_loading is not null && _loading != search)
            return false;
        bool isLoaded = _log.TryLoad(search.Next);
        _loading = isLoaded ? null : search;
        HasWork |= isLoaded;
        return isLoaded;
    }

    private bool TryAnswer(ChangeSearch search, LogIndex applied, long nowMicros)
    {
        bool isAtEnd = search.Next > applied;
        bool isReady = search.IsComplete || (isAtEnd && search.HasChanges);
        // An empty page would say that nothing has changed, which a replica without a leader cannot know.
        if (!isReady && isAtEnd && replica.Node.Leader.IsNone)
        {
            replica.Responder.Fail(
                search.Target, Code.NotLeader, "there is no leader at the moment", Responder.TryLater);
            return true;
        }
        if (!isReady && nowMicros < search.DeadlineMicros)
            return false;
        byte[] page = search.Finish(_log.FirstIndex, applied, replica.Time.ReachedMicros);
        replica.Responder.Reply(search.Target, Code.Ok, page, applied.Value);
        return true;
    }
}
