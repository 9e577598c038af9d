using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>
/// One member of a consumer. It joins, renews its lease, and says which partitions may be delivered. Thread-safe.
/// </summary>
/// <remarks>
/// It awaits nothing and runs no code of the application, so a busy thread pool cannot cost it its lease. Each event
/// takes the lock, changes the state, and ends in <see cref="Advance"/>.
/// </remarks>
internal sealed class ConsumerMembership
{
    private const long IntervalMsMax = 1_000;
    private const long PollsPerInterval = 5;

    private readonly Lock _lock = new();
    private readonly Action _changed;
    private readonly long _leaseMs;
    private readonly LeaseLength _length;

    // At most one for each number. A lost one stays until its message in hand and its commits have ended.
    private readonly SortedDictionary<uint, OwnedPartition> _partitions = [];

    private Phase _phase;
    private TopicInfo? _topic;
    private ConsumerPosition[]? _assigned;
    private Handover? _handover;
    private ChorusClientException? _outage;
    private ChorusClientException? _failure;
    private Action? _left;
    private bool _mayBeginAtEnd;
    private bool _awaitsTopic;

    // The topic no longer has the id in its description. It may only have got more partitions.
    private bool _hasTopicChanged;
    private bool _isPaused;
    private bool _mayBeMember;
    private bool _isAsking;
    private bool _signalsFinishing;
    private bool _hasLostLease;
    private long _leaseEndMs = long.MaxValue;
    private long _renewAtMs = long.MinValue;
    private long _describeAtMs = long.MinValue;
    private long _wakeAtMs = long.MinValue;

    /// <summary>Makes a member, which does nothing before <see cref="Start"/>.</summary>
    /// <param name="host">Clock, timers and cluster.</param>
    /// <param name="options">Its settings.</param>
    /// <param name="id">Differs from that of every other member, also after a restart.</param>
    /// <param name="changed">Says that <see cref="Status"/> may have changed. Runs under the lock.</param>
    public ConsumerMembership(IMemberHost host, MemberOptions options, string id, Action changed)
    {
        Options = options;
        Name = id + Handover.NameSuffix;
        Requests = new MemberRequests(host, options, Name, Handle);
        _changed = changed;
        _leaseMs = (long)Math.Clamp(options.Lease.TotalMilliseconds, 0, uint.MaxValue);
        _length = new LeaseLength(_leaseMs);
        _mayBeginAtEnd = options.BeginsAtEnd;
    }

    private enum Phase
    {
        New,
        Running,

        /// <summary>It begins no message, and keeps its lease for those in hand and their commits.</summary>
        Stopping,

        /// <summary>It only waits for the requests that are under way.</summary>
        Aborting,
        Left,
    }

    /// <summary>Its settings.</summary>
    public MemberOptions Options { get; }

    /// <summary>Its name in the cluster.</summary>
    public string Name { get; }

    /// <summary>Its requests.</summary>
    public MemberRequests Requests { get; }

    /// <summary>Its partitions and problems.</summary>
    public MembershipStatus Status
    {
        get
        {
            lock (_lock)
            {
                return new MembershipStatus
                {
                    Topic = _topic,
                    Partitions = [.. _partitions.Values.Where(partition => !partition.IsLost)],
                    Assigned = _assigned?.Select(position => position.Partition).ToArray(),
                    AwaitsTopic = _awaitsTopic,
                    AwaitsHandover = _handover is not null,
                    IsPaused = _isPaused,
                    HasLostLease = _hasLostLease,
                    Outage = _outage,
                    CommitOutage = _partitions.Values.Select(one => one.Outage).FirstOrDefault(one => one is not null),
                    Failure = _failure,
                };
            }
        }
    }

    // The time between two renewals.
    private long IntervalMs => Math.Clamp(_leaseMs / 3, PollsPerInterval, IntervalMsMax);

    // Whether another member waits for a message that this one has in hand.
    private bool IsFinishing => _partitions.Values.Any(partition => partition.IsLost
        && Requests.NowMs - partition.LostAtMs < Options.FinishTime.TotalMilliseconds
        && _assigned?.Any(position => position.Partition == partition.Number) == false);

    /// <summary>Joins the consumer, which is created if it is missing.</summary>
    public void Start() => Handle(() => _phase = _phase == Phase.New ? Phase.Running : _phase);

    /// <summary>Gives up all partitions, and leaves when the messages in hand and their commits have ended.</summary>
    /// <param name="left">Called under the lock, even if the cluster did not respond: the lease then ends.</param>
    public void Leave(Action left) => Handle(() =>
    {
        _left += left;
        if (_phase < Phase.Stopping)
            _phase = Phase.Stopping;
        LoseAll();
    });

