using System.Runtime.InteropServices;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Schedule = Chorus.Common.Protocol.TimerStep.ScheduleOneofCase;

namespace Chorus.Common.KeyValue;

/// <summary>Applies the steps of one topic's timers.</summary>
/// <param name="state">What they change.</param>
/// <param name="topic">The topic.</param>
/// <param name="timeMicros">The time of their command.</param>
internal readonly struct TimerSteps(TopicState state, Topic topic, long timeMicros)
{
    // A fetch reads whole batches, so one ends at this size.
    private const int BatchBytes = 32 << 10;

    private static readonly ByteString NameHeader = ByteString.CopyFromUtf8(TimerRules.NameHeader);
    private static readonly ByteString DueHeader = ByteString.CopyFromUtf8(TimerRules.DueHeader);

    /// <summary>The timer of a SCHEDULE, without its topic, serial number and due time.</summary>
    public static TimerInfo TimerOf(TopicStep step)
    {
        var timer = new TimerInfo
        {
            Name = step.Timer.Name,
            IsDelay = step.Timer.ScheduleCase == Schedule.DelayMicros,
            Cron = step.Timer.Cron,
            Zone = step.Timer.Zone,
            Wall = step.Timer.HasDelayMicros ? step.Timer.Wall?.Clone() : null,
            Message = ByteString.CopyFrom(TopicCommand.FieldOf(step.Messages.Span, TopicMessages.MessagesFieldNumber)),
        };
        if (step.HasPartition)
            timer.Partition = step.Partition;
        return timer;
    }

    /// <summary>Applies a SCHEDULE.</summary>
    public void Set(TopicStep step, TopicResult result)
    {
        TimerInfo timer = TimerOf(step);
        TimerInfo? old = state.Timers.Find(topic, timer.Name);
        timer.DueMicros = Math.Max(0, DueMicrosOf(step.Timer, old));
        result.DueMicros = TimerRules.ShownDueMicros(timer);
        if (old is not null)
        {
            result.RemovedTimers = 1;
            result.EndedCron = old.Cron.Length > 0 && timer.Cron.Length == 0;
            timer.Files = old.Files;
            timer.Serial = old.Serial;
            // A new serial number would void a FIRE that is under way, so constant repeats could starve the timer.
            if (timer.Equals(old))
                return;
            state.Timers.Remove(old);
        }
        state.Timers.Add(topic, timer);
    }

    /// <summary>Applies a CANCEL.</summary>
    public void Cancel(TimerStep step, TopicResult result)
    {
        if (step.Prefix)
        {
            TimerPage page = state.Timers.List(topic, step.Name, after: "", TimerRules.CountMax);
            foreach (TimerInfo timer in page.Timers)
                state.Timers.Remove(timer);
            result.RemovedTimers = (uint)page.Timers.Count;
            result.HasMore = page.HasMore;
        }
        else if (state.Timers.Find(topic, step.Name) is { } timer)
        {
            state.Timers.Remove(timer);
            result.RemovedTimers = 1;
        }
    }

    /// <summary>Applies a FIRE.</summary>
    public void Fire(TopicStep step)
    {
        state.Timers.NoteFiring(topic);
        var byPartition = new List<TopicMessage>?[topic.Partitions.Length];
        foreach (FiredTimer fired in step.Fired)
        {
            // Commands that the leader had not applied yet may have cancelled or replaced it.
            if (state.Timers.Find(topic, fired.Name) is not { } timer || timer.Serial != fired.Serial)
                continue;
            if (!fired.Postpones)
            {
                TopicMessage message = MessageOf(timer);
                (byPartition[PartitionOf(timer, message)] ??= []).Add(message);
            }
            state.Timers.Remove(timer);
            if (fired.NextMicros <= timer.DueMicros)
                continue;
            timer.DueMicros = fired.NextMicros;
            state.Timers.Add(topic, timer);
        }
        foreach (Partition partition in topic.Partitions)
            Append(partition, CollectionsMarshal.AsSpan(byPartition[partition.Number]));
    }

    private static TopicMessage MessageOf(TimerInfo timer)
    {
        TopicMessage message = TopicMessage.Parser.ParseFrom(timer.Message.Span);
        // A handler that postpones its message may copy the headers of the previous timer.
        for (int i = message.Headers.Count - 1; i >= 0; i--)
        {
            if (message.Headers[i].Name == NameHeader || message.Headers[i].Name == DueHeader)
                message.Headers.RemoveAt(i);
        }
        string due = TimerRules.TextOf(TimerRules.ShownDueMicros(timer));
        message.Headers.Add(new TopicHeader { Name = NameHeader, Value = ByteString.CopyFromUtf8(timer.Name) });
        message.Headers.Add(new TopicHeader { Name = DueHeader, Value = ByteString.CopyFromUtf8(due) });
        return message;
    }

    private long DueMicrosOf(TimerStep step, TimerInfo? old)
    {
        if (step.ScheduleCase == Schedule.DelayMicros)
            return timeMicros + step.DelayMicros;
        if (step.ScheduleCase == Schedule.AtMicros)
            return step.AtMicros;
        if (old is null || old.Cron != step.Cron || old.Zone != step.Zone)
            return step.FirstMicros;
        // Programs set their schedules at each start, which must neither skip a run that is due nor repeat one. An
        // earlier time that is still to come corrects what a wrong clock has set.
        return step.FirstMicros > timeMicros ? Math.Min(step.FirstMicros, old.DueMicros) : old.DueMicros;
    }

    // Chosen only now, because the topic may have got more partitions since the timer was set.
    private uint PartitionOf(TimerInfo timer, TopicMessage message)
    {
        if (timer.HasPartition)
            return timer.Partition;
        int? byKey = PartitionChoice.Of(
            topic.Partitions.Length, message.HasKey, message.Key.Span, "", partitioner: topic.Settings.Partitioner);
        return (uint?)byKey ?? TopicConditions.AnyPartition(topic, timer.Serial);
    }

    private void Append(Partition partition, ReadOnlySpan<TopicMessage> messages)
    {
        while (!messages.IsEmpty)
        {
            var batch = new TopicMessages();
            for (int bytes = 0; bytes < BatchBytes && !messages.IsEmpty; messages = messages[1..])
            {
                batch.Messages.Add(messages[0]);
                bytes += messages[0].CalculateSize();
            }
            byte[] serialized = batch.ToByteArray();
            state.Append(partition, serialized, MessageBatch.Measure(serialized), timeMicros);
        }
    }
}
