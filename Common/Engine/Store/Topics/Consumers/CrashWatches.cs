using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Finds the message that crashes the members of an ordered consumer. Their commits lag, so the stored offset does not
/// tell, and a record for each call would be too slow. They mark their calls only after two crashes close together.
/// </summary>
internal static class CrashWatches
{
    private const ulong WatchedMessagesMax = 1024;

    /// <summary>The members whose lease has ended are about to be removed, with one that leaves.</summary>
    public static void NoteLapses(Consumer consumer, string leaving, long timeMicros)
    {
        string[] crashed = [.. consumer.Info.Members.Where(HasCrashed).Select(member => member.Name)];
        if (crashed.Length == 0)
            return;
        // In all partitions, because the successor of a member takes some of them before its lease ends.
        foreach (Partition partition in consumer.Topic.Partitions)
        {
            ConsumerPosition position = consumer.Info.Positions[partition.Number];
            if (position.Offset >= partition.End)
                continue;
            CrashWatch watch = position.Watch ??= new CrashWatch();
            watch.Lapses++;
            watch.Until = EndOfWatch(partition, position.Offset);
            if (!crashed.Contains(watch.Member))
                continue;
            watch.Crashes++;
            watch.Member = "";
        }

        bool HasCrashed(ConsumerMember member) => member.Name != leaving && member.ExpiresMicros <= timeMicros;
    }

    /// <summary>Carries out a MARK. A late one, for a message that is committed, changes nothing.</summary>
    public static void Mark(ConsumerPosition position, TopicStep step)
    {
        if (position.Watch is not { } watch || step.Offset != position.Offset)
            return;
        if (watch.Offset != step.Offset)
            watch.Crashes = 0;
        watch.Offset = step.Offset;
        watch.Member = step.Member;
    }

    // Among holes, the next message may be any number of offsets away, so blocks count by their messages.
    private static ulong EndOfWatch(Partition partition, ulong offset)
    {
        ulong count = 0;
        for (int next = partition.CountBlocksUpTo(offset) + 1; next < partition.Blocks.Count; next++)
        {
            count += partition.Blocks[next].Info.Count;
            if (count >= WatchedMessagesMax)
                return partition.Blocks[next].End;
        }
        ulong dense = Math.Max(offset, partition.Topic.IsCompacted ? partition.FirstOriginal : 0);
        return Math.Min(partition.End, dense + WatchedMessagesMax);
    }
}
