using System.Diagnostics;
using System.Runtime.ExceptionServices;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Why an attempt at a message has failed, or that its handler has postponed it.</summary>
/// <param name="Error">The exception.</param>
/// <param name="IsFinal">Whether the message becomes a dead letter without more tries.</param>
internal sealed record FailedAttempt(Exception Error, bool IsFinal)
{
    /// <summary>What has happened, in a line.</summary>
    public string Cause { get; init; } = DeadLetters.CauseOf(Error);

    /// <summary>What the handler has printed last; empty if nothing.</summary>
    public string Output { get; init; } = "";

    /// <summary>Where the handler has thrown, on lines of its own; empty if that is not known.</summary>
    public string Trace { get; init; } = "";

    /// <summary>What the job and its dead letter keep.</summary>
    public string Text => DeadLetters.WithTrace(Output.Length == 0 ? Cause : $"{Cause}: {Output}", Trace);

    /// <summary>The delay that the handler has asked for; null for the usual one.</summary>
    public TimeSpan? Delay { get; init; }

    /// <summary>False after an outage of the cluster, which says nothing about the message.</summary>
    public bool Counts { get; init; } = !TopicResponses.IsOutage(Error);

    /// <summary>
    /// After exactly this time the message comes again, without a lost try, an error or a warning. Null for a failure.
    /// </summary>
    public TimeSpan? Postponement { get; init; }

    /// <summary>A failure that no exception has caused.</summary>
    public static FailedAttempt Of(string cause) =>
        new(new ChorusClientException(cause), IsFinal: false) { Cause = cause };
}

/// <summary>What a <see cref="JobRunner"/> runs, and where it reports. Called on the thread pool.</summary>
internal interface IJobHandler
{
    /// <summary>Whether an attempt can run on after its timeout, because nothing can end it by force.</summary>
    bool CanHang { get; }

    /// <summary>Makes one attempt, and acknowledges or commits the job if that succeeds.</summary>
    /// <returns>Null unless it has failed. A job that is then still in hand comes again at once.</returns>
    /// <remarks>Any exception but a cancellation ends the runner, and uses no attempt.</remarks>
    Task<FailedAttempt?> HandleAsync(StoredMessage message, HeldJob job);

    /// <summary>A job will come again.</summary>
    void Retries(StoredMessage message, TimeSpan delay, FailedAttempt failure);

    /// <summary>A job has become a dead letter.</summary>
    void GaveUp(StoredMessage message, FailedAttempt failure);

    /// <summary>What the runner waits for has changed.</summary>
    /// <param name="hindrance">Why it gets no jobs; null if nothing is in the way.</param>
    /// <param name="outage">Why requests are repeated; null if none is.</param>
    void Report(string? hindrance, ChorusClientException? outage);
}

/// <summary>
/// A <see cref="JobWorker"/> in a real process. It fetches each job's message, runs a handler on the thread pool, and
/// turns failures into retries and dead letters.
/// </summary>
internal sealed class JobRunner
{
    private const uint WaitMsMax = 1_000;

    // After a failure of the dead-letter topic.
    private static readonly TimeSpan OutageDelay = TimeSpan.FromSeconds(1);

    private readonly TopicRequests _requests;
    private readonly WorkerOptions _options;
    private readonly string _deadLetters;
    private readonly IJobHandler _handler;
    private readonly JobPages _pages;
    private readonly JobWorker _worker;
    private readonly RefundDelays _refunds = new();
    private readonly RunningCalls _calls = new();

    // How long jobs wait for the messages of earlier ones, which may be unreadable. A test cluster can be slow.
    private readonly TimeSpan _turnPatience;
    private readonly Lock _lock = new();
    private readonly TaskCompletionSource _left = NewSignal();
    private TaskCompletionSource _changed = NewSignal();
    private Task _lastRead = Task.CompletedTask;
    private WorkerStatus _status;
    private ChorusClientException? _readOutage;
    private Exception? _failure;
    private CancellationToken _stopping;

    // The dead letters that are being committed, or whose handler has not heard of them yet.
    private int _unreportedLetters;

    /// <summary>Makes a runner.</summary>
    /// <param name="requests">The cluster.</param>
    /// <param name="options">The worker's settings.</param>
    /// <param name="deadLetters">The name of the dead-letter topic.</param>
    /// <param name="handler">Runs the jobs.</param>
    public JobRunner(TopicRequests requests, WorkerOptions options, string deadLetters, IJobHandler handler)
    {
        _requests = requests;
        _options = options with { WaitMs = (uint)Math.Clamp(requests.Timeout.TotalMilliseconds / 8, 1, WaitMsMax) };
        _turnPatience = TimeSpan.FromMilliseconds(requests.Client is RoutedClient ? 250 : 30_000);
        _deadLetters = deadLetters;
        _handler = handler;
        ICommandClient forJobs = (requests.Client as RoutedClient)?.First.OpenForJobs().Routed ?? requests.Client;
        _pages = new JobPages(new TopicRequests(forJobs));
        _worker = new JobWorker(new MemberHost(requests.Client) { Renewer = forJobs }, _options, OnTaken, OnChanged);
    }