    /// <summary>Leaves without waiting for messages, and repeats no commit.</summary>
    public void Abort() => Handle(() =>
    {
        if (_phase < Phase.Aborting)
            _phase = Phase.Aborting;
        foreach (OwnedPartition partition in _partitions.Values)
            partition.Fence();
    });

    /// <summary>Runs a change of the member or of one of its partitions.</summary>
    internal void Handle(Action change)
    {
        lock (_lock)
        {
            change();
            Advance();
        }
    }

    /// <summary>Takes the lock for a change that <see cref="Advance"/> need not see, such as each message.</summary>
    internal Lock.Scope Enter() => _lock.EnterScope();

    /// <summary>Gives up all partitions if the lease may have ended. After a pause, no timer has told it yet.</summary>
    internal void CheckLease()
    {
        if (Requests.NowMs < _leaseEndMs)
            return;
        _leaseEndMs = long.MaxValue;
        _hasLostLease = true;
        LoseAll();
        _changed();
    }

    /// <summary>Tells the application to look at <see cref="Status"/>.</summary>
    internal void NoteChange() => _changed();

    /// <summary>Ends the renewals, because the cluster will never accept a request of this member.</summary>
    internal void Fail(ChorusClientException error)
    {
        _failure ??= error;
        LoseAll();
        _changed();
    }

    // The log's clock may run a quarter fast.
    private static long EndOfLease(long sentMs, long leaseMs) => sentMs + (leaseMs * 4 / 5);

    private void Advance()
    {
        CheckLease();
        RemoveClosedPartitions();
        if (_phase == Phase.Aborting || (_phase == Phase.Stopping && _partitions.Count == 0))
            SendLeave();
        else if (_phase is Phase.Running or Phase.Stopping && _failure is null)
            Ask();
        if (_phase == Phase.Left && !_isAsking && _left is { } left)
        {
            _left = null;
            left();
        }
    }

    private void RemoveClosedPartitions()
    {
        uint[] closed = [.. _partitions.Values.Where(one => one.IsClosed).Select(one => one.Number)];
        foreach (uint number in closed)
            _partitions.Remove(number);
        // The renewal tells a new owner that it may begin, or tells this member where to continue.
        if (closed.Length > 0)
            RenewSoon();
    }

    private void RenewSoon()
    {
        if (!_signalsFinishing || !IsFinishing)
            _renewAtMs = long.MinValue;
    }

    // One request at a time, so that the responses come in the order of the log.
    private void Ask()
    {
        long now = Requests.NowMs;
        bool needsTopic = _topic is null || _hasTopicChanged;
        long renewAtMs = needsTopic ? long.MaxValue : _renewAtMs;
        long describeAtMs = needsTopic || _handover is not null ? _describeAtMs : long.MaxValue;
        // The earlier one goes first, so that slow renewals cannot keep a handover from ending.
        long askAtMs = Math.Min(renewAtMs, describeAtMs);
        if (!_isAsking && now >= askAtMs)
        {
            _isAsking = true;
            if (askAtMs == renewAtMs)
                SendJoin();
            else
                Requests.Describe(OnDescribed);
        }
        WakeAt(Math.Min(_isAsking ? now + IntervalMs : askAtMs, _leaseEndMs));
    }

    private void WakeAt(long timeMs)
    {
        if (_wakeAtMs != long.MinValue && _wakeAtMs <= timeMs)
            return;
        _wakeAtMs = timeMs;
        Requests.After(Math.Max(1, timeMs - Requests.NowMs), () =>
        {
            if (_wakeAtMs == timeMs)
                _wakeAtMs = long.MinValue;
        });
    }

    private void OnDescribed(TopicInfo? topic, ChorusClientException? error)
    {
        _describeAtMs = Requests.NowMs + (IntervalMs / PollsPerInterval);
        if (!EndRequest(error))
            return;
        if (_hasTopicChanged && topic?.Continues(_topic!.Id) != true)
            ForgetTopic();
        if (_topic is null || _hasTopicChanged)
            Open(topic);
        else if (_handover?.IsOver(Requests.ConsumerIn(topic)?.Members ?? [], Requests.NowMs) == true)
        {
            // The next renewal has the offsets that the others have committed meanwhile.
            _handover = null;
            RenewSoon();
        }
    }

    private void Open(TopicInfo? topic)
    {
        _hasTopicChanged = false;
        if (Options.TopicId != 0 && topic?.Continues(Options.TopicId) != true)
        {
            Fail(new TopicException(TopicError.NoTopic, $"topic {Options.Topic} {TopicReading.GoneText}"));
            return;
        }
        _topic = topic;
        _awaitsTopic = topic is null;
        _mayBeginAtEnd &= topic is not null;
        _renewAtMs = long.MinValue;
    }

