using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Chaos;

/// <summary>
/// The faults that a node makes up, for all its transports. Any thread may read them, and replace them.
/// </summary>
/// <param name="id">The node.</param>
internal sealed class FaultSwitch(string id)
{
    /// <summary>Most members of a matrix.</summary>
    public const int MembersMax = 256;

    /// <summary>Longest delay.</summary>
    public const int DelayMaxMs = 60_000;

    private volatile Plan _plan = new(new Faults(), false, 0, []);

    private sealed record Plan(Faults Faults, bool IsSilent, uint FlushDelayMs, Dictionary<string, LinkFaults> Links);

    /// <summary>What is in force; not to be changed.</summary>
    public Faults Faults => _plan.Faults;

    /// <summary>Whether the node neither says nor hears anything.</summary>
    public bool IsSilent => _plan.IsSilent;

    /// <summary>What is added to each flush of the node's log.</summary>
    internal uint FlushDelayMs => _plan.FlushDelayMs;

    /// <summary>What becomes of messages between this node and an address of another member.</summary>
    public LinkFaults LinkTo(string address) => _plan.Links.GetValueOrDefault(address);

    /// <summary>Says what is wrong with a matrix; null when nothing is.</summary>
    public static string? Objection(Faults faults)
    {
        int count = faults.Members.Count;
        if (count > MembersMax)
            return $"a matrix has at most {MembersMax} members";
        if (faults.Loss.Count != count * count && faults.Loss.Count > 0)
            return $"{count} members need {count * count} numbers for losses, not {faults.Loss.Count}";
        if (faults.DelayMs.Count != count * count && faults.DelayMs.Count > 0)
            return $"{count} members need {count * count} numbers for delays, not {faults.DelayMs.Count}";
        if (faults.Loss.Any(share => share is not (>= 0 and <= 1)))
            return "a loss rate must be from 0 to 1";
        IEnumerable<uint> delays = faults.DelayMs.Concat(faults.Members.Select(member => member.FlushDelayMs));
        return delays.Any(delay => delay > DelayMaxMs) ? $"a delay must be at most {DelayMaxMs} ms" : null;
    }

    /// <summary>Puts other faults in force.</summary>
    /// <param name="faults">Without an <see cref="Objection"/>; the switch's from now on.</param>
    public void Use(Faults faults)
    {
        Dictionary<string, LinkFaults> links = new(StringComparer.Ordinal);
        int own = IndexOf(faults, id);
        for (int other = 0; own >= 0 && other < faults.Members.Count; other++)
        {
            int to = (own * faults.Members.Count) + other;
            int from = (other * faults.Members.Count) + own;
            var link = new LinkFaults(
                At(faults.Loss, to), At(faults.DelayMs, to), At(faults.Loss, from), At(faults.DelayMs, from));
            Member member = faults.Members[other].Member;
            if (other == own || link == default)
                continue;
            links[member.PeerAddress] = link;
            links[MemberAddresses.TransferOf(member)] = link;
            links[MemberAddresses.FeedOf(member)] = link;
        }
        FaultyMember self = own >= 0 ? faults.Members[own] : new FaultyMember();
        _plan = new Plan(faults, self.Silent, self.FlushDelayMs, links);
    }

    private static T At<T>(IReadOnlyList<T> values, int index)
        where T : struct => index < values.Count ? values[index] : default;

    private static int IndexOf(Faults faults, string id)
    {
        for (int i = 0; i < faults.Members.Count; i++)
        {
            if (faults.Members[i].Member.Id == id)
                return i;
        }
        return -1;
    }
}

/// <summary>What becomes of messages between a node and another member.</summary>
/// <param name="LossTo">Share of what it says that is lost.</param>
/// <param name="DelayToMs">How long the rest takes.</param>
/// <param name="LossFrom">Share of what it is told that is lost.</param>
/// <param name="DelayFromMs">How long the rest takes.</param>
internal readonly record struct LinkFaults(double LossTo, uint DelayToMs, double LossFrom, uint DelayFromMs)
{
    /// <summary>Decides on the next message to the other member.</summary>
    public bool LosesTo() => LossTo > 0 && Random.Shared.NextDouble() < LossTo;

    /// <summary>Decides on the next message from it.</summary>
    public bool LosesFrom() => LossFrom > 0 && Random.Shared.NextDouble() < LossFrom;
}
