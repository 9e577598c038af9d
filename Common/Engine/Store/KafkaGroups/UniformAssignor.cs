using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Keeps the targets that there are, gives the other partitions to the least loaded subscribers, and then moves
/// partitions for as long as that narrows a difference of two or more. Used for one plan.
/// </summary>
internal sealed class UniformAssignor
{
    // Overlapping subscriptions may need many passes, which hold the leader's loop. No further pass begins after this
    // many members and partitions have been visited, and the plan is then less even than it could be.
    private const int VisitsMax = 200_000;

    // The number of targets of each member.
    private readonly int[] _loads = new int[KafkaGroupRules.MembersMax + 1];

    /// <summary>Gives each partition a target.</summary>
    public void Assign(List<TopicPool> pools)
    {
        int visitsPerPass = pools.Sum(pool => pool.Members.Length);
        foreach (PlannedTopic topic in pools.SelectMany(pool => pool.Topics))
        {
            visitsPerPass += topic.Targets.Length;
            foreach (uint target in topic.Targets)
                _loads[target]++;
        }
        // The topics with the least choice go first.
        foreach (TopicPool pool in pools.OrderBy(pool => pool.Members.Length))
            Fill(pool);
        bool hasMoved = true;
        for (int visits = 0; hasMoved && visits < VisitsMax; visits += visitsPerPass)
        {
            hasMoved = false;
            foreach (TopicPool pool in pools)
                hasMoved |= Balance(pool);
        }
    }

    private void Fill(TopicPool pool)
    {
        PriorityQueue<uint, int>? takers = null;
        foreach (PlannedTopic topic in pool.Topics)
        {
            for (int partition = 0; partition < topic.Targets.Length; partition++)
            {
                if (topic.Targets[partition] != KafkaGroupViews.Nobody)
                    continue;
                takers ??= LeastLoadedFirst(pool);
                topic.Targets[partition] = Take(takers);
            }
        }
    }

    // Returns whether it has moved a partition. Within one call, no member both gives and takes.
    private bool Balance(TopicPool pool)
    {
        Dictionary<uint, PriorityQueue<Place, int>> offers = OffersOf(pool);
        if (offers.Count == 0)
            return false;
        PriorityQueue<uint, int> takers = LeastLoadedFirst(pool);
        var givers = new PriorityQueue<uint, int>(offers.Keys.Select(member => (member, -RankOf(member))));
        while (givers.TryDequeue(out uint giver, out _) && _loads[giver] - _loads[takers.Peek()] >= 2)
        {
            Place place = offers[giver].Dequeue();
            pool.Topics[place.Topic].Targets[place.Partition] = Take(takers);
            _loads[giver]--;
            if (offers[giver].Count > 0)
                givers.Enqueue(giver, -RankOf(giver));
        }
        return true;
    }

    // The partitions of the members that have too many. A member first gives what it does not own yet, which pauses
    // nothing. The highest partitions follow, so that it gives some of each topic.
    private Dictionary<uint, PriorityQueue<Place, int>> OffersOf(TopicPool pool)
    {
        int least = int.MaxValue;
        foreach (uint member in pool.Members)
            least = Math.Min(least, _loads[member]);
        Dictionary<uint, PriorityQueue<Place, int>> offers = [];
        foreach ((int index, PlannedTopic topic) in pool.Topics.Index())
        {
            for (int partition = 0; partition < topic.Targets.Length; partition++)
            {
                uint member = topic.Targets[partition];
                if (_loads[member] - least < 2)
                    continue;
                if (!offers.TryGetValue(member, out PriorityQueue<Place, int>? places))
                    offers[member] = places = new();
                int cost = topic.Row.Owners[partition] == member ? TopicLimits.PartitionsMax : 0;
                places.Enqueue(new Place(index, partition), cost - partition);
            }
        }
        return offers;
    }

    private PriorityQueue<uint, int> LeastLoadedFirst(TopicPool pool) =>
        new(Array.ConvertAll(pool.Members, member => (member, RankOf(member))));

    private uint Take(PriorityQueue<uint, int> takers)
    {
        uint taker = takers.Peek();
        _loads[taker]++;
        return takers.DequeueEnqueue(taker, RankOf(taker));
    }

    // Orders by load. Equal members take turns in a fixed order, which spreads each topic over them.
    private int RankOf(uint member) => (_loads[member] * _loads.Length) + (int)member;

    private readonly record struct Place(int Topic, int Partition);
}
