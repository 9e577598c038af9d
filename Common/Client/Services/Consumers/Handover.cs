using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Makes a new member wait until the others have finished their messages of the partitions that it has taken.
/// </summary>
/// <remarks>
/// The cluster moves partitions at once, so the members tell each other through their leases. By its first renewal a
/// member learns what it has lost. With its second it may ask for more time. It makes the third only when it has
/// finished. This saves handlers from running twice; that effects are applied once does not depend on it.
/// </remarks>
internal sealed class Handover(ConsumerContext context, string newcomer)
{
    private const int Renewals = 3;

    private Dictionary<string, (long ExpiresMicros, int Renewals)>? _others;

    /// <summary>Whether each other member has renewed its lease often enough, or is gone.</summary>
    public async Task<bool> IsOverAsync()
    {
        IList<ConsumerMember> members = (await context.DescribeAsync().ConfigureAwait(false))?.Members ?? [];
        _others ??= members.Where(member => member.Name != newcomer)
            .ToDictionary(member => member.Name, member => (member.ExpiresMicros, 0));
        bool isOver = true;
        foreach (ConsumerMember member in members)
        {
            if (!_others.TryGetValue(member.Name, out (long ExpiresMicros, int Renewals) seen))
                continue;
            if (member.ExpiresMicros != seen.ExpiresMicros)
                _others[member.Name] = seen = (member.ExpiresMicros, seen.Renewals + 1);
            isOver &= seen.Renewals >= Renewals;
        }
        return isOver;
    }
}
