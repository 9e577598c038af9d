namespace Chorus.Common.Client;

/// <summary>What a job is doing that was handed out and is not done.</summary>
public enum JobStatus
{
    /// <summary>A worker has it.</summary>
    Running,

    /// <summary>It has failed or was postponed, and comes again after a delay.</summary>
    Delayed,

    /// <summary>It is due, and waits for a worker.</summary>
    Waiting,

    /// <summary>It is a dead letter that has not been replayed.</summary>
    Dead,
}
