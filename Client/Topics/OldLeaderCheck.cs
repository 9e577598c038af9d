using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Topics;

/// <summary>Refuses a size with which a leader of 0.3.0 could empty a topic; newer ones check that.</summary>
internal static class OldLeaderCheck
{
    // The largest file of a partition.
    private const long FileBytesMax = 5 << 20;

    /// <exception cref="ChorusException">The leader runs 0.3.0, and the size is small for the files.</exception>
    public static async Task RequireAsync(TopicOperations topics, string name, TopicOptions wanted)
    {
        if (wanted.Bytes is not (> 0 and long size))
            return;
        TopicDescription topic = await topics.DescribeAsync(name).ConfigureAwait(false);
        if ((wanted.UntilConsumed ?? topic.Options.UntilConsumed) == true
            || (topic.Options.Bytes > 0 && size >= topic.Options.Bytes)
            || topic.Partitions.Sum(one => Math.Min(one.Bytes, FileBytesMax)) <= size / 4)
            return;
        RoutedClient routed = topics.Cluster.Routed!;
        ShardGroup? group = routed.Router.Routes[ShardSlots.Of(Encoding.ASCII.GetBytes(name))]?.Group;
        Status leader = await new ShardCalls(routed.Groups, topics.Stop).StatusAsync(group).ConfigureAwait(false);
        if (leader.CommandVersion < CommandVersions.Retention)
        {
            throw ChorusException.Failed(
                "refused", $"{leader.Id} runs 0.3.0, with whose retention this size could empty topic {name}",
                "Install the newer program on every member first; until then, Client topic trim removes old messages");
        }
    }
}
