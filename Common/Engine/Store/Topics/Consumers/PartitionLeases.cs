using Chorus.Common.Protocol;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.KeyValue;

/// <summary>
/// The leases of a queue, by partition. A partition of a FIFO queue may have thousands of open jobs, and a take must
/// not look at each of them. All of it follows from the jobs.
/// </summary>
internal sealed class PartitionLeases
{
    private readonly Dictionary<uint, HashSet<Job>> _lapsed = [];
    private int[] _running = [];

    /// <summary>Whether a job of a partition is leased.</summary>
    public bool IsRunning(uint partition) => partition < _running.Length && _running[partition] > 0;

    /// <summary>The jobs of a partition that are not leased, but have a valid receipt; in no fixed order.</summary>
    public Job[] LapsedOf(uint partition) => _lapsed.TryGetValue(partition, out HashSet<Job>? jobs) ? [.. jobs] : [];

    /// <summary>The same for the jobs behind a boundary.</summary>
    public Job[] LapsedBehind(TopicBoundary boundary) =>
        [.. _lapsed.SelectMany(jobs => jobs.Value.Where(job => job.Info.Offset >= boundary.EndOf((int)jobs.Key)))];

    /// <summary>The same for the jobs with a key.</summary>
    public Job[] LapsedWith(ulong keyHash) =>
        [.. _lapsed.Values.SelectMany(jobs => jobs).Where(job => job.Info.KeyHash == keyHash)];

    /// <summary>A job has got its present state.</summary>
    public void Add(Job job)
    {
        uint partition = job.Info.Partition;
        if (job.Info.State == JobState.Leased)
        {
            if (partition >= _running.Length)
                Array.Resize(ref _running, (int)partition + 1);
            _running[partition]++;
        }
        else if (job.Info.Receipt != 0)
        {
            _lapsed.TryAdd(partition, []);
            _lapsed[partition].Add(job);
        }
    }

    /// <summary>A job that was added is about to change its state.</summary>
    public void Remove(Job job)
    {
        if (job.Info.State == JobState.Leased)
            _running[job.Info.Partition]--;
        else
            _lapsed.GetValueOrDefault(job.Info.Partition)?.Remove(job);
    }
}
