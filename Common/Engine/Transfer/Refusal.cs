using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Transfer;

/// <summary>Why a source does not serve, with a sentence that names the cause and the cure.</summary>
internal sealed record Refusal(
    TransferRefusal Code, string Text, LogIndex First = default, LogIndex Limit = default, LogIndex Snapshot = default)
{
    public static Refusal BadRequest(string cause) => new(
        TransferRefusal.BadRequest, $"{cause}. See docs/wire-protocol.md.");

    public static Refusal OtherVersion(string id, byte asked) => new(
        TransferRefusal.BadRequest,
        $"{id} uses version {TransferHeader.Version} of the transfer protocol, not {asked}. Upgrade the older one.");

    public static Refusal WrongCluster(string id, Guid own, Guid asked) => new(
        TransferRefusal.WrongCluster,
        $"{id} belongs to cluster {own}, not to {asked}. Ask a member of that cluster, or use an empty directory.");

    public static Refusal NoLongerKept(
        string id, LogIndex asked, LogExtent extent, LogIndex snapshot = default) => new(
        TransferRefusal.NoLongerKept,
        $"{id} keeps its log from index {extent.First} on; {asked} is no longer there. Ask a source that keeps more, "
            + (snapshot > LogIndex.Zero ? $"or for its snapshot of index {snapshot}, " : "")
            + $"or begin at {extent.First} and accept the gap.",
        extent.First, extent.Limit.Index, snapshot);

    public static Refusal SnapshotNotYetThere(string id, LogIndex asked, LogIndex newest, LogExtent extent) => new(
        TransferRefusal.NotYetThere,
        $"The newest snapshot of {id} is of index {newest}, but {asked} or later was requested. Ask another source, or "
            + "for its log.",
        extent.First, extent.Limit.Index, newest);

    public static Refusal SnapshotNoLongerKept(string id, LogIndex asked, LogIndex newest, LogExtent extent) => new(
        TransferRefusal.NoLongerKept,
        $"{id} no longer has the requested snapshot of index {asked}; it has one of index {newest}. Start again with "
            + "it.",
        extent.First, extent.Limit.Index, newest);

    public static Refusal SnapshotGivenUp(LogExtent extent) => new(
        TransferRefusal.NoLongerKept,
        "The snapshot was abandoned while it was being sent. Start again: the source will send another one.",
        extent.First, extent.Limit.Index);

    public static Refusal NotYetThere(string id, LogIndex asked, LogExtent extent) => new(
        TransferRefusal.NotYetThere,
        $"{id} has its log up to index {extent.Limit.Index}; {asked} is not there yet. Ask again later, or a source "
            + "that is further ahead.",
        extent.First, extent.Limit.Index);

    public static Refusal Empty(string id) => new(
        TransferRefusal.NotYetThere, $"{id} has no log yet. Ask again later, or another source.");

    public static Refusal WrongChain(string id, LogIndex at, LogExtent extent) => new(
        TransferRefusal.WrongChain,
        $"The record {at} of {id} differs from the receiver's: one of the two logs does not belong here. Verify both "
            + "with 'Logger verify', and use an empty directory for the wrong one.",
        extent.First, extent.Limit.Index);

    public static Refusal Overloaded(string cause, string cure) => new(
        TransferRefusal.Overloaded, $"{cause}. {cure}.");

    public static Refusal Damaged(string id, LogIndex at, LogExtent extent) => new(
        TransferRefusal.Damaged,
        $"{id} cannot read its own log at index {at}: its server log says why. Ask another source, and repair or "
            + "replace this one.",
        extent.First, extent.Limit.Index);

    public static Refusal NoMessages(string id) => NotServed($"{id} serves no messages", "Ask another node");

    public static Refusal NotServed(string cause, string cure) => new(TransferRefusal.NotServed, $"{cause}. {cure}.");
}
