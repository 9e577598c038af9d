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
        if (wallMicros > 0 && _configuration.Find(member) is not null)
            _heard[member] = (wallMicros, clock.MonotonicMicros);
    }

    /// <summary>What the clocks of a majority say; null if fewer are known.</summary>
    public AgreedTime? Agreed()
    {
        AgreedTime? agreed = AgreedAmong(_configuration.Voters);
        if (_configuration.Previous is not { } previous)
            return agreed;
        if (agreed is not { } one || AgreedAmong(previous.Voters) is not { } other)
            return null;
        return new AgreedTime(
            Math.Min(one.ReachedMicros, other.ReachedMicros), Math.Max(one.NotPassedMicros, other.NotPassedMicros));
    }

    private AgreedTime? AgreedAmong(IReadOnlyList<NodeId> voters)
    {
        Span<long> clocks = stackalloc long[Configuration.MembersMax];
        int known = 0;
        for (int i = 0; i < voters.Count; i++)
        {
            if (ClockOf(voters[i]) is { } micros)
                clocks[known++] = micros;
        }
        int majority = Quorum.Majority(voters.Count);
        if (known < majority)
            return null;
        clocks[..known].Sort();
        return new AgreedTime(clocks[known - majority], clocks[majority - 1]);
    }

    private long? ClockOf(NodeId voter)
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
