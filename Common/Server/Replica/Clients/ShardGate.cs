using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps writes for slots that this group does not serve out of the leader's log, because subscribers take every set in
/// a log for a change. Used by the loop's thread.
/// </summary>
/// <remarks>
/// It judges by the applied table, so a client is redirected only by what is committed. That table is also the one at
/// the end of the log once the leader has applied an entry of its own term, except after a step that takes slots away:
/// until such a step is applied, the writes that it may affect are told to retry.
/// </remarks>
internal sealed class ShardGate(
    Guid clusterId, RaftNode node, Applier applier, ShardMachine shards, Responder responder)
{
    private readonly byte[] _clusterId = clusterId.ToByteArray();
    private readonly ulong _group = RouteStamp.GroupOf(clusterId.ToByteArray());

    // For each slot, the last such step that this leader has appended.
    private readonly LogIndex[] _fences = new LogIndex[ShardSlots.Count];
    private LogIndex _lastFence;
    private Term _term;
    private ShardStep? _admitted;

    /// <summary>Whether this node leads, and has applied all entries of earlier terms.</summary>
    public bool IsOpen =>
        node.Role == Role.Leader && (applier.AppliedTerm == node.Term || ShardMutants.GateOpenAtElection);

    /// <summary>
    /// Refuses a command that was routed to another cluster. Comes before the sessions, whose numbers mean something
    /// else there.
    /// </summary>
    public bool IsForThisCluster(in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        var read = new StoreCommand(command);
        if (read.Route.Group != 0 && read.Route.Group != _group && !ShardMutants.GroupNotChecked)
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
    public bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        if (_term != node.Term)
        {
            (_term, _lastFence) = (node.Term, LogIndex.Zero);
            Array.Clear(_fences);
        }
        _admitted = null;
        // Read before the table: another thread may apply, and the table must not be older than this index.
        LogIndex applied = applier.AppliedIndex;
        ShardTable? table = shards.Table;
        bool isPermitted = shards.Permit is not { } permit || (IsOpen && permit.Allows(table)) || table is null;
        var read = new StoreCommand(command);
        if (!read.IsRouted)
            return AdmitsStep(target, command);
        if (table is null && _lastFence <= applied)
            return true;
        if (!isPermitted && !table!.State.Unbound)
            return Refuse(target, ShardRefusal.Unconfirmed);
        if (_lastFence > applied && read.Slot is var slot && _fences[slot] > applied && !ShardMutants.WritesAfterRelease)
        {
            return ShardMutants.MovedBeforeApplied && table is { IsSource: true }
                ? Refuse(target, ShardRefusal.Moved(table.RouteAfterMove(slot)))
                : Refuse(target, ShardRefusal.Changing);
        }
        return table?.JudgeWrite(read) is not { } refusal || Refuse(target, refusal);
    }

    /// <summary>
    /// Whether a TOPIC_FETCH is for this group; refuses it if not. A slot with a topic does not move.
    /// </summary>
    public bool AdmitsFetch(in ReplyTarget target, ReadOnlySpan<byte> query)
    {
        var read = new StoreCommand(query);
        ShardRefusal? refusal =
            read.Route.Group != 0 && read.Route.Group != _group ? ShardRefusal.OtherCluster : shards.JudgeRead(read);
        return refusal is null || Refuse(target, refusal);
    }

    /// <summary>The command that was admitted last gets an index.</summary>
    public void NoteAppend(LogIndex index)
    {
        if (_admitted is { Kind: Kind.Release } release)
        {
            foreach (uint slot in release.Slots.Where(slot => slot < ShardSlots.Count))
                _fences[slot] = _lastFence = index;
        }
        else if (_admitted is { Kind: < Kind.CopyMap and not Kind.SetMap })
            Array.Fill(_fences, _lastFence = index);
    }

    // The state machine does not know its cluster, so the steps that tell it are checked here.
    private bool AdmitsStep(in ReplyTarget target, ReadOnlySpan<byte> command)
    {
        ShardCommand.TryReadStep(command, out _admitted, out _);
        return _admitted is not { Kind: < Kind.CopyMap and not Kind.SetMap } step
            || step.ClusterId.Span.SequenceEqual(_clusterId) || Refuse(target, ShardRefusal.OtherCluster);
    }

    private bool Refuse(in ReplyTarget target, ShardRefusal refusal)
    {
        responder.Refuse(target, refusal.Code, refusal.Payload, refusal.Message, refusal.Cure);
        return false;
    }
}
