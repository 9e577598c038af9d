using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Names the consumer and the job because of which a limit stops a queue or its producers.</summary>
internal static class ConsumerLimits
{
    /// <summary>The consumer that keeps most of a full topic; null if the topic is not full, or has none.</summary>
    /// <remarks>Sessions store the refusal with this text, so it cannot change without a command version.</remarks>
    public static (Consumer Holder, ConsumerTrouble Trouble)? OfSize(TopicState state, Topic topic)
    {
        if (!Retention.IsFull(topic))
            return null;
        (Consumer? holder, ConsumerPosition position) = topic.Consumers.Values
            .Where(consumer => topic.Settings.UntilConsumed || consumer.Queue is not null)
            .SelectMany(consumer => consumer.Info.Positions, (consumer, position) => (consumer, position))
            .Where(one => one.position.Offset < topic.Partitions[one.position.Partition].End)
            .OrderBy(one => topic.Partitions[one.position.Partition].Find(one.position.Offset)?.LastMicros)
            .ThenBy(one => one.position.Offset)
            .FirstOrDefault();
        if (holder is null)
            return null;
        var trouble = new ConsumerTrouble
        {
            Text = $"{TopicRules.FullText(topic.Name)}: consumer {holder.Info.Name} {JobRules.UnfinishedText} "
                + $"{(holder.Queue is null ? "message" : "job")} {position.Offset} of partition {position.Partition}",
            Cure = $"{CureOf(state, holder, position)}; or raise the topic's size",
        };
        return (holder, trouble);
    }

    /// <summary>Null unless new jobs wait because too many are open.</summary>
    public static ConsumerTrouble? OfOpenJobs(JobQueue queue)
    {
        if (!queue.IsCrowded)
            return null;
        string limit = queue.OpenCount >= JobRules.OpenJobsMax
            ? $"it is at its limit of {Plural.Grouped(JobRules.OpenJobsMax, "job")}"
            : $"the cluster is at its limit of {Plural.Grouped(JobRules.AllOpenJobsMax, "job")}";
        string first = queue.Jobs.FirstOrDefault() is { Info: var job }
            ? $", from job {job.Offset} of partition {job.Partition} on"
            : "";
        return new ConsumerTrouble
        {
            Text = $"consumer {queue.Name} of topic {queue.Topic.Name} hands out no new jobs: {limit} that run or wait "
                + $"for a retry{first}",
            Cure = "Fix what makes them fail. Client consumer list counts them, and Client consumer retry "
                + $"{queue.Topic.Name} {queue.Name} ends the delays",
        };
    }

    /// <summary>Whether advice to replay a consumer's dead letters must name <c>-alone</c>.</summary>
    public static bool ReplaysAlone(Consumer consumer) =>
        consumer.Queue is not null
        && consumer.Topic.Consumers.Values.Any(one => one != consumer && !JobRules.IsReplayer(one.Info.Name));

    private static string CureOfDeadLetters(TopicState state, Consumer replayer)
    {
        if (!state.Rules.DeadLetterCuresNameConsumer)
            return "These are dead letters: run Client consumer replay, or discard them with Client topic trim";
        string letters = $"'{replayer.Topic.Name}'";
        string discard = $"discard them with Client consumer reset {letters} '{replayer.Info.Name}' -to end";
        // The replayer's name cannot be taken apart: names may have slashes, and long ones are hashed.
        Consumer? owner = state.Topics.SelectMany(topic => topic.Consumers.Values)
            .FirstOrDefault(consumer => consumer.ReplayerName == replayer.Info.Name);
        if (owner is null)
            return $"These are the dead letters of a deleted consumer: {discard}";
        string alone = ReplaysAlone(owner) ? " -alone" : "";
        return $"These are dead letters: run Client consumer replay '{owner.Topic.Name}' '{owner.Info.Name}' "
            + $"-dead-letters {letters}{alone}, or {discard}";
    }

    private static string CureOf(TopicState state, Consumer holder, ConsumerPosition position)
    {
        string names = $"{holder.Topic.Name} {holder.Info.Name}";
        if (JobRules.IsReplayer(holder.Info.Name))
            return CureOfDeadLetters(state, holder);
        if (holder.Info.Paused)
            return $"Run Client consumer resume {names}";
        if (holder.Queue is { KeyStates.Paused.Count: > 0 })
            return $"Resume or purge the paused keys that Client consumer list {names} shows, and run that consumer";
        return holder.Queue?.Find(position.Partition, position.Offset) is null
            ? "Run that consumer, or delete it if it is not used"
            : $"Run Client consumer retry {names} -job {position.Offset} -partition {position.Partition}, or the same "
                + "with give-up";
    }
}
