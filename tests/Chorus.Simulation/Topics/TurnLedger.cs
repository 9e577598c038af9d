using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Checks the turns, pauses and parked backlogs of keys. It works out what each key offers from the queue's records and
/// the model's messages, without the queue's index.
/// </summary>
/// <param name="store">The state after the last command.</param>
/// <param name="seen">Counts situations.</param>
internal sealed class TurnLedger(KvStateMachine store, Situations seen)
{
    /// <summary>The highest limit of jobs that <see cref="KeyOperator"/> sets.</summary>
    public const int JobsPerKeyMax = 3;

    /// <summary>A PAUSE_KEY, RESUME_KEY or SET_JOBS_PER_KEY has succeeded.</summary>
    public static void Configure(ModelQueue queue, TopicStep step)
    {
        ulong hash = MessageKeys.HashOfKey(step.JobKey.Span);
        if (step.Kind == Kind.SetJobsPerKey)
        {
            queue.SetJobsPerKey((int)step.Count);
        }
        else if (step.Kind == Kind.PauseKey)
        {
            queue.PausedKeys.Add(hash);
        }
        else
        {
            queue.PausedKeys.Remove(hash);
            queue.PurgingKeys.Remove(hash);
        }
    }

    /// <summary>An UNPARK has succeeded.</summary>
    public void Unpark(ModelQueue queue, TopicStep step)
    {
        seen.Note(queue.Order == JobOrder.Key ? Situation.KeyUnparked : Situation.UnparkedWithoutOrder);
        foreach (UnparkedMessages found in step.Unparked)
        {
            List<ulong> expected = [];
            for (ulong offset = found.From; offset <= found.Offsets[^1]; offset++)
            {
                if (queue.HashOf(new JobReceipt { Partition = found.Partition, Offset = offset }) == found.KeyHash)
                    expected.Add(offset);
            }
            if (!expected.SequenceEqual(found.Offsets))
                throw new Violation("the leader finds each parked message", $"{found} of {expected.Count}");
        }
    }

    /// <summary>A CLAIM_KEY has succeeded, and the model does not have its jobs yet.</summary>
    public void ClaimKey(ModelQueue queue, TopicStep step, TopicResult result)
    {
        ulong hash = MessageKeys.HashOfKey(step.JobKey.Span);
        if (!result.Jobs.Select(job => job.Receipt).All(IsMeant))
            throw new Violation("a purge takes only the jobs of its key", $"{step} gets {result}");
        seen.NoteIf(result.Jobs.Any(job => !queue.Knows(job.Receipt)), Situation.KeyPurged);
        if (result.HasMore)
        {
            queue.PurgingKeys.Add(hash);
            return;
        }
        queue.PurgingKeys.Remove(hash);
        if (Unfinished(queue).FirstOrDefault(IsMeant) is { } left)
            throw new Violation("a purge takes all jobs of its key", $"{step} ends before {left}");

        bool IsMeant(JobReceipt job) =>
            queue.HashOf(job) == hash && job.Offset < step.Ends.ElementAtOrDefault((int)job.Partition);
    }

    /// <summary>A take of any queue has succeeded, and the model does not have its jobs yet.</summary>
    public void Take(ModelQueue queue, TopicStep step, TopicResult result)
    {
        JobQueue actual = store.Topics.Find(step.Topic)!.Consumers[step.Consumer].Queue!;
        if (actual.Turns is null)
            return;
        HashSet<(ulong KeyHash, TurnLine Line)> offers = OffersOf(queue, actual);
        // A settlement in the same command may have ended an offer.
        ForgetEndedOffers(queue, offers);
        foreach (TakenJob taken in result.Jobs)
        {
            ulong hash = queue.HashOf(taken.Receipt);
            if (queue.IsKeyPaused(hash))
                throw new Violation("a paused key gets no turn", $"{step} gets {taken}");
            Job job = actual.Find(taken.Receipt.Partition, taken.Receipt.Offset)!;
            TurnLine line = job.Info.Repeated ? TurnLine.Retries : TurnLine.Untried;
            NoteServed(queue, hash, job.IsSuspect ? TurnLine.Suspects : line);
        }
        seen.NoteIf(result.Jobs.Count > 0 && queue.PausedKeys.Count > 0, Situation.PausedKeyPassed);
        bool mayHandOut = !queue.IsPaused && step.Kind.Order().Accepts(JobOrder.Key)
            && actual.RunningJobs.Count < JobRules.OpenJobsMax && actual.Jobs.All(job => job.Info.HasKeyHash);
        if (mayHandOut && result.Jobs.Count < step.Count && offers.Any(offer => offer.Line != TurnLine.Suspects))
            throw new Violation("no key stops another", $"{step} has left {string.Join(' ', offers)}");
    }

    /// <summary>After each command.</summary>
    public void CheckState(ModelQueue queue, JobQueue actual, ulong index)
    {
        CheckParked(queue, actual, index);
        if (actual.Turns is null)
        {
            queue.Overtakers.Clear();
            return;
        }
        CheckSize(queue, actual, index);
        HashSet<(ulong KeyHash, TurnLine Line)> offers = OffersOf(queue, actual);
        ForgetEndedOffers(queue, offers);
        foreach ((ulong KeyHash, TurnLine Line) offer in offers)
            queue.Overtakers.TryAdd(offer, []);
    }

    private static IEnumerable<JobReceipt> Unfinished(ModelQueue queue) =>
        Enumerable.Range(0, queue.Topic.Partitions.Length).SelectMany(queue.UnfinishedIn);

