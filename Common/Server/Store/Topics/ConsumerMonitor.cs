using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Microsoft.Extensions.Logging;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;

namespace Chorus.Common.Store;

/// <summary>
/// Notices the consumers that make no progress, logs the limits that they reach and the messages that they lose, and
/// describes them for the status. Needs the lock of the state.
/// </summary>
internal sealed class ConsumerMonitor(TopicState state, NodeId node, IClock clock, ILogger logger)
{
    private const long SecondMicros = 1_000_000;
    private const long LookMicros = 2 * SecondMicros;
    private const long RemindMicros = 600 * SecondMicros;

    // Of each list of a queue's jobs or keys, the status names this many.
    private const int NamedMax = 3;

    private readonly Dictionary<Consumer, Observation> _observed = [];
    private long _lookAtMicros;

    /// <summary>How far queues with order by key may look ahead.</summary>
    public LookAheadLimit LookAhead { get; init; } = new(state);

    /// <summary>Once a round of the loop.</summary>
    /// <param name="leads">Only the leader logs, because another replica may be applying old records.</param>
    public void Work(bool leads)
    {
        long now = clock.MonotonicMicros;
        if (now < _lookAtMicros)
            return;
        _lookAtMicros = now + LookMicros;
        foreach (Topic topic in state.Topics)
        {
            foreach (Consumer consumer in topic.Consumers.Values)
            {
                Observe(consumer, now);
                if (leads)
                    LogLoss(consumer, _observed[consumer], now);
            }
            foreach ((Consumer consumer, ConsumerTrouble trouble) in leads ? LimitsOf(topic) : [])
                Log(_observed[consumer], trouble, now);
        }
        foreach ((Consumer consumer, Observation seen) in _observed)
        {
            if (seen.AtMicros != now)
                _observed.Remove(consumer);
        }
    }

    /// <summary>Describes all consumers.</summary>
    public IEnumerable<ConsumerLag> Describe()
    {
        Consumer[] all = [.. state.Topics.SelectMany(topic => topic.Consumers.Values)];
        ILookup<string, Consumer> replayers =
            all.Where(one => JobRules.IsReplayer(one.Info.Name)).ToLookup(one => one.Info.Name);
        ILookup<Consumer, ConsumerTrouble> limits =
            state.Topics.SelectMany(LimitsOf).ToLookup(one => one.Consumer, one => one.Trouble);
        ILookup<Topic, ConsumerTrouble> fullTopics = state.Topics.Select(topic => ConsumerLimits.OfSize(state, topic))
            .OfType<(Consumer Holder, ConsumerTrouble Trouble)>().ToLookup(one => one.Holder.Topic, one => one.Trouble);
        return all.Select(consumer => new ConsumerLag
        {
            Topic = consumer.Topic.Name,
            Consumer = consumer.Info.Name,
            Lag = consumer.LagOf(state.IsArchived && !JobRules.IsReplayer(consumer.Info.Name)),
            Members = (uint)(consumer.Info.Members.Count + KafkaOffsets.MembersOf(state, consumer.Info)),
            Jobs = CountsOf(consumer.Queue),
            Progress = JobRules.IsReplayer(consumer.Info.Name)
                ? null
                : ProgressOf(consumer, replayers[consumer.ReplayerName], limits, fullTopics),
        });
    }

    private IEnumerable<(Consumer Consumer, ConsumerTrouble Trouble)> LimitsOf(Topic topic)
    {
        if (ConsumerLimits.OfSize(state, topic) is { } full)
            yield return full;
        foreach (JobQueue queue in topic.Queues)
        {
            if ((ConsumerLimits.OfOpenJobs(queue) ?? LookAhead.TroubleOf(queue)) is { } trouble)
                yield return (topic.Consumers[queue.Name], trouble);
        }
    }

    private static JobCounts? CountsOf(JobQueue? queue)
    {
        JobCounts? counts = queue?.Describe();
        Shorten(counts?.Fifo?.Holders);
        Shorten(counts?.ByKey?.Holders);
        Shorten(counts?.ByKey?.Paused);
        Shorten(counts?.ByKey?.Longest);
        return counts;
    }

    private static void Shorten<T>(IList<T>? list)
    {
        while (list is { Count: > NamedMax })
            list.RemoveAt(list.Count - 1);
    }

