namespace Chorus.Common.Log;

/// <summary>
/// Where disk work runs: a thread of its own in production, scheduled events in the simulator. Jobs run one at a
/// time, in the order in which they were posted.
/// </summary>
internal interface IDiskExecutor
{
    /// <summary>Hands over a job. Called by the loop's thread.</summary>
    void Post(IDiskJob job);

    /// <summary>
    /// What the job under way cannot go on without until others give it back, in words; null: nothing. May be asked by
    /// any thread.
    /// </summary>
    string? WaitsFor => null;
}

/// <summary>A piece of disk work.</summary>
internal interface IDiskJob
{
    /// <summary>Writes. What it leaves unsynced may be lost or torn by a crash before <see cref="Sync"/>.</summary>
    void Write();

    /// <summary>Makes everything durable, then visible to the loop (which the executor wakes).</summary>
    void Sync();

    /// <summary>
    /// Called instead of the rest when a step threw: makes the failure visible to the loop, which stops the node.
    /// </summary>
    void Fail(Exception error);
}

/// <summary>Does disk work at once, on the caller's thread: for storage in memory, which nothing waits for.</summary>
internal sealed class InlineDiskExecutor : IDiskExecutor
{
    /// <inheritdoc/>
    public void Post(IDiskJob job) => DiskWork.Run(job);
}

/// <summary>How an executor runs a job.</summary>
internal static class DiskWork
{
    /// <summary>Runs a job to its end. Any failure belongs to the job: the loop stops the node in good order.</summary>
    public static void Run(IDiskJob job)
    {
        try
        {
            job.Write();
            job.Sync();
        }
#pragma warning disable CA1031 // whatever it is, the loop must hear of it; the thread must not take the process down
        catch (Exception error)
#pragma warning restore CA1031
        {
            job.Fail(error);
        }
    }
}
