using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Client;

/// <summary>What holds a <see cref="JobWorker"/> up.</summary>
/// <param name="Hindrance">Why it gets no jobs from a cluster that works; null if nothing is in the way.</param>
/// <param name="Outage">Why a request is being repeated; null if none is.</param>
/// <param name="Failure">Why it takes no more jobs; null if it goes on.</param>
/// <param name="HasLeft">Whether it was stopped or has failed, and has settled all its jobs.</param>
internal readonly record struct WorkerStatus(
    string? Hindrance, ChorusClientException? Outage, ChorusClientException? Failure, bool HasLeft);

/// <summary>
/// One process of a shared consumer: it takes as many jobs as it has free places, and settles them. One record carries
/// its acknowledgements and its next take. Without jobs it waits in a query. Thread-safe.
/// </summary>
/// <remarks>It awaits nothing, so it runs on the lease thread and in the simulator.</remarks>
internal sealed class JobWorker
{
    private const long PauseMs = 200;

    // Pauses begin anew after this long without a failure. A success does not tell: only writes may be failing.
    private const long CalmMs = 5_000;

    // How long an acknowledgement waits for those of the other jobs in hand.
    private const long LingerMs = 1;

    private readonly Lock _lock = new();
    private readonly Action<HeldJob[]> _taken;
    private readonly Action<WorkerStatus> _changed;
    private readonly JobRenewals _renewals;
    private readonly RetrySchedule _retries;
    private readonly RetrySchedule _retriesInOrder;
    private readonly HashSet<HeldJob> _held = [];
    private readonly List<JobReceipt> _outbox = [];
    private WorkerStatus _reported;
    private ChorusClientException? _failure;
    private object? _linger;
    private int _requestedJobs;
    private int _rounds;
    private bool _hasJobs;
    private bool _hasSuspect;
    private bool _isWaiting;
    private bool _isPaused;
    private int _failures;
    private long _failedMs;
    private string? _hindrance;
    private bool _beginsAtEnd;

    // The epoch of the topic in which it has last seen the consumer.
    private ulong? _seenIn;

    /// <summary>Makes a worker. The callbacks hold its lock, and must not block.</summary>
    /// <param name="host">Clock and cluster.</param>
    /// <param name="options">Its settings.</param>
    /// <param name="taken">Gets new jobs.</param>
    /// <param name="changed">Gets each new status.</param>
    public JobWorker(IMemberHost host, WorkerOptions options, Action<HeldJob[]> taken, Action<WorkerStatus> changed)
    {
        Options = options;
        _retries = new RetrySchedule(options.Tries, options.RetryDelay, options.RetryFor);
        _retriesInOrder = new RetrySchedule(options.Tries, options.RetryDelay, options.RetryFor, keepsOrder: true);
        Requests = new MemberRequests(host, new(options.Topic, options.Consumer, options.Lease), member: "", Handle);
        Commits = new JobCommitQueue(this);
        _taken = taken;
        _changed = changed;
        _renewals = new JobRenewals(this, _held);
        _beginsAtEnd = options.BeginsAtEnd;
    }

    public WorkerOptions Options { get; }

    internal MemberRequests Requests { get; }

    internal JobCommitQueue Commits { get; }

    /// <summary>Whether it takes no more jobs.</summary>
    internal bool IsLeaving { get; private set; }

    /// <summary>Whether it repeats no more requests.</summary>
    internal bool IsAborted { get; private set; }

    /// <summary>Why its last request has failed.</summary>
    internal ChorusClientException? Outage { get; set; }

    /// <summary>Why the effects of a job wait.</summary>
    internal ChorusClientException? CommitOutage { get; set; }

    private int FreePlaces =>
        IsLeaving ? 0 : Math.Max(0, Options.Concurrency - _held.Count - _requestedJobs + Commits.PromisedPlaces);

    /// <summary>Begins to take jobs.</summary>
    public void Start() => Handle(() => { });

    /// <summary>Takes and begins no more jobs.</summary>
    public void Leave() => Handle(() => IsLeaving = true);

    /// <summary>Also gives back the jobs that are running, without using their attempts.</summary>
    public void Abort() => Handle(() =>
    {
        IsLeaving = true;
        IsAborted = true;
        Commits.Flush();
        foreach (HeldJob job in _held.ToArray())
        {
            Settle(job, job.ReceiptFor(JobAction.Refund, TimeSpan.Zero));
            job.Lose();
        }
    });

    /// <summary>Makes a change with the lock, and then sends what has become due.</summary>
    internal void Handle(Action change)
    {
        lock (_lock)
        {
            change();
            Advance();
        }
    }

