using Chorus.Common.Protocol;

namespace Chorus.Doors;

/// <summary>
/// Serves consecutive requests of one kind, which a client has sent without waiting, together. A run ends before the
/// next begins, which keeps their order over a fail-over, as requests that merely overlap would not. See "Pipelines of
/// memcached" in <c>docs/design/state-machines.md</c>.
/// </summary>
internal sealed class Pipeline(MemcachedSession session)
{
    /// <summary>Most requests of one run; an edit has no more steps.</summary>
    private const int RequestsMax = KvEditView.StepsMax;

    // The requests of a declined run that are still to be served one at a time.
    private int _singleRequests;

    /// <summary>
    /// Serves a request together with those that follow it in the buffer. If it returns false, it has neither changed
    /// the store, nor read or written anything on the connection.
    /// </summary>
    public async ValueTask<bool> TryServeAsync(Words first)
    {
        if (_singleRequests > 0)
        {
            _singleRequests--;
            return false;
        }
        DoorConnection connection = session.Connection;
        bool isSingleKey = first.Count <= 2 && connection.Buffered.IsEmpty;
        if (isSingleKey || connection.IsCrowded)
            return false;
        IRequestRun run = first[0].SequenceEqual("set"u8) ? new SetRun(session) : new GetRun(session);
        (int requests, int bytes) = Gather(run, first);
        if (run.KeyCount < 2)
            return false;
        if (!await run.TryServeAsync().ConfigureAwait(false))
        {
            _singleRequests = requests - 1;
            return false;
        }
        await connection.SkipAsync(bytes).ConfigureAwait(false);
        return true;
    }

    private (int Requests, int Bytes) Gather(IRequestRun run, Words words)
    {
        var input = new BufferedInput(session.Connection.Buffered);
        int requests = 0;
        int bytes = 0;
        while (session.Allows(words) && run.TryAdd(words, ref input))
        {
            requests++;
            bytes = input.ReadBytes;
            if (requests == RequestsMax || !input.TryReadLine(out ReadOnlyMemory<byte> line))
                break;
            words = Words.Of(line);
        }
        return (requests, bytes);
    }
}

/// <summary>Requests that the store can serve together. They refer to the connection's buffer.</summary>
internal interface IRequestRun
{
    /// <summary>The keys of all its requests.</summary>
    int KeyCount { get; }

    /// <summary>Takes a request, and its value from the input, unless it is malformed or of another kind.</summary>
    bool TryAdd(Words words, ref BufferedInput input);

    /// <summary>Answers all requests; false if they must be served one at a time instead.</summary>
    ValueTask<bool> TryServeAsync();
}
