using Chorus.Common.Protocol;
using Google.Protobuf.Collections;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The rule of a FIFO queue: a partition offers only its oldest unfinished job, and only while none of its jobs is
/// leased. Jobs on different sides of a boundary may have the same key, so they are ordered as if they shared a
/// partition. The rule reads the replicated state and keeps none of its own. It is valid until a job is finished.
/// </summary>
internal readonly struct FifoOrder
{
    private readonly JobQueue _queue;
    private readonly RepeatedField<ConsumerPosition> _positions;

    // A job behind the boundary is running: after a REOPEN, or if it was taken before the queue kept order.
    private readonly bool _awaitsLaterJobs;

    public FifoOrder(JobQueue queue, RepeatedField<ConsumerPosition> positions)
    {
        _queue = queue;
        _positions = positions;
        Boundary = queue.Topic.Boundaries.NextFor(positions);
        _awaitsLaterJobs = Boundary is not null && RunsJobBehind(queue, Boundary);
    }

    /// <summary>The first boundary before which a job is not finished; null if there is none.</summary>
    public TopicBoundary? Boundary { get; }

    /// <summary>Whether a partition has a job to hand out now.</summary>
    /// <param name="position">The partition.</param>
    /// <param name="retry">That job if it is open; null if it was never handed out.</param>
    public bool HasNext(ConsumerPosition position, out Job? retry)
    {
        retry = null;
        if (_awaitsLaterJobs || position.Offset >= Boundary.EndOf((int)position.Partition))
            return false;
        if (position.OpenJobs == 0)
            return position.Untaken < _queue.Topic.Partitions[position.Partition].End;
        if (_queue.Waiting.Contains(position.Partition, position.Offset))
            return !_queue.Leases.IsRunning(position.Partition);
        // In a busy queue all open jobs are running, and a take need not look them up.
        if (!_queue.HasReadyJobs)
            return false;
        retry = _queue.Find(position.Partition, position.Offset);
        if (retry is not { Info.State: JobState.Ready })
            return false;
        // A newer job may be running after a REOPEN, or if it was taken before the queue kept order.
        return !_queue.Leases.IsRunning(position.Partition);
    }

    /// <summary>
    /// Whether the next job of a partition counts against the limit of open jobs. A waiting message that order by key
    /// has left does not: the jobs behind it may be the ones that fill that limit.
    /// </summary>
    public static bool NeedsRoom(ConsumerPosition position) => position.OpenJobs == 0;

    /// <summary>How many jobs takes would get now.</summary>
    /// <param name="withSuspects">Whether suspects count.</param>
    /// <param name="room">How many new jobs may be opened.</param>
    public int CountAvailable(bool withSuspects, int room)
    {
        int newJobs = 0;
        int others = 0;
        for (int i = 0; i < _positions.Count; i++)
        {
            if (!HasNext(_positions[i], out Job? retry))
                continue;
            if (NeedsRoom(_positions[i]))
                newJobs++;
            else if (withSuspects || retry is not { IsSuspect: true })
                others++;
        }
        return others + Math.Min(newJobs, Math.Max(0, room));
    }

    /// <summary>Names the partitions that are held up, for a query or the status.</summary>
    public FifoCounts Describe()
    {
        List<HoldingJob> holders = [];
        foreach (ConsumerPosition position in _positions)
        {
            if (_queue.Find(position.Partition, position.Offset) is not { } job || !HoldsUp(job.Info))
                continue;
            // It waits for the boundary itself.
            if (position.Offset >= Boundary.EndOf((int)position.Partition))
                continue;
            ulong untaken = _queue.Topic.Partitions[position.Partition].End - position.Untaken;
            holders.Add(new HoldingJob
            {
                Partition = position.Partition,
                Offset = position.Offset,
                Attempts = job.Info.Attempts,
                Behind = untaken + position.OpenJobs - 1,
            });
        }
        return new FifoCounts
        {
            HeldPartitions = (uint)holders.Count,
            Holders = { holders.OrderByDescending(holder => holder.Attempts) },
        };
    }

    /// <summary>
    /// Whether the oldest job of a partition has failed. One that is in its first attempt, or was only postponed, is
    /// the normal case.
    /// </summary>
    public static bool HoldsUp(TopicRecord.Types.Job job) => job.State switch
    {
        // Its attempts may have been refunded.
        _ when !job.Error.IsEmpty => true,
        JobState.Leased => job.Attempts > 1,
        _ => job.Attempts > 0,
    };

    private static bool RunsJobBehind(JobQueue queue, TopicBoundary boundary) =>
        queue.RunningJobs.Any(job => job.Info.Offset >= boundary.EndOf((int)job.Info.Partition));
}