    /// <summary>The queue decides, and not the option: its order also binds the workers that have not asked for it.
    /// </summary>
    internal RetrySchedule RetriesOf(TopicResult take) => take.Order() == JobOrder.None ? _retries : _retriesInOrder;

    internal bool TryBegin(HeldJob job)
    {
        lock (_lock)
        {
            job.BeganMs = Requests.NowMs;
            return !IsLeaving && !job.Lost.IsCancellationRequested;
        }
    }

    internal void Finish(HeldJob job, JobReceipt receipt) => Handle(() => Settle(job, receipt));

    /// <summary>Frees the place of a job; false if that was done before.</summary>
    internal bool Remove(HeldJob job)
    {
        if (!_held.Remove(job))
            return false;
        if (job.Taken.Suspect)
        {
            // A question that is under way does not ask for the next one.
            _hasSuspect = false;
            _hasJobs = true;
        }
        return true;
    }

    /// <summary>A SETTLE of this consumer.</summary>
    internal TopicStep SettleStep(IEnumerable<JobReceipt> receipts)
    {
        TopicStep settle = Requests.StepOf(Kind.Settle, topicId: 0);
        settle.Receipts.Add(receipts);
        return settle;
    }

    /// <summary>Makes a TAKE for the free places, and keeps them until <see cref="EndTake"/>.</summary>
    /// <param name="freedPlaces">Those that the commits before it will free.</param>
    /// <returns>Null if there are none.</returns>
    internal TopicStep? BeginTake(int freedPlaces = 0)
    {
        int count = Math.Min(FreePlaces + freedPlaces, JobRules.CountMax);
        if (IsLeaving || count == 0)
            return null;
        TopicStep take = Requests.StepOf(Options.Order.TakeKind(), topicId: 0);
        take.Count = (uint)count;
        take.LeaseMs = (uint)Options.Lease.TotalMilliseconds;
        take.TakesSuspect = !_hasSuspect;
        _hasSuspect = true;
        _requestedJobs += count;
        return take;
    }

    /// <summary>Takes the outcome of a command whose last step may be a TAKE.</summary>
    internal void EndTake(TopicStep? take, long sentMs, TopicReply? reply)
    {
        if (take is null)
            return;
        TopicResult? result = reply is { Failure: Failure.None } ? reply.Results[^1] : null;
        _requestedJobs -= (int)take.Count;
        if (take.TakesSuspect)
            _hasSuspect = result?.Jobs.Any(job => job.Suspect) ?? false;
        if (result is null)
            return;
        if (!Options.Order.Accepts(result.Order()))
            Fail(new TopicException(TopicError.WrongKind, Options.Order.RefusalText(Options.Topic, Options.Consumer)));
        _hasJobs = result.HasMore;
        if (result.Jobs.Count == 0)
            return;
        _hindrance = null;
        _seenIn = result.Jobs[0].Receipt.Epoch;
        HeldJob[] jobs = [.. result.Jobs.Select(job => new HeldJob(this, job, result, sentMs))];
        // A commit that has failed or is late keeps its place, although the take has counted on it.
        int places = IsLeaving ? 0 : Math.Clamp(Options.Concurrency - _held.Count, 0, jobs.Length);
        _held.UnionWith(jobs);
        _renewals.Start();
        foreach (HeldJob job in jobs.AsSpan(places))
            Settle(job, job.ReceiptFor(JobAction.Refund, TimeSpan.Zero));
        if (places > 0)
            _taken(jobs[..places]);
    }

    private void Settle(HeldJob job, JobReceipt receipt)
    {
        if (Remove(job) && !job.Lost.IsCancellationRequested)
            _outbox.Add(receipt);
    }

    private void Advance()
    {
        if (!_isPaused || IsAborted)
        {
            if (_outbox.Count > 0 && _held.Count > 0)
                Linger();
            else if (_outbox.Count > 0 || (_hasJobs && FreePlaces > 0))
                SendRound();
            if (!_hasJobs && !_isWaiting && _requestedJobs == 0 && FreePlaces > 0)
                AwaitJobs();
        }
        bool hasLeft = IsLeaving && _held.Count + _outbox.Count + _requestedJobs + _rounds == 0;
        var status = new WorkerStatus(_hindrance, Outage ?? CommitOutage, _failure, hasLeft);
        if (status == _reported)
            return;
        _reported = status;
        _changed(status);
    }

    private void Linger()
    {
        if (_linger is not null)
            return;
        object linger = _linger = new();
        Requests.After(LingerMs, () =>
        {
            if (_linger == linger)
                SendRound();
        });
    }

