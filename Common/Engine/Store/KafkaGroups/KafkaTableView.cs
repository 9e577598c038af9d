using Chorus.Common.Protocol;
using static Chorus.Common.Protocol.KafkaGroupViews;

namespace Chorus.Common.KeyValue;

/// <summary>
/// What a group's table means for each member. It keeps its results, so that an idle group costs no walk through the
/// table, and is valid until the group changes.
/// </summary>
internal sealed class KafkaTableView(KafkaTable table)
{
    private readonly Dictionary<uint, KafkaMemberAssignment> _assignments = [];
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
            && row.Since[partition] <= epoch));
    }

    /// <summary>A member's partitions. The caller must not change it.</summary>
    public KafkaMemberAssignment AssignmentOf(KafkaMember member)
    {
        if (!_assignments.TryGetValue(member.Number, out KafkaMemberAssignment? assignment))
            _assignments[member.Number] = assignment = Collect(member.Number);
        return assignment;
    }

    private static uint ReleaserOf(KafkaRow row, int partition) =>
        row.Owners[partition] == row.Targets[partition] ? Nobody : row.Owners[partition];

    private KafkaMemberAssignment Collect(uint member)
    {
        var assignment = new KafkaMemberAssignment { Assigned = new(), Revoked = new() };
        assignment.Awaits = table.NeedsPlan() || table.AwaitsClaims;
        foreach (KafkaRow row in table.Rows)
        {
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                uint owner = row.Owners[partition];
                bool isTarget = row.Targets[partition] == member;
                if (owner == member && isTarget)
                    assignment.Assigned.Add(row, partition);
                else if (owner == member)
                    assignment.Revoked.Add(row, partition);
                else if (isTarget)
                {
                    assignment.Awaits = true;
                    assignment.HasFreeTarget |= owner == Nobody && !table.AwaitsClaims;
                }
            }
        }
        return assignment;
    }
}
