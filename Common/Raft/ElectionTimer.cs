namespace Chorus.Raft;

/// <summary>
/// When a node gives up waiting: ticks since it last heard from a leader, and how many it bears.
/// </summary>
/// <remarks>
/// The timeout is drawn from [E, 2 × E), Raft §5.2, plus E for every voter of a higher priority that may
/// still be there, at most <see cref="RanksMax"/>: the preferred voter campaigns first, the others wait
/// longer, but not for ever.
/// <para>
/// Who hears from a leader elects nobody else for E ticks, dissertation §4.2.3. Leases stand on that promise:
/// so it outlives a term, a leader that is forgotten, and a restart, after which it is unknown whom it was given to.
/// </para>
/// </remarks>
/// <param name="electionTimeoutTicks">E.</param>
/// <param name="random">Draws the timeouts.</param>
/// <param name="mayHaveHeard">Whether the node has run before.</param>
/// <param name="inheritedTicks">The E of its previous process, which may have been longer.</param>
internal sealed class ElectionTimer(
    int electionTimeoutTicks, SplitMix random, bool mayHaveHeard, int inheritedTicks = 0)
{
    /// <summary>Most election timeouts that priority adds.</summary>
    public const int RanksMax = 3;

    private int _inheritedTicks = inheritedTicks > electionTimeoutTicks ? inheritedTicks : 0;

    private long _elapsed;
    private int _rankTicks;
    private int _timeout = electionTimeoutTicks + random.Below(electionTimeoutTicks);

    // A voter may have promised a lease just before it restarted, so it begins as if it had just heard a leader.
    private int _sinceHeard = mayHaveHeard ? 0 : electionTimeoutTicks;

    /// <summary>
    /// Whether the minimum election timeout has not passed since a leader was heard, in this life or an earlier one.
    /// </summary>
    public bool HeardRecently => _sinceHeard < electionTimeoutTicks || KeepsLongerPromise;

    /// <summary>Whether a promise of the previous process, which had a longer timeout, may still hold.</summary>
    public bool KeepsLongerPromise => _inheritedTicks > 0;

    /// <summary>Ticks since a leader was heard.</summary>
    public int SinceHeard => _sinceHeard;

    /// <summary>The leader heard last; none when that was in an earlier life, or never.</summary>
    public NodeId HeardFrom { get; private set; } = NodeId.None;

    /// <summary>Whether it is time to campaign.</summary>
    /// <param name="backOff">Stretches the timeout and its random range.</param>
    public bool HasExpired(BackOff backOff) =>
        _elapsed >= _rankTicks + ((long)_timeout * backOff.Factor) && !KeepsLongerPromise;

    /// <summary>One tick has passed.</summary>
    public void Tick()
    {
        _elapsed++;
        if (_inheritedTicks > 0)
            _inheritedTicks--;
        if (_sinceHeard < int.MaxValue)
            _sinceHeard++;
    }

    /// <summary>A leader was heard: starts to wait again, and is loyal to it.</summary>
    public void Heard(NodeId leader)
    {
        _elapsed = _sinceHeard = 0;
        HeardFrom = leader;
    }

    /// <summary>This node was elected, so the lease of every earlier leader has ended.</summary>
    public void EndLongerPromise() => _inheritedTicks = 0;

    /// <summary>Starts to wait again, as long as before.</summary>
    public void Restart() => _elapsed = 0;

    /// <summary>Waits longer this time, but at most <paramref name="ticksMax"/> more than a whole timeout.</summary>
    public void Extend(ulong ticks, ulong ticksMax) => _elapsed = Math.Max(_elapsed - (long)ticks, -(long)ticksMax);

    /// <summary>Starts to wait again, with a timeout newly drawn.</summary>
    /// <param name="self">The node that waits.</param>
    /// <param name="configuration">Where its priority stands.</param>
    /// <param name="leader">The leader that it would follow up: its priority does not count.</param>
    public void Redraw(NodeId self, Configuration configuration, NodeId leader)
    {
        _elapsed = 0;
        int ranks = 0;
        int priority = configuration.Find(self)?.Priority ?? 0;
        foreach (Member member in configuration.Members)
        {
            if (member.Kind == MemberKind.Voter && member.Priority > priority && member.Id != leader)
                ranks++;
        }
        _rankTicks = electionTimeoutTicks * Math.Min(ranks, RanksMax);
        _timeout = electionTimeoutTicks + random.Below(electionTimeoutTicks);
    }
}