    // One job can hold up its partition while the others go on. But a partition that only waits for its turn is not
    // stalled as long as the workers finish other jobs.
    private static void ObserveFifo(JobQueue queue, Consumer consumer, Stall[] stalls, long now)
    {
        ulong allFinished = consumer.FinishedCount;
        TopicBoundary? boundary = consumer.NextBoundary;
        foreach (ConsumerPosition position in consumer.Info.Positions)
        {
            ulong finished = position.Untaken - position.OpenJobs;
            ulong unfinished = queue.Topic.Partitions[position.Partition].End - finished;
            Job? head = queue.Find(position.Partition, position.Offset);
            bool isUnderWay = head is { Info.State: not JobState.Ready };
            bool hasWork = unfinished > (isUnderWay ? 1u : 0) || IsHeld(consumer, position);
            bool isPostponed = head is { Info.State: JobState.Delayed } && !FifoOrder.HoldsUp(head.Info);
            hasWork &= !isPostponed && !AwaitsBoundary(position, boundary);
            stalls[position.Partition].Note(
                head is null ? allFinished : finished, hasWork && !queue.IsPaused, now, head?.Info.Offset);
        }
    }

    // Such a partition is not stalled: the one that keeps the consumer from passing the boundary is.
    private static bool AwaitsBoundary(ConsumerPosition position, TopicBoundary? boundary) =>
        Math.Max(position.Offset, position.Delivered) >= boundary.EndOf((int)position.Partition);

    // Whether the oldest message is to blame if a partition stalls, and not the lack of a process. The cluster does not
    // hear of the failures of an ordered consumer, so there it is enough that a member owns the partition.
    private static bool IsHeld(Consumer consumer, ConsumerPosition position)
    {
        if (consumer.Queue is not { } queue)
            return position.Owner.Length > 0;
        return queue.IsFifo && queue.Find(position.Partition, position.Offset) is { } head
            && FifoOrder.HoldsUp(head.Info);
    }

    // Kafka's consumers do not wait at a boundary.
    private static TopicBoundary? BoundaryOfMembers(Consumer consumer) =>
        consumer.Info.Members.Count > 0 ? consumer.NextBoundary : null;

    private static long NewestMicrosOf(Topic topic) =>
        topic.Partitions.Max(one => one.Extents.LastOrDefault()?.LastMicros) ?? 0;

    private void Observe(Consumer consumer, long now)
    {
        if (!_observed.TryGetValue(consumer, out Observation? seen))
            _observed[consumer] = seen = new Observation();
        bool isPaused = consumer.Info.Paused;
        if (consumer.Queue is { IsFifo: true } fifo)
        {
            ObserveFifo(fifo, consumer, seen.UseStalls(consumer.Topic.Partitions.Length), now);
        }
        else if (consumer.Queue is { } queue)
        {
            seen.UseStalls(1)[0].Note(consumer.FinishedCount, !isPaused && queue.NeedsWorkers, now);
            seen.NoteKeyHolders(isPaused ? null : queue.Keys?.Holders, now);
        }
        else
        {
            // One message can hold up its partition while the others go on.
            Stall[] stalls = seen.UseStalls(consumer.Topic.Partitions.Length);
            TopicBoundary? boundary = BoundaryOfMembers(consumer);
            foreach (Partition partition in consumer.Topic.Partitions)
            {
                ConsumerPosition position = consumer.Info.Positions[partition.Number];
                bool hasWork = !isPaused && consumer.LagOf(partition, state.IsArchived) > 0;
                stalls[partition.Number].Note(position.Offset, hasWork && !AwaitsBoundary(position, boundary), now);
            }
        }
        seen.AtMicros = now;
    }

    private void Log(Observation seen, ConsumerTrouble trouble, long now)
    {
        if (now < seen.QuietUntilMicros)
            return;
        seen.QuietUntilMicros = now + RemindMicros;
        logger.ConsumerAtLimit(node, trouble.Text, trouble.Cure);
    }

    // Dead letters expire only where the operator has asked for that.
    private void LogLoss(Consumer consumer, Observation seen, long now)
    {
        if (consumer.LostCount == seen.LoggedLost || now < seen.LossQuietUntilMicros
            || JobRules.IsReplayer(consumer.Info.Name))
            return;
        string topic = consumer.Topic.Name;
        string messages = Plural.Grouped(consumer.LostCount - seen.LoggedLost, "message");
        logger.UnreadRemoved(node, messages, consumer.Info.Name, topic, TopicRules.LossCure(topic));
        seen.LoggedLost = consumer.LostCount;
        seen.LossQuietUntilMicros = now + RemindMicros;
    }

