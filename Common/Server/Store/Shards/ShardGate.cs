using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Common.Store;

/// <summary>
/// Keeps writes for slots that this group does not serve out of the leader's log, because subscribers take every set in
/// a log for a change. Used by the loop's thread.
/// </summary>
/// <remarks>
/// It judges by the applied table, so a client is redirected only by what is committed. That table is also the one at
/// the end of the log once the leader has applied an entry of its own term, except after a step that takes slots away:
/// until such a step is applied, the writes that it may affect are told to retry.
/// </remarks>
internal sealed class ShardGate(ReplicaContext replica, ShardMachine shards) : IAdmissionCheck
{
    private readonly RaftNode _node = replica.Node;
    private readonly byte[] _clusterId = replica.Options.ClusterId.ToByteArray();
    private readonly ulong _group = RouteStamp.GroupOf(replica.Options.ClusterId.ToByteArray());

    // For each slot, the last such step that this leader has appended.
    private readonly LogIndex[] _fences = new LogIndex[ShardSlots.Count];
    private LogIndex _lastFence;
    private Term _term;

    /// <summary>The writes that it has refused because they span slots.</summary>
    public ulong SpanningRefusals { get; private set; }

    /// <summary>Whether this node leads, and has applied all entries of earlier terms.</summary>
    public bool IsOpen => _node.Role == Role.Leader && replica.Applier.AppliedTerm == _node.Term;

    /// <summary>
    /// Refuses a command that was routed to another cluster. Comes before the sessions, whose numbers mean something
    /// else there.
    /// </summary>
    public bool IsForThisCluster(in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        var read = new StoreCommand(command);
        if (read.Route.Group != 0 && read.Route.Group != _group)
            return Refuse(target, ShardRefusal.OtherCluster);
        return read.Route == default || !IsOpen || shards.Table is not null || !read.IsRouted
            || Refuse(target, ShardRefusal.NotSharded);
    }

    /// <summary>Adds the present route to a command in the text form, which has no session and no router.</summary>
    public ReadOnlySpan<byte> WithRoute(ReadOnlySpan<byte> command) =>
        shards.Table is { } table && new StoreCommand(command) is { IsRouted: true, Slot: var slot }
        && table.Serves(slot)
            ? table.StampOf(slot).AddTo(command)
            : command;

    /// <summary>
    /// Whether a valid command may be appended; refuses it if not. Comes after the sessions, so that a write which was
    /// applied before a move gets its first response again.
    /// </summary>
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes)
    {
        if (_term != _node.Term)
        {
            (_term, _lastFence) = (_node.Term, LogIndex.Zero);
            Array.Clear(_fences);
        }
        // Read before the table: another thread may apply, and the table must not be older than this index.
        LogIndex applied = replica.Applier.AppliedIndex;
        ShardTable? table = shards.Table;
        bool isPermitted = shards.Permit is not { } permit || (IsOpen && permit.Allows(table)) || table is null;
        if (table is null && _lastFence <= applied && version != CommandVersions.Shards)
            return true;
        var read = new StoreCommand(command);
        if (read.Part == StorePart.Shards)
            return AdmitsStep(target, command);
        if (read.Operation == KvCommand.Types.Operation.EnableVersion)
            return true;
        if (!isPermitted && !table!.State.Unbound)
            return Refuse(target, ShardRefusal.Unconfirmed);
        // A step that may release the slot is in the log. Until it is applied, neither a write nor "moved" is safe.
        if (_lastFence > applied && read.Slot is var slot && _fences[slot] > applied)
            return Refuse(target, ShardRefusal.Changing);
        if (table?.JudgeWrite(read) is not { } refusal)
            return true;
        if (ReferenceEquals(refusal, ShardRefusal.SpansSlots) && !read.IsJoined)
            SpanningRefusals++;
        return Refuse(target, refusal);
    }

    /// <summary>
    /// Whether a TOPIC_FETCH is for this group; refuses it if not. A slot with a topic does not move.
    /// </summary>
    public bool AdmitsFetch(in ReplyTarget target, in StoreCommand read)
    {
        ShardRefusal? refusal =
            read.Route.Group != 0 && read.Route.Group != _group ? ShardRefusal.OtherCluster : shards.JudgeRead(read);
        return refusal is null || Refuse(target, refusal);
    }

    /// <summary>Whether a command of the leader's own might reach the log after its slot has gone.</summary>
    public bool WouldRefuse(in StoreCommand due) =>
        (_term == _node.Term && _fences[due.Slot] > replica.Applier.AppliedIndex)
        || shards.Table?.JudgeWrite(due) is not null;

    /// <summary>A command of the leader's own with its route; null if <see cref="WouldRefuse"/>.</summary>
    public byte[]? RouteOwn(byte[] command)
    {
        byte[] routed = shards.Table is null ? command : WithRoute(command).ToArray();
        return WouldRefuse(new StoreCommand(routed)) ? null : routed;
    }

    /// <summary>Notes the steps that take slots away.</summary>
    public void NoteAppend(LogIndex index, ReadOnlySpan<byte> command, byte version)
    {
        if (version != CommandVersions.Shards || !ShardCommand.TryReadStep(command, out ShardStep? step, out _))
            return;
        if (step.Kind == Kind.Release)
        {
            foreach (uint slot in step.Slots.Where(slot => slot < ShardSlots.Count))
                _fences[slot] = _lastFence = index;
        }
        else if (NamesCluster(step))
            Array.Fill(_fences, _lastFence = index);
    }

    private static bool NamesCluster(ShardStep step) => step.Kind is < Kind.CopyMap and not Kind.SetMap;

    // The state machine does not know its cluster, so the steps that tell it are checked here.
    private bool AdmitsStep(in ReplyTarget target, ReadOnlySpan<byte> command) =>
        !ShardCommand.TryReadStep(command, out ShardStep? step, out _) || !NamesCluster(step)
        || step.ClusterId.Span.SequenceEqual(_clusterId) || Refuse(target, ShardRefusal.OtherCluster);

    private bool Refuse(in ReplyTarget target, ShardRefusal refusal)
    {
        replica.Responder.Refuse(target, refusal.Code, refusal.Payload, refusal.Message, refusal.Cure);
        return false;
    }
}
