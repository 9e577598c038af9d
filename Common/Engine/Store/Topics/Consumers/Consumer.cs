using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>A named reader of a topic: an offset for each partition, and the members that share them.</summary>
internal sealed class Consumer(Topic topic, ConsumerInfo info) : TopicEntry
{
    /// <summary>All of it. The members stand in the order in which they joined.</summary>
    public ConsumerInfo Info => info;

    /// <summary>Its jobs; null unless it is a shared consumer.</summary>
    public JobQueue? Queue { get; set; }

    public Topic Topic => topic;

    /// <summary>By partition, how many offsets for it wait in Kafka's open transactions; never 0.</summary>
    public Dictionary<uint, int> Holds { get; } = [];

    /// <summary>See <see cref="JobRules.ReplayerOf"/>.</summary>
    public string ReplayerName => field ??= JobRules.ReplayerOf(topic.Name, info.Name);

    /// <summary>Its dead-letter topic, as far as the state knows it.</summary>
    public string DeadLetters => info.Shared is { DeadLetters.Length: > 0 } shared
        ? shared.DeadLetters
        : field ??= JobRules.DeadLettersOf(topic.Name, info.Name);

    /// <summary>The messages that it has passed, in any way.</summary>
    public ulong FinishedCount => JobRules.CountFinished(info.Positions);

    /// <summary>The uncommitted messages that this node has seen retention take from it. Not replicated.</summary>
    public ulong LostCount { get; private set; }

    /// <summary>The time of the last such removal.</summary>
    public long LostMicros { get; private set; }

    /// <summary>Retention has removed the messages of a partition from an offset up to its first.</summary>
    public void NoteRemoval(Partition partition, ulong from, long timeMicros)
    {
        // Retention waits for the jobs of a shared consumer.
        if (Queue is not null)
            return;
        ConsumerPosition position = info.Positions[partition.Number];
        ulong lost = KafkaGroupRules.LagOf(topic.Settings, position, from, partition.End)
            - KafkaGroupRules.LagOf(topic.Settings, position, partition.First, partition.End);
        if (lost == 0)
            return;
        LostCount += lost;
        LostMicros = timeMicros;
    }

    /// <summary>Moves the offset of an ordered consumer forward.</summary>
    public void Commit(uint partition, ulong offset)
    {
        ConsumerPosition position = info.Positions[(int)partition];
        position.Offset = offset;
        if (offset >= position.Watch?.Until)
            position.Watch = null;
        for (int i = position.Skipped.Count - 1; i >= 0; i--)
        {
            if (position.Skipped[i] < offset)
                position.Skipped.RemoveAt(i);
        }
    }

    /// <summary>The first boundary before which it has not finished all messages; null if there is none.</summary>
    public TopicBoundary? NextBoundary => topic.Boundaries.NextFor(info.Positions);

    /// <summary>Takes what a JOIN says about the messages that its member has handled, and not committed yet.</summary>
    /// <remarks>A loop that commits every hundredth message would otherwise wait at a boundary for ever.</remarks>
    public void NoteDelivered(TopicStep join)
    {
        foreach (ConsumerPosition position in info.Positions.Where(one => one.Owner == join.Member))
            position.Delivered = 0;
        foreach (ConsumerPosition claim in join.Delivered.Where(one => one.Partition < info.Positions.Count))
        {
            ConsumerPosition position = info.Positions[(int)claim.Partition];
            if (position.Owner == join.Member && position.Generation == claim.Generation)
                position.Delivered = claim.Delivered;
        }
    }

    /// <summary>The partitions of a member, and how far it may go in them.</summary>
    public IEnumerable<ConsumerPosition> AssignmentOf(string member)
    {
        IEnumerable<ConsumerPosition> owned = info.Positions.Where(position => position.Owner == member);
        return NextBoundary is { } boundary
            ? owned.Select(one => new ConsumerPosition(one) { Until = boundary.EndOf((int)one.Partition) })
            : owned;
    }

    /// <summary>Begins anew at an offset of a partition.</summary>
    public void Reset(Partition partition, ulong offset)
    {
        ConsumerPosition position = info.Positions[partition.Number];
        position.Offset = offset;
        position.Watch = null;
        position.Skipped.Clear();
        Queue?.Reset(partition, offset);
    }

    /// <summary>A copy for a query.</summary>
    public ConsumerInfo Describe()
    {
        ConsumerInfo copy = info.Clone();
        copy.Shared?.Jobs = Queue!.Describe();
        foreach (uint partition in Holds.Keys)
            copy.Positions[(int)partition].Held = true;
        return copy;
    }

    /// <summary>Messages that are not committed, and can still be read.</summary>
    /// <param name="isArchived">See <see cref="TopicState.IsArchived"/>.</param>
    public ulong LagOf(bool isArchived)
    {
        ulong lag = 0;
        foreach (Partition partition in topic.Partitions)
            lag += LagOf(partition, isArchived);
        return lag;
    }

    /// <summary>The same for one partition.</summary>
    public ulong LagOf(Partition partition, bool isArchived) => KafkaGroupRules.LagOf(
        topic.Settings, info.Positions[partition.Number], isArchived && !topic.IsCompacted ? 0 : partition.First,
        partition.End);

    /// <summary>Whether the lease of a member has ended.</summary>
    public bool HasEndedLease(long timeMicros) => info.Members.Any(member => member.ExpiresMicros <= timeMicros);

    /// <summary>Divides the partitions evenly among the members, and moves as few as possible.</summary>
    /// <param name="generation">For the partitions that move; higher than any before.</param>
    public void Rebalance(ulong generation)
    {
        ILookup<string, ConsumerPosition> owned = info.Positions.ToLookup(position => position.Owner);
        string[] members = [.. info.Members.Select(member => member.Name).OrderByDescending(m => owned[m].Count())];
        int ShareOf(int rank) => (info.Positions.Count + members.Length - 1 - rank) / members.Length;
        HashSet<uint> kept =
            [.. members.SelectMany((member, rank) => owned[member].Take(ShareOf(rank))).Select(one => one.Partition)];
        var takers = new Queue<string>(members.SelectMany(
            (member, rank) => Enumerable.Repeat(member, Math.Max(0, ShareOf(rank) - owned[member].Count()))));
        foreach (ConsumerPosition position in info.Positions.Where(position => !kept.Contains(position.Partition)))
        {
            (position.Owner, position.Generation) =
                takers.TryDequeue(out string? taker) ? (taker, generation) : ("", 0);
            position.Delivered = 0;
        }
    }

    /// <inheritdoc/>
    public override TopicRecord ToRecord() => new() { Consumer = new() { Files = topic.Files, Info = info } };
}