    // A take costs nothing beside acknowledgements, so it goes along even if no job is known to wait.
    private void SendRound()
    {
        _linger = null;
        JobErrors.Fit(_outbox);
        List<TopicStep> steps = [.. _outbox.Chunk(JobRules.CountMax).Select(SettleStep)];
        JobReceipt[] receipts = [.. _outbox];
        _outbox.Clear();
        TopicStep? take = BeginTake();
        if (take is not null)
            steps.Add(take);
        long sentMs = Requests.NowMs;
        _rounds++;
        Requests.Write(TopicCommand.Write(steps), (reply, error) =>
        {
            _rounds--;
            EndTake(take, sentMs, reply);
            OnRound(receipts, reply, error);
        });
    }

    private void OnRound(JobReceipt[] receipts, TopicReply? reply, ChorusClientException? error)
    {
        if (TopicResponses.IsOutage(error) && !IsAborted)
            _outbox.AddRange(receipts);
        if (!Succeeds(reply, error) && reply is { Failure: Failure.NoConsumer, Results: [var topic] } && !IsLeaving)
            Create(epoch: topic.TopicId);
    }

    // A missing topic or consumer is no error: the worker waits for the one, and creates the other.
    private bool Succeeds(TopicReply? reply, ChorusClientException? error)
    {
        if (reply is { Failure: Failure.NoTopic or Failure.NoConsumer })
        {
            _hasJobs = false;
            return false;
        }
        return Succeeds(reply is { Failure: not Failure.None } ? TopicException.Of(reply) : error);
    }

    private bool Succeeds(ChorusClientException? error)
    {
        Outage = TopicResponses.IsOutage(error) ? error : null;
        if (Outage is not null)
            Pause();
        else if (error is not null)
            Fail(error);
        return error is null;
    }

    private void Fail(ChorusClientException error)
    {
        _failure ??= error;
        IsLeaving = true;
    }

    private void Pause()
    {
        if (_isPaused)
            return;
        _isPaused = true;
        _failures = Requests.NowMs - _failedMs < CalmMs ? _failures + 1 : 1;
        _failedMs = Requests.NowMs;
        Requests.After(MemberRequests.PauseMsAfter(_failures, PauseMs), () => _isPaused = false);
    }

    private void Create(ulong epoch)
    {
        // A new consumer would run all finished jobs again.
        if (epoch == _seenIn)
        {
            Fail(new TopicException(
                TopicError.NoConsumer, $"consumer {Options.Consumer} of topic {Options.Topic} was deleted"));
            return;
        }
        TopicStep share = Requests.StepOf(Options.Order.ShareKind(), topicId: 0);
        if (_beginsAtEnd)
            share.Offset = ulong.MaxValue;
        _isWaiting = true;
        Requests.Write(TopicCommand.Write(share), (reply, error) =>
        {
            _isWaiting = false;
            _beginsAtEnd &= !Succeeds(reply, error);
        });
    }

    private void AwaitJobs()
    {
        _isWaiting = true;
        var question = new TopicFetch
        {
            Consumer = Options.Consumer,
            Count = (uint)FreePlaces,
            TakesSuspect = !_hasSuspect,
            WaitMs = Options.WaitMs,
        };
        Requests.AwaitJobs(question, OnAnswer);
    }

    private void OnAnswer(TopicPage? page, ChorusClientException? error)
    {
        if (page is { Lagging: true })
        {
            // Any replica answers the question, so only another request finds the leader, and ends an outage.
            Requests.Describe(OnDescribed);
            return;
        }
        if (!Succeeds(error))
        {
            _isWaiting = false;
            return;
        }
        _hindrance = page!.Hindrance.Length > 0 ? page.Hindrance : null;
        if (page.State == PageState.NoTopic)
        {
            _hindrance = $"there is no topic {Options.Topic} yet";
            _beginsAtEnd = false;
            EndWait(PauseMs);
            return;
        }
        if (page.HasHasJobs)
        {
            _seenIn = page.TopicId;
            _beginsAtEnd = false;
        }
        // Without the consumer, a take finds out why: it is missing or ordered, or the server is too old.
        _hasJobs |= page.HasJobs || !page.HasHasJobs;
        // A take also decides whether the queue keeps order, because this replica may be behind.
        _hasJobs |= !Options.Order.Accepts(page.Order());
        EndWait(pauseMs: 0);
    }

    private void OnDescribed(TopicInfo? topic, ChorusClientException? error)
    {
        if (Succeeds(error))
            _hasJobs |= Requests.ConsumerIn(topic)?.Shared?.Jobs.Waiting > 0;
        EndWait(PauseMs);
    }

    private void EndWait(long pauseMs)
    {
        if (pauseMs == 0)
            _isWaiting = false;
        else
            Requests.After(pauseMs, () => _isWaiting = false);
    }
}
