using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// The wall clocks of the voters, as their messages tell them, and the time on which a majority agrees. Used by the
/// loop's thread.
/// </summary>
/// <remarks>
/// Votes carry a clock, so a new leader knows those of a majority before it writes its first record. A message that
/// was long on its way makes its sender's clock seem behind, which lets nothing expire early.
/// </remarks>
internal sealed class VoterClocks(NodeId self, IClock clock)
{
    // Voters speak to each other at least once a second, and a leader at least every 20.
    private const long FreshMicros = 60_000_000;

    private readonly Dictionary<NodeId, (long WallMicros, long AtMicros)> _heard = [];
    private Configuration _configuration = Configuration.Empty;
    private Func<NodeId, long?>? _clockOf;

    /// <summary>The voters, of both halves of a joint configuration.</summary>
    public IEnumerable<NodeId> All => _configuration.AllVoters;

    /// <summary>Set when a member's clock is far ahead of its previous message. The reader clears it.</summary>
    public bool HasHeardStep { get; set; }

    /// <summary>Whether this node is the only voter, so that no other clock can confirm its own.</summary>
    public bool IsAlone => _configuration.IsOnlyVoter(self);

    /// <summary>The earliest of this node's clock and those of the voters that it hears.</summary>
    public long EarliestMicros
    {
        get
        {
            long earliest = clock.UnixMicros;
            foreach (NodeId voter in _configuration.AllVoters)
                earliest = Math.Min(earliest, ClockOf(voter) ?? earliest);
            return earliest;
        }
    }

    /// <summary>Another configuration is in force.</summary>
    public void Use(Configuration configuration)
    {
        _configuration = configuration;
        foreach (NodeId former in _heard.Keys.Where(id => configuration.Find(id) is null).ToList())
            _heard.Remove(former);
    }

    /// <summary>A member's message has arrived with its wall clock; 0 if it carries none.</summary>
    public void Note(NodeId member, long wallMicros)
    {
        if (wallMicros <= 0 || _configuration.Find(member) is null)
            return;
        if (_heard.TryGetValue(member, out (long WallMicros, long AtMicros) before))
            HasHeardStep |= wallMicros - before.WallMicros >= ClockSteps.StepMicrosMin;
        _heard[member] = (wallMicros, clock.MonotonicMicros);
    }

    /// <summary>What the clocks of a majority say; null if fewer are known.</summary>
    public AgreedTime? Agreed() => Agreed(_clockOf ??= ClockOf);

    /// <summary>The highest value that a majority of the voters has reached; null if fewer have one.</summary>
    public long? ReachedByMajority(Func<NodeId, long?> valueOf) => Agreed(valueOf)?.ReachedMicros;

    /// <summary>When a voter's clock was last heard, on the monotonic clock; null if never.</summary>
    public long? HeardAtMicros(NodeId voter)
    {
        if (voter == self)
            return clock.MonotonicMicros;
        return _heard.TryGetValue(voter, out (long WallMicros, long AtMicros) heard) ? heard.AtMicros : null;
    }

    private AgreedTime? Agreed(Func<NodeId, long?> valueOf)
    {
        AgreedTime? agreed = AgreedAmong(_configuration.Voters, valueOf);
        if (_configuration.Previous is not { } previous)
            return agreed;
        if (agreed is not { } one || AgreedAmong(previous.Voters, valueOf) is not { } other)
            return null;
        return new AgreedTime(
            Math.Min(one.ReachedMicros, other.ReachedMicros), Math.Max(one.NotPassedMicros, other.NotPassedMicros));
    }

    private static AgreedTime? AgreedAmong(IReadOnlyList<NodeId> voters, Func<NodeId, long?> valueOf)
    {
        Span<long> clocks = stackalloc long[Configuration.MembersMax];
        int known = 0;
        for (int i = 0; i < voters.Count; i++)
        {
            if (valueOf(voters[i]) is { } micros)
                clocks[known++] = micros;
        }
        int majority = Quorum.Majority(voters.Count);
        if (known < majority)
            return null;
        clocks[..known].Sort();
        return new AgreedTime(clocks[known - majority], clocks[majority - 1]);
    }

    /// <summary>A voter's wall clock as of now; null if it was not heard recently.</summary>
    public long? ClockOf(NodeId voter)
    {
        if (voter == self)
            return clock.UnixMicros;
        if (!_heard.TryGetValue(voter, out (long WallMicros, long AtMicros) heard))
            return null;
        long ageMicros = clock.MonotonicMicros - heard.AtMicros;
        return ageMicros < FreshMicros ? heard.WallMicros + ageMicros : null;
    }
}

/// <summary>The bounds of the true time, if the clocks of a majority of the voters are right.</summary>
/// <param name="ReachedMicros">The latest time that the clocks of a majority have reached.</param>
/// <param name="NotPassedMicros">The earliest time that the clocks of a majority have not passed.</param>
internal readonly record struct AgreedTime(long ReachedMicros, long NotPassedMicros);
