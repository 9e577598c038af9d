namespace Chorus.Common.Hosting;

/// <summary>Where a read of an archive runs, from the quickest to the slowest.</summary>
internal enum ArchiveLane
{
    /// <summary>It needs no file, and runs on the thread that asks.</summary>
    None,

    /// <summary>Its messages have just been copied, so they are in the page cache, and subscribers wait for them.
    /// </summary>
    Recent,

    /// <summary>It may have to wait for the disk.</summary>
    Backlog,
}

/// <summary>
/// The threads that read the files of an archive: one for recent messages, and two for backlogs. They are not those of
/// the pool, where a few slow reads would hold up every port. Thread-safe.
/// </summary>
internal sealed class ArchiveLanes(Func<ArchiveReader> newReader)
{
    /// <summary>The reads that may wait for each kind of lane. Further ones are refused.</summary>
    public const int WaitingMax = 16_384;

    private readonly ReadQueue _recent = new("recent reads", threadsMax: 1, newReader);
    private readonly ReadQueue _backlog = new("backlog reads", threadsMax: 2, newReader);

    /// <summary>Runs a read after the earlier ones of its lane; null if too many wait there.</summary>
    public Task<T>? TryRun<T>(ArchiveLane lane, Func<ArchiveReader, T> read)
    {
        var done = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        void Run(ArchiveReader reader)
        {
            try
            {
                done.SetResult(read(reader));
            }
            catch (Exception error)
            {
                done.SetException(error);
            }
        }

        return TryPost(lane, Run) ? done.Task : null;
    }

    /// <summary>The same for a read that delivers its own result, and does not throw.</summary>
    public bool TryPost(ArchiveLane lane, Action<ArchiveReader> read)
    {
        if (lane != ArchiveLane.None)
            return (lane == ArchiveLane.Recent ? _recent : _backlog).TryAdd(read);
        read(newReader());
        return true;
    }

    // Its threads start on demand, and end when they are idle. So an archive without readers has neither threads nor
    // page buffers, and a Logger that stops does not wait for a read that hangs.
    private sealed class ReadQueue(string name, int threadsMax, Func<ArchiveReader> newReader)
    {
        private const int IdleMs = 10_000;

        private readonly Queue<Action<ArchiveReader>> _waiting = [];
        private int _threads;
        private int _idleThreads;

        public bool TryAdd(Action<ArchiveReader> read)
        {
            lock (_waiting)
            {
                if (_waiting.Count >= WaitingMax)
                    return false;
                _waiting.Enqueue(read);
                Monitor.Pulse(_waiting);
                if (_waiting.Count > _idleThreads && _threads < threadsMax)
                {
                    new Thread(Work) { Name = name, IsBackground = true }.UnsafeStart();
                    _threads++;
                }
                return true;
            }
        }

        private void Work()
        {
            ArchiveReader reader = newReader();
            while (Take() is { } read)
                read(reader);
        }

        // Null if the thread must end.
        private Action<ArchiveReader>? Take()
        {
            lock (_waiting)
            {
                _idleThreads++;
                bool wasWoken = true;
                while (_waiting.Count == 0 && wasWoken)
                    wasWoken = Monitor.Wait(_waiting, IdleMs);
                _idleThreads--;
                if (_waiting.TryDequeue(out Action<ArchiveReader>? read))
                    return read;
                _threads--;
                return null;
            }
        }
    }
}
