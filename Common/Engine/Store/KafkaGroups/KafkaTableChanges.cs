using Chorus.Common.Protocol;
using static Chorus.Common.Protocol.KafkaGroupViews;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Changes who owns the partitions of a group, and who is to own them. A partition gets an owner only while it has
/// none, and only in a step whose response tells that member.
/// </summary>
/// <param name="group">It has a table.</param>
internal sealed class KafkaTableChanges(KafkaGroupInfo group)
{
    // An owner, its epoch and a target.
    private const int PartitionBytes = 3 * sizeof(uint);

    private readonly KafkaTable _table = group.Table;

    /// <summary>About how much a group's table grows by a subscription. A new table gets all topics.</summary>
    public static long GrowthBytes(KafkaGroupInfo group, KafkaSubscription subscription)
    {
        Dictionary<RowKey, KafkaRow> rows = RowsOf(group.Table ?? new KafkaTable());
        IEnumerable<KafkaTopic> topics = subscription.Topics;
        if (group.Table is null)
            topics = topics.Union(group.Subscriptions.SelectMany(one => one.Topics));
        topics = topics.Where(topic => topic.Partitions > 0);
        return topics.Sum(topic => rows.TryGetValue(new(topic), out KafkaRow? row)
            ? PartitionBytes * Math.Max(0, topic.Partitions - row.Owners.Count)
            : (PartitionBytes * (topic.Partitions + 1L)) + topic.CalculateSize());
    }

