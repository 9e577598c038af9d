using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>How many jobs a work queue has, from <see cref="WorkQueue.DescribeAsync"/>.</summary>
public sealed class QueueDescription
{
    private readonly JobCounts _jobs;

    internal QueueDescription(ConsumerInfo consumer)
    {
        _jobs = consumer.Shared.Jobs;
        IsPaused = consumer.Paused;
        LongestBacklogs = [.. _jobs.ByKey?.Longest.Select(KeyDescription.Of) ?? []];
        PausedKeys = [.. _jobs.ByKey?.Paused.Select(KeyDescription.Of) ?? []];
    }

    /// <summary>New jobs, and retries whose time has come.</summary>
    public long Waiting => (long)_jobs.Waiting;

    /// <summary>The jobs that workers have.</summary>
    public long Running => (long)_jobs.Running;

    /// <summary>The jobs that have failed or were postponed, and whose time has not come.</summary>
    public long Delayed => (long)_jobs.Delayed;

    /// <summary>The dead letters that were neither replayed nor discarded. They do not count in the lag.</summary>
    public long Dead => (long)_jobs.Dead;

    /// <summary>Whether the whole queue is paused.</summary>
    public bool IsPaused { get; }

    /// <summary>Up to ten keys with ten jobs or more, the longest backlog first. Empty without order by key.</summary>
    public IReadOnlyList<KeyDescription> LongestBacklogs { get; }

    /// <summary>Up to 100 of the keys that are paused, in the same order.</summary>
    public IReadOnlyList<KeyDescription> PausedKeys { get; }
}