    private ConsumerProgress ProgressOf(
        Consumer consumer, IEnumerable<Consumer> replayers, ILookup<Consumer, ConsumerTrouble> limits,
        ILookup<Topic, ConsumerTrouble> fullTopics)
    {
        var progress = new ConsumerProgress
        {
            Paused = consumer.Info.Paused,
            Finished = consumer.FinishedCount,
            Failed = consumer.Queue?.FailedCount ?? 0,
            Limits = { limits[consumer] },
            Lost = consumer.LostCount,
            LostMicros = consumer.LostMicros,
            ReplaysAlone = ConsumerLimits.ReplaysAlone(consumer),
        };
        Stall[] stalls = _observed.GetValueOrDefault(consumer)?.Stalls ?? [];
        if (stalls.Min(stall => stall.SinceMicros) is { } sinceMicros)
        {
            progress.StalledSeconds = (uint)((clock.MonotonicMicros - sinceMicros) / SecondMicros);
            int partition = Array.FindIndex(stalls, stall => stall.SinceMicros == sinceMicros);
            if (stalls.Length > 1)
                progress.StalledPartition = (uint)partition;
            ConsumerPosition position = consumer.Info.Positions[partition];
            if (consumer.Queue is { IsFifo: true } fifo && fifo.Find(position.Partition, position.Offset) is not null)
                progress.StalledJob = position.Offset;
        }
        AddHolder(progress, consumer, stalls);
        AddKeyHolder(progress, consumer);
        if (consumer.Queue?.Undelivered.MinBy(job => (job.Info.Offset, job.Info.Partition)) is { Info: var first })
        {
            progress.Undelivered = (uint)consumer.Queue.Undelivered.Count;
            progress.FirstUndelivered = new JobPlace { Partition = first.Partition, Offset = first.Offset };
        }
        foreach (Consumer replayer in replayers.Where(one => one.LagOf(isArchived: false) > 0))
        {
            progress.Dead += replayer.LagOf(isArchived: false);
            progress.DeadMicros = Math.Max(progress.DeadMicros, NewestMicrosOf(replayer.Topic));
            if (replayer.Topic.Name != consumer.DeadLetters)
                progress.DeadLetters = replayer.Topic.Name;
        }
        // A full dead-letter topic stops all that write to it, whichever consumer holds it.
        progress.Limits.Add(replayers.SelectMany(replayer => fullTopics[replayer.Topic]));
        // The letters of a worker before 0.6.0 may have no replayer yet.
        if (state.Find(consumer.DeadLetters) is { } letters && !letters.Consumers.ContainsKey(consumer.ReplayerName))
        {
            progress.Dead += (ulong)letters.Partitions.Sum(one => (long)(one.End - one.First));
            progress.DeadMicros = Math.Max(progress.DeadMicros, NewestMicrosOf(letters));
        }
        return progress;
    }

    private void AddHolder(ConsumerProgress progress, Consumer consumer, Stall[] stalls)
    {
        foreach ((ConsumerPosition position, Stall stall) in consumer.Info.Positions.Zip(stalls))
        {
            if (stall.SinceMicros is not { } sinceMicros || !IsHeld(consumer, position))
                continue;
            uint seconds = (uint)((clock.MonotonicMicros - sinceMicros) / SecondMicros);
            if (seconds <= progress.HeldSeconds)
                continue;
            progress.Holder = new JobPlace { Partition = position.Partition, Offset = position.Offset };
            progress.HeldSeconds = seconds;
        }
        progress.HoldsBoundary = progress.Holder is not null && consumer.NextBoundary is not null;
    }

    private void AddKeyHolder(ConsumerProgress progress, Consumer consumer)
    {
        if (_observed.GetValueOrDefault(consumer)?.KeyHeldSinceMicros is not { Count: > 0 } held)
            return;
        (Job holder, long sinceMicros) = held.MinBy(one => one.Value);
        progress.Holder = new JobPlace { Partition = holder.Info.Partition, Offset = holder.Info.Offset };
        progress.HeldSeconds = (uint)((clock.MonotonicMicros - sinceMicros) / SecondMicros);
        progress.HeldKey = holder.Info.KeyLabel;
    }

    private sealed class Observation
    {
        public long AtMicros { get; set; }

        /// <summary>One for each partition of a consumer that keeps order, and otherwise one in all.</summary>
        public Stall[] Stalls { get; private set; } = [];

        public long QuietUntilMicros { get; set; } = long.MinValue;

        public ulong LoggedLost { get; set; }

        public long LossQuietUntilMicros { get; set; } = long.MinValue;

        /// <summary>When each job that holds up its key was first seen to; null without order by key.</summary>
        public Dictionary<Job, long>? KeyHeldSinceMicros { get; private set; }

        public void NoteKeyHolders(IEnumerable<Job>? holders, long nowMicros) => KeyHeldSinceMicros =
            holders?.ToDictionary(
                job => job, job => KeyHeldSinceMicros?.GetValueOrDefault(job, nowMicros) ?? nowMicros);

        /// <summary>Begins anew if their number has changed.</summary>
        public Stall[] UseStalls(int count)
        {
            if (Stalls.Length != count)
                Stalls = new Stall[count];
            return Stalls;
        }
    }

    private struct Stall
    {
        private ulong _finished;
        private ulong? _job;

        /// <summary>Null while there is progress, or nothing to do.</summary>
        public long? SinceMicros { get; private set; }

        public void Note(ulong finished, bool hasWork, long nowMicros, ulong? job = null)
        {
            SinceMicros = hasWork && finished == _finished && job == _job ? SinceMicros ?? nowMicros : null;
            _job = job;
            _finished = finished;
        }
    }
}
