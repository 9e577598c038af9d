using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Shards;

namespace Chorus.Client.Topics;

/// <summary>Warns a user who names a date while the time of a topic's log is behind the clocks.</summary>
internal static class LagCheck
{
    private const long LagMsMax = 60_000;

    /// <summary>For a step that may set a timer with a date or a schedule.</summary>
    public static Task WarnAsync(TopicOperations topics, TopicStep step) =>
        step.Timer is { HasAtMicros: true } or { HasCron: true }
            ? WarnAsync(topics, step.Topic, "this timer fires up to that much late", AreDatesLate)
            : Task.CompletedTask;

    /// <summary>For a position that may be a time.</summary>
    public static Task WarnAsync(TopicOperations topics, string topic, TopicPosition? position) =>
        position is { NotBeforeMicros: > 0 }
            ? WarnAsync(topics, topic, "new messages count as that much older", _ => true)
            : Task.CompletedTask;

    // Dates follow the clocks unless the lag is longer than any pause.
    private static bool AreDatesLate(Status status) => status.ClockAheadMs > LogClock.PauseMicrosMax / 1_000;

    private static async Task WarnAsync(
        TopicOperations topics, string topic, string effect, Func<Status, bool> hasEffect)
    {
        RoutedClient routed = topics.Cluster.Routed!;
        try
        {
            // This teaches the client the topic's group.
            await topics.Cluster.Topics.FindAsync(topic, false, topics.Stop).ConfigureAwait(false);
            ShardGroup? group = routed.Router.Routes[ShardSlots.Of(Encoding.ASCII.GetBytes(topic))]?.Group;
            Status status = await new ShardCalls(routed.Groups, topics.Stop).StatusAsync(group).ConfigureAwait(false);
            if (status.ClockAheadMs <= LagMsMax || !hasEffect(status))
                return;
            string lag = ConsumerFindings.TextOf(TimeSpan.FromMilliseconds(status.ClockAheadMs));
            topics.Warn(
                $"warning: the time in the log is {lag} behind the clock of {status.Id}. If that clock is right, "
                    + $"{effect}. See Client doctor");
        }
        catch (Exception error) when (error is ChorusClientException or ShardException or TopicException)
        {
            // The command itself reports a cluster that does not answer, or waits for it.
        }
    }
}
