namespace Chorus.Raft;

/// <summary>Adapts a node's timeouts to its disks and links. No safety rule uses them.</summary>
/// <remarks>
/// Slow elections and late heartbeats are tracked apart. A leader that dies causes neither, so the next fail-over
/// begins as early as the last one. Nor does an outage of the network: a silence raises a timeout only if it was brief,
/// or if a large message may have caused it.
/// </remarks>
internal sealed class Timeouts(RaftOptions options)
{
    // A silence of fewer configured timeouts than this is a stall, as on a busy machine, and is likely to come again.
    private const ulong StallTimeouts = 4;

    private (ulong At, int FactorBefore)? _lateResponse;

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

    /// <summary>A follower hears the same leader again.</summary>
    /// <param name="ticks">How long it has not heard it.</param>
    /// <param name="bytes">Size of the entries in the message that has arrived.</param>
    public void SilenceEnded(ulong ticks, long bytes)
    {
        if (ticks < Contact.Ticks)
            return;
        ulong stallTicks = StallTimeouts * (ulong)options.ElectionTimeoutTicks;
        if (ticks < stallTicks + TravelTicksMax(bytes))
            Contact.Raise();
    }

    /// <summary>Entries of this size have arrived after their leader was replaced.</summary>
    public void EntriesCameLate(long bytes)
    {
        if (TravelTicksMax(bytes) > Contact.Ticks)
            Contact.Raise();
    }

    /// <summary>A leader steps down because its quorum is silent, and will not learn for how long.</summary>
    /// <param name="bytes">Size of the largest message that it has under way.</param>
    public void QuorumLost(long bytes)
    {
        if (Contact.Factor == 1 || TravelTicksMax(bytes) > Contact.Ticks)
            Contact.Raise();
    }

    /// <summary>
    /// The leader's response to a pre-vote arrives after the leader was heard again. So the round trip is long, and TCP
    /// can pause for one. But if several responses arrive together, their requests only waited for an outage to end.
    /// </summary>
    /// <param name="ticks">The least that the round trip has taken.</param>
    /// <param name="now">The present tick.</param>
    public void ResponseCameLate(ulong ticks, ulong now)
    {
        if (_lateResponse is { } last && now - last.At < (ulong)options.HeartbeatTicks)
        {
            Contact.LowerTo(last.FactorBefore);
            return;
        }
        _lateResponse = (now, Contact.Factor);
        Contact.RaiseTo(2 * ticks);
    }

    // On the slowest link that the timeouts can adapt to, half a full message takes the longest timeout.
    private ulong TravelTicksMax(long bytes) =>
        (ulong)(2.0 * TicksMax * Math.Min(bytes, options.MessageBytes) / options.MessageBytes);
}
