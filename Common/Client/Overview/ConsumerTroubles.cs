using Chorus.Common.Protocol;

namespace Chorus.Common.Overview;

/// <summary>What <c>doctor</c> and the live page say about a consumer. The alerts have the same thresholds.</summary>
internal static class ConsumerTroubles
{
    private static readonly TimeSpan StallMax = TimeSpan.FromMinutes(15);
    private static readonly TimeSpan JobAgeMax = TimeSpan.FromHours(1);
    private static readonly TimeSpan NewLetterAge = TimeSpan.FromDays(1);
    private static readonly TimeSpan NewLossAge = TimeSpan.FromDays(1);

    public static IEnumerable<ConsumerTrouble> Of(ConsumerLag consumer, DateTimeOffset now)
    {
        string name = $"consumer {consumer.Consumer} of topic {consumer.Topic}";
        string words = $"{consumer.Topic} {consumer.Consumer}";
        ConsumerProgress progress = consumer.Progress ?? new();
        foreach (ConsumerTrouble limit in progress.Limits)
            yield return limit;
        if (progress.Paused)
            yield return new() { Text = $"{name} is paused", Cure = $"Client consumer resume {words} lets it go on" };

        TimeSpan lossAge = now - DateTimeOffset.FromUnixTimeMilliseconds(progress.LostMicros / 1_000);
        if (progress.Lost > 0 && lossAge < NewLossAge)
        {
            yield return new()
            {
                Text = $"retention has removed {Plural.Grouped(progress.Lost, "message")} that {name} had not read, "
                    + $"the last {TextOf(lossAge)} ago",
                Cure = TopicRules.LossCure(consumer.Topic),
            };
        }

        TimeSpan stall = TimeSpan.FromSeconds(progress.StalledSeconds);
        if (stall >= StallMax)
        {
            string where = progress.HasStalledPartition ? $" in partition {progress.StalledPartition}" : "";
            yield return new()
            {
                Text = $"{name} is stalled: it has finished nothing{where} for {TextOf(stall)}, with a lag of "
                    + Plural.Grouped(consumer.Lag, "message"),
                Cure = "Start its processes or read their logs, or delete it if it is not used. Client consumer jobs "
                    + $"{words} shows where it stands",
            };
        }

        TimeSpan age = consumer.Jobs?.AgeOfOldest(now) ?? TimeSpan.Zero;
        if (age >= JobAgeMax)
        {
            yield return new()
            {
                Text = $"the oldest job of {name} is {TextOf(age)} old; the topic keeps all later messages, and "
                    + "refuses publishes when it is full",
                Cure = $"Run its workers, or delete the consumer. Client consumer jobs {words} shows the retries",
            };
        }

        TimeSpan letterAge = now - DateTimeOffset.FromUnixTimeMilliseconds(progress.DeadMicros / 1_000);
        if (progress.Dead > 0 && letterAge < NewLetterAge)
        {
            if (progress.DeadLetters.Length > 0)
                words += $" -dead-letters {progress.DeadLetters}";
            yield return new()
            {
                Text = $"{name} has {Plural.Grouped(progress.Dead, "dead letter")}, and got the last "
                    + $"{TextOf(letterAge)} ago",
                Cure = $"Client consumer jobs {words} -state dead shows the errors. When they are fixed, run Client "
                    + $"consumer replay {words}",
            };
        }
    }

    private static string TextOf(TimeSpan span) => span switch
    {
        { TotalMinutes: < 1 } => "less than a minute",
        { TotalHours: < 2 } => Plural.Of((long)span.TotalMinutes, "minute"),
        _ => Plural.Of((long)span.TotalHours, "hour"),
    };
}
