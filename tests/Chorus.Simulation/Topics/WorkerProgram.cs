using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A program on the production worker. It is paused, killed, stopped and aborted, and then started again. Some jobs
/// always fail, some crash it, some are postponed, and a third have no effects.
/// </summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of its jobs.</param>
internal sealed class WorkerProgram(TopicCaller caller, string topic)
{
    /// <summary>The consumer of all these programs.</summary>
    public const string Consumer = "queue";

    private readonly WorkerOptions _options = new(topic, Consumer)
    {
        Concurrency = caller.Random.Pick([1, 4, 8]),
        Tries = caller.Random.Pick<int?>([1, 2, 4, null]),
        RetryDelay = TimeSpan.FromMilliseconds(caller.Random.Pick([0, 30, 200])),
        Lease = TimeSpan.FromMilliseconds(caller.Random.Pick([150, 400])),
        Timeout = TimeSpan.FromMilliseconds(600),
        WaitMs = 200,
    };

    private readonly HashSet<HeldJob> _inHand = [];
    private MemberProcess _process = null!;
    private JobWorker _worker = null!;
    private bool _isStopped;

    /// <summary>What it asks for while the workload runs.</summary>
    public JobOrder Order { get; init; }

    /// <summary>The publish that is the effect of a job, or its dead letter. The ledger allows only one.</summary>
    public static TopicStep EffectOf(string stream, JobReceipt job, string target = "effects") => new()
    {
        Kind = TopicStep.Types.Kind.Publish,
        Topic = target,
        Messages = new TopicMessages { Messages = { TopicLedger.MessageOf(stream, (long)job.Offset + 1, 0) } }
            .ToByteString(),
    };

    /// <summary>Starts it, and its faults.</summary>
    public void Start()
    {
        Restart();
        caller.After(700_000, Disturb);
    }

    /// <summary>Ends it for good.</summary>
    public void Stop()
    {
        _isStopped = true;
        _process.HasEnded = true;
    }

    private static bool MeansNoOrder(ChorusClientException failure) =>
        failure is TopicException { Error: TopicError.WrongKind };

    private static bool AlwaysFails(HeldJob job) => job.Taken.Receipt.Offset % 11 == 5;

    private void Restart()
    {
        if (_isStopped)
            return;
        var process = new MemberProcess(caller);
        _process = process;
        _inHand.Clear();
        _worker = new JobWorker(
            process, _options with { Order = caller.IsRunning ? Order : JobOrder.None }, jobs => Accept(process, jobs),
            status => Later(process, 100, () => Follow(process, status)));
        _worker.Start();
    }

    private void Accept(MemberProcess process, HeldJob[] jobs)
    {
        _inHand.UnionWith(jobs);
        if (_inHand.Count > _options.Concurrency)
            throw new Violation("a worker keeps to its concurrency", $"{caller.Name} runs {_inHand.Count} jobs");
        foreach (HeldJob job in jobs)
            Later(process, 500, () => Run(process, job));
    }

    private HeldJob LetGo(HeldJob job)
    {
        _inHand.Remove(job);
        return job;
    }

    private void Disturb()
    {
        if (!caller.IsRunning)
            return;
        caller.After(800_000, Disturb);
        JobWorker worker = _worker;
        switch (caller.Random.Next(5))
        {
            case 0:
                End(_process);
                break;
            case 1:
                // As in a deployment, it is killed if it takes too long.
                MemberProcess stopped = _process;
                stopped.Run(worker.Leave);
                caller.After(200_000, () => End(stopped));
                break;
            case 2:
                _process.Run(worker.Abort);
                break;
            default:
                _process.Pause(caller.Random.Between(50_000, 900_000));
                break;
        }
    }

    private void End(MemberProcess process)
    {
        if (process.HasEnded)
            return;
        process.HasEnded = true;
        caller.After(50_000, Restart);
    }

    private void Later(MemberProcess process, double meanMicros, Action action) =>
        caller.After(meanMicros, () => process.Run(action));

    private bool IsFaulty(double chance) => caller.IsRunning && caller.Random.Chance(chance);

    private bool RetriesWithoutEnd(HeldJob job) => job.Topic.Order() != JobOrder.None && _options.Tries is null;

