using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>Files that an archive wants from other nodes: a backlog, a gap, or a damaged one.</summary>
internal abstract class CopyJob
{
    /// <summary>Those that are still to be fetched, in their order.</summary>
    public Queue<WantedFile> Files { get; } = new();

    /// <summary>Whether the queue has done all that it could.</summary>
    public bool IsOver { get; set; }

    /// <summary>The error of a file that has ended it; null if there was none.</summary>
    public Exception? Error { get; set; }

    /// <summary>Finds out which <see cref="Files"/> there are; false while it waits for a source.</summary>
    public virtual bool TryList(TopicTransferClient client) => true;

    /// <summary>Says what the next file holds, and whom to ask for the rest.</summary>
    public abstract ExtentCopy Open(WantedFile file);

    /// <summary>Runs before the first piece of a file is asked for.</summary>
    public abstract void Prepare(ExtentCopy copy);

    /// <summary>Lets a copy use its file; false if the archive no longer wants that.</summary>
    public abstract bool TryWrite(ExtentCopy copy, Action write);

    /// <summary>The sources have sent all that they can of a file. Returns whether to go on with the next.</summary>
    public abstract bool Close(ExtentCopy copy);
}

/// <summary>Runs the <see cref="CopyJob"/>s of an archive. It never waits. Used by one thread.</summary>
/// <remarks>
/// Many jobs wait for their lists at once. Then each takes its turn at the one <see cref="ExtentFetch"/>, which reads
/// ahead across jobs. The class that has added a job checks its outcome in a later round, and acts on it. The
/// archive may change between any two steps of a job, so every write checks that its file is still wanted.
/// </remarks>
internal sealed class CopyQueue
{
    // So many jobs share the round trips for their lists. More lists would be out of date when their turn came.
    private const int BegunMax = 128;

    // After this time it lets the stream be served.
    private const long TurnMicros = 2_000;

    private readonly TopicArchive _archive;
    private readonly TopicTransferClient _client;
    private readonly IClock _clock;
    private readonly ExtentFetch _fetch;
    private readonly Queue<CopyJob> _waiting = new();
    private readonly List<CopyJob> _listing = [];
    private readonly Queue<CopyJob> _fetching = new();
    private ExtentCopy? _copy;

    public CopyQueue(TopicArchive archive, TopicTransferClient client, IClock clock)
    {
        _archive = archive;
        _client = client;
        _clock = clock;
        _fetch = new ExtentFetch(client, (write, done) => done(Try(job => job.TryWrite(_copy!, write))));
    }

    public bool IsEmpty => _waiting.Count + _listing.Count + _fetching.Count == 0;

    /// <summary>Whether <see cref="Work"/> could go on at once.</summary>
    public bool HasWork =>
        _fetch.HasWork || (_fetching.Count > 0 && !_fetch.IsActive) || (_waiting.Count > 0 && HasRoom);

    private bool HasRoom => _listing.Count + _fetching.Count < BegunMax;

    public void Add(CopyJob job) => _waiting.Enqueue(job);

    /// <summary>Takes the responses that have come, and does some of the work that they allow.</summary>
    public void Work()
    {
        long untilMicros = _clock.MonotonicMicros + TurnMicros;
        do
        {
            _fetch.Work();
            while (HasRoom && _waiting.TryDequeue(out CopyJob? job))
                _listing.Add(job);
            _listing.RemoveAll(TryList);
            if (!_fetch.IsActive && _fetching.TryPeek(out CopyJob? first))
                FetchNext(first);
        }
        while (HasWork && _clock.MonotonicMicros < untilMicros);
        if (_fetching.Count == 0)
            _fetch.ForgetExpected();
    }

    private bool TryList(CopyJob job)
    {
        if (!job.TryList(_client))
            return false;
        job.IsOver = job.Files.Count == 0;
        if (!job.IsOver)
            _fetching.Enqueue(job);
        return true;
    }

    private void FetchNext(CopyJob job)
    {
        ExtentCopy copy = _copy = job.Open(job.Files.Peek());
        _fetch.Begin(copy, () => job.Prepare(copy), _fetching.SelectMany(one => one.Files), isWritten =>
        {
            job.Files.Dequeue();
            if (isWritten && Try(_ => job.Close(copy)) && job.Files.Count > 0)
                return;
            // On a full disk, each of the other jobs would fetch a piece only to fail in the same way.
            while (_fetching.TryDequeue(out CopyJob? ended))
            {
                ended.Error = job.Error;
                ended.IsOver = true;
                if (job.Error is not DiskFullException)
                    break;
            }
        });
    }

    private bool Try(Predicate<CopyJob> step)
    {
        CopyJob job = _fetching.Peek();
        try
        {
            return step(job);
        }
        catch (Exception error) when (_archive.MayRetry(error))
        {
            job.Error = error;
            return false;
        }
    }
}
