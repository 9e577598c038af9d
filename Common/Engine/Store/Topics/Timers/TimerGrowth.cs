using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>Measures what the timers of a command add to the state, for the memory quota.</summary>
internal static class TimerGrowth
{
    /// <summary>See <see cref="IStorePart.GrowthBytes"/>. Every publish comes here, and allocates nothing.</summary>
    public static long Of(TopicState state, in StoreCommand command, bool looksUp)
    {
        long bytes = 0;
        for (var steps = new WireReader(command.TopicBody); command.ChangesTopics && steps.Read();)
        {
            if (steps.Field != TopicSteps.StepsFieldNumber || TopicCommand.KindOf(steps.Bytes) != Kind.Schedule)
                continue;
            if (looksUp && ReplacesNoSmallerTimer(state, TopicStep.Parser.ParseFrom(steps.Bytes)))
                continue;
            int nameBytesMax = Math.Min(steps.Bytes.Length, TopicLimits.NameLengthMax);
            bytes += steps.Bytes.Length + nameBytesMax + TimerTable.OverheadBytes;
        }
        return bytes;
    }

    // So a program can still set its schedules at its start, or postpone a timer.
    private static bool ReplacesNoSmallerTimer(TopicState state, TopicStep step)
    {
        lock (state.Lock)
        {
            return state.Find(step.Topic) is { } topic && state.Timers.Find(topic, step.Timer.Name) is { } old
                && LengthOf(TimerSteps.TimerOf(step)) <= LengthOf(old);
        }
    }

    private static int LengthOf(TimerInfo timer) => timer.Message.Length + timer.Cron.Length + timer.Zone.Length;
}