    /// <summary>Adapts the table after members or subscriptions have changed, and asks for a new plan.</summary>
    public void Refit()
    {
        AddPartitions();
        var subscribers = new KafkaSubscribers(group);
        KafkaRow[] rows = [.. _table.Rows];
        _table.Rows.Clear();
        foreach (KafkaRow row in rows)
        {
            List<int> subscriptions = subscribers.SubscriptionsOf(row);
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                if (subscribers.Find(row.Owners[partition]) is null)
                    row.Owners[partition] = Nobody;
                if (!subscribers.Includes(subscriptions, row.Targets[partition]))
                    row.Targets[partition] = Nobody;
            }
            if (subscriptions.Count > 0 || row.Owners.Any(owner => owner != Nobody))
                _table.Rows.Add(row);
        }
        // Only now are the numbers of removed members free.
        uint number = Nobody;
        foreach (KafkaMember member in group.Members.Where(member => member.Number == Nobody))
        {
            number++;
            while (subscribers.Find(number) is not null)
                number++;
            member.Number = number;
        }
        _table.Epoch++;
    }

    /// <summary>Sets the targets of a plan, except those that no longer fit.</summary>
    public void Assign(KafkaTable plan, ulong version)
    {
        var subscribers = new KafkaSubscribers(group);
        Dictionary<RowKey, KafkaRow> rows = RowsOf(_table);
        foreach (KafkaRow planned in plan.Rows)
        {
            if (!rows.TryGetValue(new(planned), out KafkaRow? row))
                continue;
            List<int> subscriptions = subscribers.SubscriptionsOf(row);
            for (int partition = 0; partition < Math.Min(planned.Targets.Count, row.Targets.Count); partition++)
            {
                uint target = planned.Targets[partition];
                if (target == row.Targets[partition] || !subscribers.Includes(subscriptions, target))
                    continue;
                row.Targets[partition] = target;
                // The owner may take the partition up again, so a release that is under way must fail.
                if (target == row.Owners[partition])
                    subscribers.Find(target)!.Revision = version;
            }
        }
        _table.Assignor = plan.Assignor;
        bool isCurrent = plan.Epoch == _table.Epoch;
        if (isCurrent)
            _table.PlannedEpoch = _table.Epoch;
    }

    /// <summary>Frees all that a member owns. It keeps its targets.</summary>
    public void ReleaseAll(KafkaMember member) => Release(member, (_, _) => true);

    /// <summary>Frees what a BEAT releases, and returns whether there was any.</summary>
    public bool Release(KafkaMember member, KafkaGroupStep beat)
    {
        HashSet<(string, ulong, int)> released = [.. beat.Released?.Flatten() ?? []];
        HashSet<(string, ulong)> deleted =
        [
            .. group.SubscriptionOf(member)!.Topics.Where(topic => topic.Partitions == 0)
                .Select(topic => (topic.Name, topic.Files)),
        ];
        // A client reports no release of what it never took up: because the grant's response was lost, or because it
        // could not find the topic any more.
        return Release(member, (row, partition) => row.Targets[partition] != member.Number
            && (released.Contains((row.Topic, row.Files, partition))
                || row.Since[partition] > beat.Caller.Generation
                || deleted.Contains((row.Topic, row.Files))));
    }

    /// <summary>Gives members their targets that have no owner.</summary>
    public void Grant(IEnumerable<KafkaMember> members)
    {
        if (_table.AwaitsClaims)
            return;
        var epochs = members.ToDictionary(member => member.Number, member => member.Epoch);
        foreach (KafkaRow row in _table.Rows)
        {
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                if (row.Owners[partition] != Nobody || !epochs.TryGetValue(row.Targets[partition], out int epoch))
                    continue;
                row.Owners[partition] = row.Targets[partition];
                row.Since[partition] = epoch;
            }
        }
    }

    /// <summary>Takes the place of the client that would lead a generation. All classic members have joined.</summary>
    public void AssignGeneration(KafkaMember[] classic)
    {
        ILookup<string, KafkaRow> rows = _table.Rows.ToLookup(row => row.Topic);
        Claim[] claims = [.. classic.SelectMany(member => ClaimsOf(member, rows))];
        Claim[] confirmed = Array.FindAll(claims, claim => claim.IsOwned);
        HashSet<uint> numbers = [.. classic.Select(member => member.Number)];
        foreach (KafkaRow row in _table.Rows)
        {
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                if (numbers.Contains(row.Owners[partition]))
                    row.Owners[partition] = Nobody;
            }
        }
        foreach (Claim claim in confirmed)
            claim.Row!.Owners[claim.Partition] = claim.Member;
        if (_table.AwaitsClaims)
        {
            Adopt(claims);
            // This generation takes away what the table cannot show as a member's own, and the next one confirms that.
            _table.AwaitsClaims = !claims.All(claim => claim.IsOwned) || classic.Any(member => member.Claimed is null);
        }
        Grant(classic);
        Dictionary<uint, KafkaAssignment> assigned = _table.ByMember(KeeperOf);
        foreach (KafkaMember member in classic)
            member.Granted = assigned.GetValueOrDefault(member.Number) ?? new KafkaAssignment();
    }

    /// <summary>Whether a classic member has something to release or to get, which takes a rebalance.</summary>
    public bool NeedsGeneration(KafkaMember[] classic)
    {
        if (_table.NeedsPlan())
            return false;
        Dictionary<uint, KafkaAssignment> moving = _table.ByMember(MoverOf);
        Dictionary<uint, KafkaAssignment> assigned = _table.ByMember(KeeperOf);
        return _table.AwaitsClaims || classic.Any(member => moving.ContainsKey(member.Number)
            || !(assigned.GetValueOrDefault(member.Number) ?? new KafkaAssignment()).Equals(member.Granted));
    }

    private static Dictionary<RowKey, KafkaRow> RowsOf(KafkaTable table) =>
        table.Rows.ToDictionary(row => new RowKey(row));

    private static uint KeeperOf(KafkaRow row, int partition) =>
        row.Owners[partition] == row.Targets[partition] ? row.Owners[partition] : Nobody;

    // The member that must act next for a partition to reach its target.
    private static uint MoverOf(KafkaRow row, int partition)
    {
        if (row.Owners[partition] == row.Targets[partition])
            return Nobody;
        return row.Owners[partition] == Nobody ? row.Targets[partition] : row.Owners[partition];
    }

    // Members learn of new partitions at different times, and the highest count is the newest.
    private void AddPartitions()
    {
        Dictionary<RowKey, KafkaRow> rows = RowsOf(_table);
        foreach (KafkaTopic topic in group.Subscriptions.SelectMany(one => one.Topics).Where(one => one.Partitions > 0))
        {
            if (!rows.TryGetValue(new(topic), out KafkaRow? row))
            {
                rows[new(topic)] = row = new KafkaRow { Topic = topic.Name, Files = topic.Files };
                _table.Rows.Add(row);
            }
            while (row.Owners.Count < topic.Partitions)
            {
                row.Owners.Add(Nobody);
                row.Since.Add(0);
                row.Targets.Add(Nobody);
            }
        }
    }

    private bool Release(KafkaMember member, Func<KafkaRow, int, bool> isReleased)
    {
        bool hasReleased = false;
        foreach (KafkaRow row in _table.Rows)
        {
            for (int partition = 0; partition < row.Owners.Count; partition++)
            {
                if (row.Owners[partition] != member.Number || !isReleased(row, partition))
                    continue;
                row.Owners[partition] = Nobody;
                hasReleased = true;
            }
        }
        return hasReleased;
    }

    // A claim names its topic only by name if the port could not look that up.
    private static IEnumerable<Claim> ClaimsOf(KafkaMember member, ILookup<string, KafkaRow> rows)
    {
        foreach (KafkaPartitionSet set in member.Claimed?.Topics ?? [])
        {
            KafkaRow? row = rows[set.Topic].FirstOrDefault(one => set.Files == 0 || one.Files == set.Files);
            foreach (int partition in set.Partitions)
                yield return new Claim(member.Number, (uint)partition < row?.Owners.Count ? row : null, partition);
        }
    }

    // Enters what a client has assigned.
    private void Adopt(Claim[] claims)
    {
        foreach ((uint member, KafkaRow? row, int partition) in claims)
        {
            if (row?.Owners[partition] == Nobody)
                row.Owners[partition] = row.Targets[partition] = member;
        }
        Refit();
    }

    // The row is null if the table lacks the partition.
    private sealed record Claim(uint Member, KafkaRow? Row, int Partition)
    {
        public bool IsOwned => Row?.Owners[Partition] == Member;
    }
}
