using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Compares a topic with <see cref="TopicStep.Seen"/>, so that a step does only what its user has confirmed.
/// </summary>
internal static class SeenStates
{
    /// <summary>Whether all that the step names is still so. Its partition must exist.</summary>
    public static bool Fits(TopicState state, Topic topic, TopicStep step)
    {
        SeenState seen = step.Seen;
        if (seen.HasPublished && seen.Published != (ulong)topic.Partitions.Sum(partition => (long)partition.End))
            return false;
        if (seen.HasTimers && seen.Timers != (ulong)state.Timers.CountOf(topic))
            return false;
        if (seen.HasConsumers && seen.Consumers != topic.Consumers.Count)
            return false;
        if (seen.HasTimerSerial && state.Timers.Find(topic, step.Timer?.Name ?? "") is { } timer
            && timer.Serial != seen.TimerSerial)
            return false;
        return FitsConsumer(topic.Consumers.GetValueOrDefault(step.Consumer)?.Info, step);
    }

    private static bool FitsConsumer(ConsumerInfo? consumer, TopicStep step)
    {
        SeenState seen = step.Seen;
        if (consumer is null)
            return !seen.HasCreatedMicros && !seen.HasFinished;
        if (seen.HasCreatedMicros && seen.CreatedMicros != consumer.CreatedMicros)
            return false;
        IEnumerable<ConsumerPosition> named =
            consumer.Positions.Where(position => !step.HasPartition || position.Partition == step.Partition);
        return !seen.HasFinished || seen.Finished == JobRules.CountFinished(named);
    }
}
