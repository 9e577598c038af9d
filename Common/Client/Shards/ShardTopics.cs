using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Shards;

/// <summary>The topics of a <see cref="ShardReport"/>, by slot and in messages.</summary>
internal static class ShardTopics
{
    private const int NamesMax = 20;

    /// <summary>The slot of a topic.</summary>
    public static int SlotOf(string topic) => ShardSlots.Of(Encoding.UTF8.GetBytes(topic));

    /// <summary>Names topics; of a long list the first ones.</summary>
    public static string Text(IReadOnlyCollection<string> topics) =>
        $"{(topics.Count == 1 ? "topic" : "topics")} {string.Join(", ", topics.Take(NamesMax))}"
        + (topics.Count > NamesMax ? $" and {topics.Count - NamesMax} more" : "");
}

/// <summary>Topics in a slot that their group does not own, which a rebind can leave. They are not served.</summary>
/// <param name="Group">The group that stores them.</param>
/// <param name="Slot">Their slot.</param>
/// <param name="Topics">Their names; empty if the report has none.</param>
internal sealed record StrandedTopics(string Group, int Slot, IReadOnlyList<string> Topics)
{
    /// <summary>Those of a group.</summary>
    public static IEnumerable<StrandedTopics> Of(ShardLayout layout, ShardGroup group, ShardReport report)
    {
        ILookup<int, string> names = report.Topics.ToLookup(ShardTopics.SlotOf);
        // The target of a move serves its slots before the map says so.
        return report.TopicSlots
            .Where(slot => slot < ShardSlots.Count && layout[(int)slot].Owner != group.Number
                && !(layout.Map.Move?.Target == group.Number && layout.Map.Move.Slots.Contains(slot)))
            .Select(slot => new StrandedTopics(group.Name, (int)slot, [.. names[(int)slot]]));
    }

    /// <summary>In words, with the fix.</summary>
    public override string ToString() =>
        $"group {Group} stores {(Topics.Count > 0 ? ShardTopics.Text(Topics) : "topics")} in slot {Slot}, which it "
        + $"does not serve. To read or delete them, run Client shards move {Slot} {Group}";
}