    /// <summary>Acknowledges a job in one record with effects, and waits for the outcome.</summary>
    /// <exception cref="ChorusClientException">The effects were refused.</exception>
    public static async ValueTask<CommitOutcome> CommitAsync(
        HeldJob job, CommitEffects effects, string deadLetters = "")
    {
        using Activity? span = TracedRequests.Start("commit");
        var done = new TaskCompletionSource<CommitResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        job.Commit(effects, deadLetters, done.SetResult);
        return RunningMember.OutcomeOf(await done.Task.ConfigureAwait(false), span);
    }

    /// <summary>Works until it is stopped, and has settled its jobs. Throws at once if it cannot go on.</summary>
    /// <param name="stopping">After this, no job begins.</param>
    /// <param name="aborted">After this, the running jobs are given back, too.</param>
    public async Task RunAsync(CancellationToken stopping, CancellationToken aborted)
    {
        _stopping = stopping;
        stopping.Register(_worker.Leave);
        aborted.Register(_worker.Abort);
        _worker.Start();
        while (true)
        {
            WorkerStatus status;
            Task changed;
            bool hasReportedAll;
            lock (_lock)
            {
                status = _status;
                hasReportedAll = _unreportedLetters == 0;
                _changed = NewSignal();
                changed = _changed.Task;
            }
            if ((_failure ?? status.Failure) is { } failure)
                ExceptionDispatchInfo.Throw(failure);
            if (status.HasLeft && (hasReportedAll || aborted.IsCancellationRequested))
                return;
            _handler.Report(status.Hindrance, status.Outage ?? _readOutage);
            await changed.ConfigureAwait(false);
        }
    }