    private static IEnumerable<(uint Partition, WaitingMessage Message)> WaitingOf(JobQueue actual) =>
        Enumerable.Range(0, actual.Topic.Partitions.Length).SelectMany(
            partition => actual.Waiting.Of((uint)partition).Select(message => ((uint)partition, message)));

    private static void ForgetEndedOffers(ModelQueue queue, HashSet<(ulong, TurnLine)> offers)
    {
        foreach ((ulong, TurnLine) ended in queue.Overtakers.Keys.Where(one => !offers.Contains(one)).ToArray())
            queue.Overtakers.Remove(ended);
    }

    private static HashSet<(ulong KeyHash, TurnLine Line)> OffersOf(ModelQueue queue, JobQueue actual)
    {
        ILookup<ulong, Job> open = actual.Jobs.Where(job => job.Info.HasKeyHash).ToLookup(job => job.Info.KeyHash);
        var waiting = WaitingOf(actual).ToLookup(one => one.Message.KeyHash);
        HashSet<(ulong, TurnLine)> offers = [];
        foreach (ulong hash in open.Select(key => key.Key).Union(waiting.Select(key => key.Key)))
        {
            int limit = hash == MessageKeys.None ? JobRules.OpenJobsMax : queue.JobsPerKey;
            if (queue.IsKeyPaused(hash) || open[hash].Count(job => job.Info.State == JobState.Leased) >= limit)
                continue;
            IEnumerable<Job> candidates = open[hash].OrderBy(job => AgeOf(job.Info.Partition, job.Info.Offset))
                .Take(limit == 1 ? 1 : int.MaxValue);
            foreach (Job job in candidates.Where(one => one.Info.State == JobState.Ready))
                offers.Add((hash, LineOf(job)));
            if (open[hash].Count() >= limit || !waiting.Contains(hash))
                continue;
            MessageAge next = waiting[hash].Min(one => AgeOf(one.Partition, one.Message.Offset));
            bool awaitsLeader = hash != MessageKeys.None && actual.Parked.Runs.Any(
                run => run.Info.KeyHash == hash && AgeOf(run.Info.Partition, run.Info.First).CompareTo(next) < 0);
            if (!awaitsLeader)
                offers.Add((hash, TurnLine.Untried));
        }
        return offers;

        MessageAge AgeOf(uint partition, ulong offset) => MessageAge.Of(actual.Topic, partition, offset);
    }

    private static TurnLine LineOf(Job job)
    {
        if (job.IsSuspect)
            return TurnLine.Suspects;
        return job.Info.Attempts > 0 || !job.Info.Error.IsEmpty ? TurnLine.Retries : TurnLine.Untried;
    }

    // A key's share bounds its waiting messages, unless they are from before the switch to version 11.
    private static void CheckSize(ModelQueue queue, JobQueue actual, ulong index)
    {
        HashSet<ulong> busy = [.. Unfinished(queue).Select(queue.HashOf), .. queue.PausedKeys, .. queue.PurgingKeys];
        if (actual.KeyStates.Entries.Cast<KeyState>().FirstOrDefault(key => !busy.Contains(key.Info.KeyHash))
            is { } idle)
            throw new Violation("a key without jobs leaves nothing", $"{idle.Info} at {index}");
        int shareMax = Math.Max(JobRules.KeysPerStep, 2 * JobsPerKeyMax) + 1;
        queue.WaitingAtSwitch ??= actual.Waiting.Count;
        if (WaitingOf(actual).CountBy(one => (one.Partition, one.Message.KeyHash))
            .Any(lane => lane.Value > Math.Max(shareMax, queue.WaitingAtSwitch.Value)))
            throw new Violation("the state does not grow with a backlog", $"{actual.Waiting.Count} wait at {index}");
    }

    private void NoteServed(ModelQueue queue, ulong hash, TurnLine line)
    {
        foreach (((ulong KeyHash, TurnLine Line) offer, HashSet<ulong> served) in queue.Overtakers)
        {
            if (offer.KeyHash == hash)
                served.Clear();
            else if (offer.Line == line && !served.Add(hash))
                throw new Violation("a key is served before another is served twice", $"{hash} overtakes {offer}");
            seen.NoteIf(served.Count > 1, Situation.KeyWaitedForItsTurn);
        }
    }

    // Each unfinished message that the leader has read is open, waits, or is counted by the run of its key.
    private void CheckParked(ModelQueue queue, JobQueue actual, ulong index)
    {
        if (actual.Parked.RunCount == 0 && actual.Order != JobOrder.Key)
            return;
        Dictionary<ParkedRun, uint> counts = actual.Parked.Runs.ToDictionary(run => run, _ => 0u);
        foreach (JobReceipt job in Unfinished(queue))
        {
            if (actual.IsUntaken(job.Partition, job.Offset) || actual.Find(job.Partition, job.Offset) is not null)
                continue;
            if (actual.Parked.Find(job.Partition, queue.HashOf(job)) is not { } run || !run.Spans(job.Offset))
                throw new Violation("parking loses no job", $"{job} is nowhere at {index}");
            counts[run]++;
        }
        foreach ((ParkedRun run, uint count) in counts)
        {
            seen.NoteIf(run.Info.IsEstimate, Situation.ParkedBacklogTrimmed);
            if (count == 0 || (count != run.Info.Count && !run.Info.IsEstimate))
                throw new Violation("a parked backlog counts its messages", $"{run.Info} has {count} at {index}");
        }
    }
}
