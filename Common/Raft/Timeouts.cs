namespace Chorus.Raft;

/// <summary>Adapts a node's timeouts to its disks and links. No safety rule uses them.</summary>
/// <remarks>
/// Slow elections and late heartbeats are tracked apart. A leader that dies causes neither, so the next fail-over
/// begins as early as the last one.
/// </remarks>
internal sealed class Timeouts(RaftOptions options)
{
    /// <summary>Grows when elections fail, or take long.</summary>
    public BackOff Election { get; } = new(options.ElectionTimeoutTicks);

    /// <summary>Grows when a leader and its followers have lost contact although both were running.</summary>
    public BackOff Contact { get; } = new(options.ElectionTimeoutTicks);

    /// <summary>The longer of the two.</summary>
    public BackOff Longer => Election.Factor > Contact.Factor ? Election : Contact;

    /// <summary>The limit of both.</summary>
    public ulong TicksMax => (ulong)options.ElectionTimeoutTicks * BackOff.FactorMax;

    /// <summary>How long a leader goes on without hearing from a quorum.</summary>
    public ulong QuorumTicks => Math.Max((ulong)options.DiskStallTicks * (ulong)Contact.Factor, Election.Ticks);

    /// <summary>A tick has passed with a known leader.</summary>
    public void TickCalm()
    {
        Election.TickCalm();
        Contact.TickCalm();
    }
}
