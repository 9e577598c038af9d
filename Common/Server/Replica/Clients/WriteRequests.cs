using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Takes the writes of clients to the leader's log, or holds them while the leadership or the rules change, or the time
/// may jump.
/// </summary>
internal sealed class WriteRequests(ReplicaContext replica, IReplicaExtension extension)
{
    private readonly RaftNode _node = replica.Node;
    private readonly Proposals _proposals = replica.Proposals;
    private readonly Responder _responder = replica.Responder;
    private readonly HeldWrites _held = new(replica.Options.QueryBytesMax);

    /// <summary>Whether writes wait for the leadership to be handed over.</summary>
    public bool HoldsWrites => _held.Count > 0;

    /// <summary>Whether writes that waited for a new leader's first entry can go on.</summary>
    public bool CanRelease =>
        HoldsWrites && _node.TransferTarget.IsNone && _node.Role == Role.Leader && !MustWait;

    private bool MustWait => extension.DefersWrites || extension.HoldsWrites || replica.Time.HoldsWrites;

    /// <summary>Takes up the writes that wait, unless their clients could only be told to ask around.</summary>
    public void Release()
    {
        ReleaseHeld();
        while (extension.TryRelease(out WaitingWrite write))
            Resume(write.Target, write.Envelope, write.Command);
    }

    /// <summary>Refuses the writes that wait. Otherwise their clients could not know that none was applied.</summary>
    public void RefuseHeld()
    {
        while (_held.TryTake(out ReplyTarget target, out _, out _))
            _responder.Fail(target, Code.NotLeader, $"{replica.Options.Id} is stopping", Responder.TryLater);
    }

    /// <summary>Takes a write that its caller may send.</summary>
    public void Take(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command)
    {
        if (IsAcceptable(target, envelope, command, out byte version)
            && !extension.TryDelay(target, envelope, command, version))
            Propose(target, envelope, command, version);
    }

    /// <summary>Whether this node leads; if not, the client is sent to the leader.</summary>
    public bool CheckLeader(in ReplyTarget target)
    {
        if (_node.Role != Role.Leader)
            RefuseAsNotLeader(target);
        return _node.Role == Role.Leader;
    }

    /// <summary>Sends a client to the leader.</summary>
    public void RefuseAsNotLeader(in ReplyTarget target)
    {
        (NodeId self, string leader) = (replica.Options.Id, replica.Link.ClientAddressOf(_node.Leader));
        if (leader.Length == 0)
            _responder.Fail(target, Code.NotLeader, "there is no leader at the moment", Responder.TryLater);
        else
            _responder.Fail(target, Code.NotLeader, $"{self} is not the leader", $"Send it to {leader}", leader);
    }

    private void ReleaseHeld()
    {
        long patienceMicros = 3 * replica.Options.TickMicros * _node.TransferTimeoutTicks;
        bool isSettled = _node.Role == Role.Leader || !_node.Leader.IsNone
            || replica.Clock.MonotonicMicros - _held.SinceMicros > patienceMicros;
        if (!HoldsWrites || !_node.TransferTarget.IsNone || !isSettled || (_node.Role == Role.Leader && MustWait))
            return;
        // If the clock steps meanwhile, the rest is held again in its order.
        for (int left = _held.Count; left > 0; left--)
        {
            _held.TryTake(out ReplyTarget target, out SessionEnvelope envelope, out byte[] command);
            Resume(target, envelope, command);
        }
    }

    // The leader and the members may have changed while it waited.
    private void Resume(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command)
    {
        if (IsAcceptable(target, envelope, command, out byte version))
            Propose(target, envelope, command, version);
    }

    // False if the write is refused or held.
    private bool IsAcceptable(
        in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, out byte version)
    {
        version = 0;
        if (!CheckLeader(target) || !extension.TryAppendFirst(target, command))
            return false;
        if (!extension.HoldsWrites)
            return IsValid(target, command, out version) && extension.Accepts(target, command);
        if (_proposals.HasRoom(target, RecordHeader.SizeBytes + command.Length))
            Hold(target, envelope, command);
        return false;
    }

    private void Hold(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command)
    {
        if (_held.TryAdd(target, envelope, command, replica.Clock.MonotonicMicros))
            return;
        _responder.Fail(target, Code.Overloaded, "too many writes are waiting for the next leader", Responder.TryLater);
    }

    private void Propose(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, byte version)
    {
        // The filter answers writes in a session at a new leader, and their clients send them again.
        bool isDeferred = envelope == default && extension.DefersWrites;
        if (isDeferred && !_proposals.HasRoom(target, RecordHeader.SizeBytes + command.Length))
            return;
        if (!_node.TransferTarget.IsNone || isDeferred || replica.Time.HoldsWrites)
        {
            Hold(target, envelope, command);
            return;
        }
        if (!extension.TryPrepare(target, ref command, version))
            return;
        byte recordVersion = extension.NameWriter(target, ref command, version);
        if (envelope != default)
        {
            replica.Filter.Write(target, envelope, command, version, recordVersion);
        }
        else if (_proposals.TryAdmit(target, RecordHeader.SizeBytes + command.Length, command, version))
        {
            long time = replica.Time.NowMicros;
            _proposals.Await(_proposals.Append(RecordKind.Command, time, command, version, recordVersion), target);
        }
    }

    private bool IsValid(in ReplyTarget target, ReadOnlySpan<byte> command, out byte version)
    {
        version = 0;
        Code code = replica.Machine.Validate(command, out string message);
        if (code != Code.Ok)
        {
            _responder.Fail(target, code, message);
            return false;
        }
        version = replica.Machine.VersionOf(command);
        code = replica.Survey.Check(version, out message, out string cure);
        if (code != Code.Ok)
            _responder.FailForVersion(target, code, message, cure);
        return code == Code.Ok;
    }
}
