using Chorus.Common.Protocol;
using static Chorus.Common.Protocol.KafkaGroupViews;

namespace Chorus.Common.KeyValue;

/// <summary>
/// What a group's table means for each member. It keeps its results, so that an idle group costs no walk through the
/// table, and is valid until the group changes.
/// </summary>
internal sealed class KafkaTableView(KafkaTable table)
{
    private readonly Dictionary<uint, KafkaShare> _shares = [];
    private HashSet<uint>? _releasing;
    private ILookup<string, KafkaRow>? _rows;

    /// <summary>Whether a member owns a partition of which it is not the target.</summary>
    public bool MustRelease(KafkaMember member)
    {
        _releasing ??= [.. table.ByMember(ReleaserOf).Keys];
        return _releasing.Contains(member.Number);
    }

    /// <summary>Whether a member has owned all of some partitions without a break since an epoch.</summary>
    public bool HasOwnedSince(KafkaMember member, int epoch, KafkaPartitionSet partitions)
    {
        _rows ??= table.Rows.ToLookup(row => row.Topic);
        return _rows[partitions.Topic].Any(row => partitions.Partitions.All(partition =>
            row.Owners.ElementAtOrDefault(partition) == member.Number
            && (row.Since[partition] <= epoch || GroupProtocolMutants.CommitsIgnoreSince)));
    }

    /// <summary>The part of a member whose request names an epoch. The caller must not change it.</summary>
    public KafkaShare ShareOf(KafkaMember member, int knownEpoch)
    {
        if (knownEpoch != member.Epoch)
            return Collect(member.Number, knownEpoch);
        if (!_shares.TryGetValue(member.Number, out KafkaShare? share))
            _shares[member.Number] = share = Collect(member.Number, knownEpoch);
        return share;
    }

    private static uint ReleaserOf(KafkaRow row, int partition) =>
        row.Owners[partition] == row.Targets[partition] ? Nobody : row.Owners[partition];

    private KafkaShare Collect(uint member, int knownEpoch)
    {
        var share = new KafkaShare { Assigned = new(), Revoked = new() };
        share.Awaits = table.NeedsPlan() || table.AwaitsClaims;
        foreach (KafkaRow row in table.Rows)
        {
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                uint owner = row.Owners[partition];
                bool isTarget = row.Targets[partition] == member;
                if (owner == member && isTarget)
                    share.Assigned.Add(row, partition);
                else if (owner == member)
                {
                    share.Revoked.Add(row, partition);
                    share.NeedsBeat |= row.Since[partition] > knownEpoch;
                }
                else if (isTarget)
                {
                    share.Awaits = true;
                    share.NeedsBeat |= owner == Nobody && !table.AwaitsClaims;
                }
            }
        }
        return share;
    }
}
