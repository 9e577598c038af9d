using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>What may be read of a partition.</summary>
/// <param name="TopicId">The id under which the limit holds. A topic gets a new one with each boundary.</param>
/// <param name="Until">The first offset behind the next boundary.</param>
internal sealed record ReadScope(ulong TopicId, ulong Until)
{
    public static ReadScope Of(ulong topicId, ConsumerPosition assigned) =>
        new(topicId, assigned.HasUntil ? assigned.Until : ulong.MaxValue);
}

/// <summary>
/// A partition from when a member gains it until its last commit. It orders the commits, and keeps them from passing a
/// message that is not handled. Thread-safe, by the lock of its member.
/// </summary>
/// <remarks>
/// Once it is lost, no further message begins, but the one in hand may still be committed. Once it is fenced, nothing
/// may. If the member still owns the partition, it then continues at the stored offset with a new object.
/// </remarks>
internal sealed class OwnedPartition
{
    private readonly ConsumerMembership _member;
    private readonly CommitSender _sender;
    private readonly ulong _topicId;
    private readonly Queue<PendingCommit> _waiting = [];
    private volatile bool _isLost;
    private volatile ReadScope _scope;
    private bool _isSending;
    private ulong _deliveredUntil;

    // The offsets after the messages in hand, and after those that need no commit of their own.
    private ulong _inHandUntil;
    private ulong _handledUntil;

    // The last gap that was skipped. It is committed with the message before it, never earlier.
    private (ulong From, ulong Until) _gap;

    /// <summary>Begins at the position that the cluster has assigned.</summary>
    public OwnedPartition(ConsumerMembership member, ulong topicId, ConsumerPosition position)
    {
        _member = member;
        _sender = new CommitSender(member, this, topicId, position);
        Number = position.Partition;
        FirstOffset = position.Offset;
        Assignment = position;
        _topicId = topicId;
        _scope = ReadScope.Of(topicId, position);
    }

    /// <summary>Its number.</summary>
    public uint Number { get; }

    /// <summary>The first message to deliver.</summary>
    public ulong FirstOffset { get; }

    /// <summary>All that the cluster had stored for it when the member gained it.</summary>
    public ConsumerPosition Assignment { get; }

    /// <summary>What its reader may fetch. Each renewal sets it.</summary>
    public ReadScope Scope
    {
        get => _scope;
        internal set => _scope = value;
    }

    /// <summary>See <see cref="TopicStep.Delivered"/>; null if all is committed. Needs the member's lock.</summary>
    internal ConsumerPosition? Uncommitted => IsLost || _deliveredUntil <= _sender.StoredOffset
        ? null
        : new() { Partition = Number, Generation = Assignment.Generation, Delivered = _deliveredUntil };

    /// <summary>Whether no further message is to be delivered.</summary>
    public bool IsLost => _isLost;

    /// <summary>When it was lost. This and the next three need the member's lock.</summary>
    internal long LostAtMs { get; private set; }

    /// <summary>Whether no further commit is to be sent.</summary>
    internal bool IsFenced { get; private set; }

    /// <summary>Whether it is lost, and neither a message nor a commit is under way.</summary>
    internal bool IsClosed { get; private set; }

    /// <summary>Why its commit is being repeated; null if it is not.</summary>
    internal ChorusClientException? Outage => _sender.Outage;

    /// <summary>Takes messages in hand, until they are committed or <see cref="End"/> is called.</summary>
    /// <param name="until">The offset after the last of them.</param>
    /// <returns>False if the partition is lost, so that they must not be delivered.</returns>
    public bool TryBegin(ulong until)
    {
        using (_member.Enter())
        {
            _member.CheckLease();
            if (!IsLost)
                _inHandUntil = until;
            return !IsLost;
        }
    }

    /// <summary>The application no longer works on the messages in hand.</summary>
    public void End()
    {
        using (_member.Enter())
        {
            _inHandUntil = 0;
            if (IsLost)
                _member.Handle(CloseIfIdle);
        }
    }

    /// <summary>An application that commits when it likes has had the messages before an offset, and wants more.
    /// </summary>
    public void NoteDelivered(ulong until)
    {
        using (_member.Enter())
            _deliveredUntil = until;
    }