    private void SendJoin()
    {
        _signalsFinishing = IsFinishing;
        long leaseMs = _length.Next(Requests.NowMs, _signalsFinishing);
        TopicStep join = Requests.StepOf(Kind.Join, _topic!.Id);
        join.LeaseMs = (uint)leaseMs;
        if (_mayBeginAtEnd)
            join.Offset = ulong.MaxValue;
        if (_topic.Boundaries.Count > 0)
            join.Delivered.Add(_partitions.Values.Select(one => one.Uncommitted).OfType<ConsumerPosition>());

        long sentMs = Requests.NowMs;
        var renewal = new Renewal(sentMs, EndOfLease(sentMs, leaseMs), [.. _partitions.Keys]);
        // Even without a response, it may replace a longer lease.
        if (_leaseEndMs != long.MaxValue)
            _leaseEndMs = Math.Min(_leaseEndMs, renewal.LeaseEndMs);
        _renewAtMs = sentMs + IntervalMs;
        _mayBeMember = true;
        Requests.Write(TopicCommand.Write(join), (reply, error) => OnJoined(renewal, reply, error));
    }

    private void OnJoined(Renewal renewal, TopicReply? reply, ChorusClientException? error)
    {
        if (reply is { Failure: Failure.NoTopic })
        {
            EndRequest(error: null);
            _hasTopicChanged = true;
            _describeAtMs = long.MinValue;
            return;
        }
        if (reply is { Failure: not Failure.None })
            error = TopicException.Of(reply);
        // Without a cluster, a LEAVE would only delay the end.
        if (reply is null && _phase >= Phase.Stopping && _partitions.Values.All(partition => partition.IsFenced))
            _mayBeMember = false;
        if (!EndRequest(error))
            return;

        _length.NoteRenewal(Requests.NowMs - renewal.SentMs);
        _leaseEndMs = renewal.LeaseEndMs;
        _hasLostLease = false;
        if (_signalsFinishing && IsFinishing)
            _renewAtMs = Requests.NowMs + Handover.FinishingIntervalMs;
        _isPaused = reply!.Results[0].Paused;
        Follow([.. reply.Results[0].Assigned]);
        CheckLease();
        if (_phase == Phase.Running && _handover is null && !_hasLostLease)
            BeginPartitions(renewal);
    }

    // True if the request has succeeded.
    private bool EndRequest(ChorusClientException? error)
    {
        _isAsking = false;
        _outage = TopicResponses.IsOutage(error) ? error : null;
        if (error is not null && _outage is null)
            Fail(error);
        _changed();
        return error is null;
    }

    private void ForgetTopic()
    {
        LoseAll();
        _topic = null;
        _assigned = null;
        _handover = null;
        _mayBeginAtEnd = false;
        _hasLostLease = false;
        _leaseEndMs = long.MaxValue;
    }

    private void Follow(ConsumerPosition[] assigned)
    {
        static (uint, ulong) TenureOf(ConsumerPosition position) => (position.Partition, position.Generation);
        HashSet<(uint, ulong)> tenures = [.. assigned.Select(TenureOf)];
        ConsumerPosition[] before = _assigned ?? [];
        ConsumerPosition[] lost = [.. before.Where(position => !tenures.Contains(TenureOf(position)))];
        foreach (ConsumerPosition position in lost)
            _partitions.GetValueOrDefault(position.Partition)?.Lose();
        // Only a member that joins takes partitions from running ones. The others inherit from those that are gone.
        if (lost.Length == before.Length)
            _handover = assigned.Length > 0 ? new Handover(Name, Options.FinishTime) : null;
        _assigned = assigned;
        foreach (ConsumerPosition position in assigned)
            _partitions.GetValueOrDefault(position.Partition)?.Scope = ReadScope.Of(_topic!.Id, position);
    }

    private void BeginPartitions(Renewal renewal)
    {
        foreach (ConsumerPosition position in _assigned!.Where(one => !renewal.OpenPartitions.Contains(one.Partition)))
            _partitions.Add(position.Partition, new OwnedPartition(this, _topic!.Id, position));
    }

    private void LoseAll()
    {
        foreach (OwnedPartition partition in _partitions.Values)
            partition.Lose();
    }

    // After the renewal that is under way, which could otherwise add the member again.
    private void SendLeave()
    {
        if (_isAsking)
            return;
        _phase = Phase.Left;
        if (!_mayBeMember)
            return;
        _isAsking = true;
        Requests.Write(TopicCommand.Write(Requests.StepOf(Kind.Leave, topicId: 0)), (_, _) => _isAsking = false);
    }

    /// <param name="SentMs">When it was sent.</param>
    /// <param name="LeaseEndMs">Until when the lease lasts for certain, if the renewal succeeds.</param>
    /// <param name="OpenPartitions">Those that may commit after it, so that its offsets for them are not final.</param>
    private sealed record Renewal(long SentMs, long LeaseEndMs, HashSet<uint> OpenPartitions);
}
