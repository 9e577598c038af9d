using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Topics;

/// <summary>Compares the size limits of a group's topics with the free space of its leader's disk.</summary>
internal static class DiskSpaceCheck
{
    /// <summary>Warns if the topics in the group of one topic may outgrow the disk.</summary>
    public static async Task WarnAsync(TopicOperations topics, string name)
    {
        RoutedClient routed = topics.Cluster.Routed!;
        try
        {
            // The sums in the status are cached, and may lack the change that was just made.
            IReadOnlyList<TopicInfo> all = await topics.Cluster.Topics.ListAsync("", topics.Stop).ConfigureAwait(false);
            ShardGroup? group = GroupOf(name);
            Status status = await new ShardCalls(routed.Groups, topics.Stop).StatusAsync(group).ConfigureAwait(false);
            ulong free = TopicSummary.Parser.ParseFrom(status.Topics).FreeBytes;
            double growth = all.Where(topic => GroupOf(topic.Name)?.Number == group?.Number).Sum(
                topic => Math.Max(0, topic.Settings.Bytes - topic.Partitions.Sum(one => (double)one.Bytes)));
            if (!status.Topics.IsEmpty && growth > free)
            {
                topics.Warn(
                    $"warning: the size limits let the topics grow by {ShardText.Size((ulong)growth)}, but the "
                        + $"leader's disk has {ShardText.Size(free)} free. Publishes are refused when it is nearly "
                        + "full. Lower the limits with Client topic set -size");
            }
        }
        catch (Exception error) when (error is ChorusClientException or ShardException)
        {
            // The change has been made. A caller with a prefix limit cannot list all topics.
        }

        ShardGroup? GroupOf(string topic) => routed.Router.Routes[ShardSlots.Of(Encoding.ASCII.GetBytes(topic))]?.Group;
    }
}