    /// <summary>Stores an offset, together with effects.</summary>
    /// <param name="offset">The next message to consume.</param>
    /// <param name="effects">Applied in the same record.</param>
    /// <param name="done">Runs under the member's lock, perhaps within this call.</param>
    public void Commit(ulong offset, CommitEffects effects, Action<CommitResult> done)
    {
        using (_member.Enter())
        {
            _waiting.Enqueue(new PendingCommit(offset, effects, done));
            SendNext();
        }
    }

    /// <summary>The step which says that a call for a message begins, or has ended without a commit.</summary>
    public TopicStep MarkOf(ulong offset, bool begins) => new(
        _member.Requests.StepOf(TopicStep.Types.Kind.Mark, _topicId))
    {
        Partition = Number,
        Offset = offset,
        Member = begins ? _member.Name : "",
    };

    /// <summary>Stores an offset soon. One commit covers all that was handled during the one before.</summary>
    public void CommitLater(ulong offset)
    {
        using (_member.Enter())
        {
            _handledUntil = offset;
            SendNext();
        }
    }

    /// <summary>Moves the stored offset past a gap, once all messages before the gap are committed.</summary>
    public void SkipGap(ulong from, ulong until)
    {
        using (_member.Enter())
        {
            _gap = (from == _gap.Until ? _gap.From : from, until);
            SendNext();
        }
    }

    /// <summary>Ends delivery. The commits that wait are still sent.</summary>
    public void Release() => _member.Handle(Lose);

    /// <summary>Ends delivery and commits, because the application does not know what has become of a commit.</summary>
    public void GiveUp() => _member.Handle(Fence);

    /// <summary>Ends delivery. Needs the member's lock.</summary>
    internal void Lose()
    {
        if (!IsLost)
        {
            _isLost = true;
            LostAtMs = _member.Requests.NowMs;
            _member.NoteChange();
        }
        CloseIfIdle();
    }

    /// <summary>Ends delivery and commits. Needs the member's lock.</summary>
    internal void Fence()
    {
        IsFenced = true;
        Lose();
    }

    private void CloseIfIdle()
    {
        if (!IsLost || _isSending || _inHandUntil > _sender.StoredOffset)
            return;
        IsFenced = true;
        IsClosed = true;
    }

    private ulong PastGap(ulong offset) => offset >= _gap.From && offset < _gap.Until ? _gap.Until : offset;

    private void SendNext()
    {
        while (!_isSending && _waiting.TryDequeue(out PendingCommit? commit))
        {
            if (IsFenced)
                commit.Done!(new CommitResult(CommitOutcome.Fenced));
            else if (commit.Offset > _sender.StoredOffset)
                Send(commit);
            else if (commit.Effects.IsEmpty)
                commit.Done!(new CommitResult(CommitOutcome.Committed));
            else
            {
                commit.Done!(CommitResult.Of(new InvalidOperationException(
                    "the message is committed already, so its effects cannot be applied with it; commit in order")));
            }
        }
        ulong handled = PastGap(Math.Max(_handledUntil, _sender.StoredOffset));
        if (!_isSending && !IsFenced && handled > _sender.StoredOffset)
            Send(new PendingCommit(handled, CommitEffects.None, Done: null));
    }

    private void Send(PendingCommit commit)
    {
        _isSending = true;
        _sender.Send(PastGap(commit.Offset), commit.Effects, result => OnCommitted(commit, result));
    }

    private void OnCommitted(PendingCommit commit, CommitResult result)
    {
        _isSending = false;
        // A caller that goes on after an error must not commit past this message.
        bool mustGiveUp = result.Error is null
            ? result.Outcome == CommitOutcome.Fenced
            : commit.Done is null || !_member.Options.RetriesMessages;
        if (mustGiveUp)
            Fence();
        if (commit.Done is null && result.Error is ChorusClientException error && !TopicResponses.IsOutage(error))
            _member.Fail(error);
        commit.Done?.Invoke(result);
        SendNext();
        CloseIfIdle();
    }

    /// <param name="Offset">The next message to consume.</param>
    /// <param name="Effects">Applied in the same record.</param>
    /// <param name="Done">Null if no caller waits for it.</param>
    private sealed record PendingCommit(ulong Offset, CommitEffects Effects, Action<CommitResult>? Done);
}