    private string StreamOf(HeldJob job) =>
        TopicMember.EffectsOf(caller.Ledger.Find(job.Topic.TopicId), Consumer, (int)job.Taken.Receipt.Partition);

    private void Follow(MemberProcess process, WorkerStatus status)
    {
        if (status.Failure is { } failure && !(Order != JobOrder.None && MeansNoOrder(failure)))
            throw new Violation("a worker survives faults", $"{caller.Name}: {failure.Message}");
        if (status.HasLeft)
            End(process);
    }

    private void Run(MemberProcess process, HeldJob job)
    {
        if (job.IsExhausted && RetriesWithoutEnd(job) && job.Taken.Crashes < WorkerOptions.DefaultTries)
            throw new Violation("failures bury no job that has order", $"{caller.Name} gives up {job.Taken}");
        if (job.IsExhausted)
            GiveUp(process, job);
        else if (!RetriesWithoutEnd(job) && job.Attempt > (_options.Tries ?? WorkerOptions.DefaultTries))
            throw new Violation("a job has only its tries", $"{caller.Name} begins {job.Taken}");
        else if (!job.TryBegin())
            LetGo(job).Release(TimeSpan.Zero, usesAttempt: false);
        else
            Later(process, IsFaulty(0.05) ? 500_000 : 500, () => Finish(process, job));
    }

    private void Finish(MemberProcess process, HeldJob job)
    {
        ulong offset = job.Taken.Receipt.Offset;
        if (offset % 53 == 20 && caller.IsRunning)
            End(process);
        else if (AlwaysFails(job) || IsFaulty(0.1))
            Fail(process, job);
        else if (IsFaulty(0.05))
            LetGo(job).Release(TimeSpan.FromMilliseconds(60), usesAttempt: false);
        else if (offset % 3 == 0)
        {
            caller.Ledger.Jobs.Handled.Add((StreamOf(job), offset));
            LetGo(job).Acknowledge();
        }
        else
            Commit(process, job, EffectsOf(job), deadLetters: "");
    }

    private CommitEffects EffectsOf(HeldJob job)
    {
        TopicStep publish = EffectOf(StreamOf(job), job.Taken.Receipt);
        // A partition that does not exist has the effects refused, and a wrong offset fails as a condition.
        if (IsFaulty(0.03))
            publish.Partition = 9;
        else if (IsFaulty(0.03))
            publish.Offset = uint.MaxValue;
        var edit = new KvCommand
        {
            Operation = KvCommand.Types.Operation.Edit,
            Key = ByteString.CopyFromUtf8($"t/{Consumer}"),
            Value = ByteString.CopyFromUtf8($"{caller.Name} {job.Taken.Receipt.Offset}"),
        };
        return new CommitEffects(caller.Random.Chance(0.5) ? edit : null, [publish]);
    }

    private void Fail(MemberProcess process, HeldJob job)
    {
        string error = $"{job.Attempt} at {job.Taken.Receipt.Offset} by {caller.Name}";
        TimeSpan delay = job.Retries.DelayAfter(job.Attempt, asked: null, chance: 0);
        if (job.IsLastTry && RetriesWithoutEnd(job))
            throw new Violation("failures bury no job that has order", $"{caller.Name} gives up {job.Taken}");
        // Its handler rejects a job that can never succeed, because nothing else would end its retries.
        bool isRejected = RetriesWithoutEnd(job) && AlwaysFails(job) && job.Attempt > 2;
        if (job.IsLastTry || isRejected)
            GiveUp(process, job);
        else
            LetGo(job).Release(delay, usesAttempt: true, error);
    }

    private void GiveUp(MemberProcess process, HeldJob job) =>
        Commit(process, job, new CommitEffects(null, [EffectOf(StreamOf(job), job.Taken.Receipt, "dead")]), "dead");

    private void Commit(MemberProcess process, HeldJob job, CommitEffects effects, string deadLetters) =>
        job.Commit(effects, deadLetters, result =>
        {
            if (result.Error is not null || result.Outcome == CommitOutcome.ConditionFailed)
                Later(process, 100, () => LetGo(job).Release(_options.RetryDelay, usesAttempt: true));
            else
                LetGo(job);
        });
}
