using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>Measures what the producer of a publish adds to the state, for the memory quota.</summary>
internal static class ProducerGrowth
{
    /// <summary>See <see cref="IStorePart.GrowthBytes"/>. Every publish comes here, and allocates nothing.</summary>
    public static long Of(TopicState state, in StoreCommand command, bool looksUp)
    {
        Producers producers = state.Producers;
        if (!command.ChangesTopics || !(producers.ChargesNewEntry(false) || producers.ChargesNewEntry(true)))
            return 0;
        // A publish that names a producer is alone in its command.
        ReadOnlySpan<byte> step = TopicCommand.FieldOf(command.TopicBody, TopicSteps.StepsFieldNumber);
        if (!TopicCommand.KindOf(step).IsPublish() || TopicCommand.FieldOf(step, TopicStep.ProducerFieldNumber).IsEmpty
            || !producers.ChargesNewEntry(IsLasting(step)))
            return 0;
        return looksUp && IsKnown(state, TopicStep.Parser.ParseFrom(step)) ? 0 : Producers.EntryBytes;
    }

    private static bool IsLasting(ReadOnlySpan<byte> step)
    {
        bool isLasting = false;
        for (var fields = new WireReader(step); fields.Read();)
        {
            if (fields is { Field: TopicStep.LastingFieldNumber, WireType: 0 })
                isLasting = fields.Number != 0;
        }
        return isLasting;
    }

    // So a running producer goes on at the quota, and a repeat is told its offset.
    private static bool IsKnown(TopicState state, TopicStep step)
    {
        lock (state.Lock)
        {
            if (state.Find(step.Topic) is not { } topic)
                return false;
            // The index chooses only for a publish without a producer.
            uint partition = TopicConditions.PartitionOf(step, topic, LogIndex.Zero);
            return partition < topic.Partitions.Length
                && state.Producers.Find(topic.Partitions[partition], step) is not null;
        }
    }
}