    /// <summary>Takes no more jobs, and ends when those in hand are settled or aborted.</summary>
    public Task LeaveAsync()
    {
        _worker.Leave();
        return _left.Task;
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    // Without the caller's context: a job must not inherit the trace of the one whose place it takes.
    private static void Start(Func<Task> work) =>
        ThreadPool.UnsafeQueueUserWorkItem(static start => _ = start(), work, preferLocal: false);

    private void OnChanged(WorkerStatus status)
    {
        Note(() => _status = status);
        if (status.HasLeft)
            _left.TrySetResult();
    }

    private void Note(Action change)
    {
        lock (_lock)
        {
            change();
            _changed.TrySetResult();
        }
    }

    // Jobs with effects come in small takes. If they were read at the same time, each would fetch its own page.
    private void OnTaken(HeldJob[] jobs)
    {
        TaskCompletionSource read = NewSignal();
        Task earlier = Interlocked.Exchange(ref _lastRead, read.Task);
        Start(async () =>
        {
            await earlier.WaitAsync(_turnPatience, _requests.Time)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            foreach (HeldJob job in jobs)
                await GuardAsync(job, () => ReadAndStartAsync(job)).ConfigureAwait(false);
            read.SetResult();
        });
    }

    // Whatever happens to an attempt, its job must not stay in hand.
    private async Task GuardAsync(HeldJob job, Func<Task> step)
    {
        try
        {
            await step().ConfigureAwait(false);
        }
        catch (Exception error) when (error is not OutOfMemoryException)
        {
            if (error is not OperationCanceledException)
            {
                Note(() => _failure ??= error);
                _worker.Leave();
            }
            job.Release(TimeSpan.Zero, usesAttempt: false);
        }
    }

    private async Task ReadAndStartAsync(HeldJob job)
    {
        ChorusClientException? outage = null;
        try
        {
            if (await _pages.ReadAsync(_options.Topic, _options.Consumer, job.Topic, job.Taken, job.Lost)
                .ConfigureAwait(false)
                is { } message)
                Start(() => GuardAsync(job, () => RunAsync(message, job)));
            else
                job.Release(_refunds.Next(IdOf(job)), usesAttempt: false);
        }
        catch (TopicException error) when (error.Error == TopicError.NoTopic)
        {
            // The topic has another id, or it is gone.
            job.Release(TimeSpan.Zero, usesAttempt: false);
        }
        catch (ChorusClientException error) when (TopicResponses.IsOutage(error))
        {
            outage = error;
            job.Release(_refunds.Next(IdOf(job)), usesAttempt: false, JobErrors.OfDownload(error.Message));
        }
        if (outage != _readOutage)
            Note(() => _readOutage = outage);
    }

    private JobId IdOf(HeldJob job) => JobId.Of(_options.Consumer, job.Taken.Receipt);

    private async Task RunAsync(StoredMessage message, HeldJob job)
    {
        FailedAttempt? failure = job.IsExhausted
            ? FailedAttempt.Of(job.Retries.CauseOfExhaustion(job.Taken)) with { IsFinal = true }
            : await AwaitTurnAsync(job).ConfigureAwait(false);
        if (failure is not null)
        {
            await SettleAsync(message, job, failure).ConfigureAwait(false);
            return;
        }
        bool isAwaited;
        try
        {
            if (_handler.CanHang)
                job.Hung = () => Start(() => GuardAsync(job, () => AbandonAsync(message, job)));
            if (job.TryBegin())
                failure = await _handler.HandleAsync(message, job).ConfigureAwait(false);
        }
        finally
        {
            isAwaited = _calls.End(IdOf(job));
        }
        if (isAwaited)
            await SettleAsync(message, job, failure).ConfigureAwait(false);
    }

    // Null once no earlier call for the job runs in this process.
    private async ValueTask<FailedAttempt?> AwaitTurnAsync(HeldJob job) =>
        await _calls.TryBeginAsync(IdOf(job), _options.Timeout, _stopping).ConfigureAwait(false)
            ? null
            : FailedAttempt.Of(RunningCalls.EarlierHangsText);

    private async Task AbandonAsync(StoredMessage message, HeldJob job)
    {
        if (!_calls.TryAbandon(IdOf(job)))
            return;
        string cause = RunningCalls.HangsText(_options.Timeout);
        await SettleAsync(message, job, FailedAttempt.Of(cause)).ConfigureAwait(false);
        job.Lose();
    }

    private async ValueTask SettleAsync(StoredMessage message, HeldJob job, FailedAttempt? failure)
    {
        TopicResponses.ThrowIfRoleExcludesEffects(failure?.Error);

        // Another denial concerns the keys of this job. If that did not count, no limit of tries would end it.
        if (failure is not null && TopicResponses.IsDenial(failure.Error))
            failure = failure with { Counts = true };

        // What a handler needs may be stopping, too.
        if (failure is not null && _stopping.IsCancellationRequested)
            failure = failure with { Counts = false };

        if (failure is null || job.Lost.IsCancellationRequested)
            job.Release(TimeSpan.Zero, usesAttempt: false);
        else if (failure.Postponement is { } delay)
            job.Release(delay, usesAttempt: false);
        else if (failure.IsFinal || (failure.Counts && job.IsLastTry))
            await GiveUpAsync(message, job, failure).ConfigureAwait(false);
        else
            Retry(message, job, failure);
    }

    private void Retry(StoredMessage message, HeldJob job, FailedAttempt failure)
    {
        TimeSpan delay = job.Retries.DelayAfter(job.Attempt, failure.Delay, Random.Shared.NextDouble());
        if (!failure.Counts)
            delay = RetrySchedule.Max(delay, _refunds.Next(IdOf(job)));
        job.Release(delay, usesAttempt: failure.Counts, failure.Text);
        _handler.Retries(message, delay, failure);
    }

    private async Task GiveUpAsync(StoredMessage message, HeldJob job, FailedAttempt failure)
    {
        var letters = new DeadLetterTopic(_requests, _deadLetters, _options.Topic, _options.Consumer);
        long attempts = job.Retries.AttemptsOf(job.Taken);
        try
        {
            TopicStep[] steps =
                await letters.PrepareAsync(message, failure.Text, attempts, job.Lost).ConfigureAwait(false);
            await CommitLetterAsync(message, job, failure, steps).ConfigureAwait(false);
        }
        catch (ChorusClientException error)
        {
            // The attempt counts, so that the delay grows. Only a rejected job that has tries left runs again.
            Retry(message, job, new FailedAttempt(error, IsFinal: false)
            {
                Cause = $"its dead letter was refused: {error.Message}",
                Output = failure.Text,
                Counts = true,
                Delay = WorkerOptions.DelayAfter(job.Attempt, OutageDelay),
            });
        }
    }

    // The worker may leave as soon as the commit has succeeded, and the runner must not end before the report.
    private async Task CommitLetterAsync(StoredMessage message, HeldJob job, FailedAttempt failure, TopicStep[] steps)
    {
        Note(() => _unreportedLetters++);
        try
        {
            if (await CommitAsync(job, new CommitEffects(null, steps), _deadLetters).ConfigureAwait(false)
                == CommitOutcome.Committed)
                _handler.GaveUp(message, failure);
        }
        finally
        {
            Note(() => _unreportedLetters--);
        }
    }
}
