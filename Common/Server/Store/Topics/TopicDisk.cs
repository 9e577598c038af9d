using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.Store;

/// <summary>Runs work on the files of topics in order, and reports each result on the loop's thread.</summary>
internal sealed class TopicDisk(IDiskExecutor executor)
{
    private readonly Queue<Job> _jobs = new();

    /// <summary>Whether <see cref="Work"/> has a result to report.</summary>
    public bool HasResult => _jobs.TryPeek(out Job? job) && job.IsFinished;

    /// <summary>Posts work.</summary>
    /// <param name="work">Runs on the executor, and must not take the lock of the state.</param>
    /// <param name="done">Runs in <see cref="Work"/>, with false if the disk was full.</param>
    public void Run(Action work, Action<bool> done)
    {
        var job = new Job(work, done);
        _jobs.Enqueue(job);
        executor.Post(job);
    }

    /// <summary>Reports what has ended.</summary>
    /// <exception cref="ReplicaStoppedException">The disk failed.</exception>
    public bool Work()
    {
        bool worked = HasResult;
        while (HasResult)
        {
            Job job = _jobs.Dequeue();
            if (job.Error is { } error and not DiskFullException)
            {
                throw new ReplicaStoppedException(
                    $"the disk failed while messages were written: {error.Message}",
                    (FullDisk.HasCaused(error) ? "Make room on the disk" : "Repair or replace the disk")
                        + ", then start this node again; its log still holds them",
                    error);
            }
            job.Done(job.Error is null);
        }
        return worked;
    }

    private sealed class Job(Action work, Action<bool> done) : IDiskJob
    {
        private volatile bool _isFinished;

        public Action<bool> Done => done;

        public bool IsFinished => _isFinished;

        public Exception? Error { get; private set; }

        public void Write() => work();

        public void Sync() => _isFinished = true;

        public void Fail(Exception error)
        {
            Error = error;
            _isFinished = true;
        }
    }
}
