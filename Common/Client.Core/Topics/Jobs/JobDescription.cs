namespace Chorus.Common.Client;

/// <summary>A job that was handed out and is not done, from <see cref="TopicClient.ListJobsAsync"/>.</summary>
public sealed class JobDescription
{
    private readonly ListedJob _job;

    internal JobDescription(ListedJob job) => _job = job;

    /// <summary>What it is doing.</summary>
    public JobStatus Status => _job.State switch
    {
        ListedJob.Running => JobStatus.Running,
        ListedJob.Delayed => JobStatus.Delayed,
        ListedJob.Waiting => JobStatus.Waiting,
        _ => JobStatus.Dead,
    };

    /// <summary>The partition of its message in the consumer's topic, also if it is dead.</summary>
    public int Partition => (int)_job.Partition;

    /// <summary>The offset of that message.</summary>
    public long Offset => (long)_job.Offset;

    /// <summary>How many attempts have begun; null if the cluster does not know.</summary>
    public long? Attempt => _job.Attempt;

    /// <summary>When its lease or its delay ends, or has ended; null if it is dead.</summary>
    public DateTimeOffset? Due => _job.Due;

    /// <summary>When it has become a dead letter; null if it has not.</summary>
    public DateTimeOffset? Died => _job.Died;

    /// <summary>Why its last attempt has failed, in its worker's words; null if that is not known.</summary>
    public string? Error => _job.Error;
}
