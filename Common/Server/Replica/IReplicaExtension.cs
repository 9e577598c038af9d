using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// What a replica does for its state machine beside applying commands. The loop knows commands only as bytes, and asks
/// here wherever their meaning matters. A method that refuses or takes a request also answers it. Used by the loop's
/// thread.
/// </summary>
internal interface IReplicaExtension
{
    /// <summary>Checks what callers may do.</summary>
    RequestGuard Guard { get; }

    /// <summary>Publishes committed records; null if the replica has no feed.</summary>
    FeedPublisher? Feed { get; }

    /// <summary>The files that snapshots describe and do not contain; null if there are none.</summary>
    ISnapshotFiles? Files { get; }

    /// <summary>Decides when a member may leave; null: at any time.</summary>
    IRemovalCheck? Removals { get; }

    /// <summary>The commands that the state machine knows and this node cannot carry out; null: none.</summary>
    UnsupportedCommands? Unsupported { get; }

    /// <summary>Whether writes must wait, because a new leader cannot judge them yet.</summary>
    bool DefersWrites { get; }

    /// <summary>Whether all writes must wait for a moment, because the rules that judge them are changing.</summary>
    bool HoldsWrites { get; }

    /// <summary>Whether more may be applied.</summary>
    bool HasRoom { get; }

    /// <summary>Whether <see cref="Work"/> or <see cref="TryRelease"/> could go on at once.</summary>
    bool HasWork { get; }

    /// <summary>The checks that a new command must pass, in order.</summary>
    /// <param name="room">Checks that the log has room; one of the list.</param>
    IEnumerable<IAdmissionCheck> AdmissionChecks(IAdmissionCheck room);

    /// <summary>Appends what must be applied before a write can be validated; false: the write is refused.</summary>
    bool TryAppendFirst(in ReplyTarget target, ReadOnlySpan<byte> command);

    /// <summary>Whether a valid write is for this cluster. Comes before its session is looked up.</summary>
    bool Accepts(in ReplyTarget target, ReadOnlySpan<byte> command);

    /// <summary>Takes a valid write that needs slow work first, or must wait behind one that does.</summary>
    bool TryDelay(in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, byte version);

    /// <summary>Gives such writes back in their order, each perhaps with another command of the same effect.</summary>
    bool TryRelease(out WaitingWrite write);

    /// <summary>May complete a write that is about to be admitted; false: refused.</summary>
    bool TryPrepare(in ReplyTarget target, ref ReadOnlySpan<byte> command, byte version);

    /// <summary>May add the name of its writer to a prepared write; returns the version for its record.</summary>
    byte NameWriter(in ReplyTarget target, ref ReadOnlySpan<byte> command, byte version);

    /// <summary>Takes a read or a watch that the state machine does not answer.</summary>
    /// <param name="target">Who asks.</param>
    /// <param name="field">The field in <see cref="Request"/>.</param>
    /// <param name="body">Its content.</param>
    bool TryServe(in ReplyTarget target, int field, ReadOnlySpan<byte> body);

    /// <summary>The state at an index is about to be asked for its due commands.</summary>
    void BeginDue(LogIndex applied);

    /// <summary>Whether a command that follows that index in the log makes a due command wrong.</summary>
    bool IsOutdated(byte[] due);

    /// <summary>Once a round, where the core takes requests: appends its own commands, and asks for its own reads.
    /// </summary>
    void Propose();

    /// <summary>The core has granted reads.</summary>
    void NoteGrant(in ReadGrant grant);

    /// <summary>A restart would apply up to an index without hearing from a leader.</summary>
    void NoteStoredCommit(LogIndex commit);

    /// <summary>The members have changed.</summary>
    void Use(Configuration members);

    /// <summary>Once a round, after applying.</summary>
    /// <returns>Whether anything was done.</returns>
    /// <exception cref="ReplicaStoppedException">A disk failed.</exception>
    bool Work(LogIndex applied);

    /// <summary>Adds to the node's status.</summary>
    void Describe(Status status);
}

/// <summary>One of the checks between a valid, new command and the leader's log.</summary>
internal interface IAdmissionCheck
{
    /// <summary>Whether a command may be appended; refuses it if not.</summary>
    /// <param name="target">Who has sent it.</param>
    /// <param name="command">The command.</param>
    /// <param name="version">Its version.</param>
    /// <param name="recordBytes">The length of its record.</param>
    bool Admits(in ReplyTarget target, ReadOnlySpan<byte> command, byte version, int recordBytes);

    /// <summary>A command was appended: one that all checks have admitted, or one of the leader's own.</summary>
    void NoteAppend(LogIndex index, ReadOnlySpan<byte> command, byte version)
    {
    }
}

/// <summary>Keeps a member in the cluster while it may hold data that the others lack.</summary>
internal interface IRemovalCheck
{
    /// <summary>Whether a removal waits for the members' answers, so that they are asked often.</summary>
    bool IsActive { get; }

    /// <summary>Adds to the leader's question to a member; returns what takes the answer, if that matters.</summary>
    Action<Status>? Ask(NodeId member, StatusRequest question);

    /// <summary>Adds to this node's answer.</summary>
    void Answer(StatusRequest question, Status answer);

    /// <summary>Decides on a valid change of members.</summary>
    /// <param name="next">The configuration that it makes.</param>
    /// <param name="acceptsDataLoss">Whether the operator gives up what only a Logger would miss.</param>
    /// <param name="again">Repeats the request later.</param>
    /// <param name="refuse">Answers it.</param>
    /// <returns>Whether it may be made now; if not, one of the two is called.</returns>
    bool Allows(Configuration next, bool acceptsDataLoss, Action again, Action<OperatorAnswer> refuse);

    /// <summary>Once a round of the loop.</summary>
    void Work();
}

/// <summary>A write of a client that is not in the log yet.</summary>
internal readonly record struct WaitingWrite(ReplyTarget Target, SessionEnvelope Envelope, byte[] Command);

/// <summary>The commands from a version on, and what a client is told that sends one.</summary>
internal sealed record UnsupportedCommands(byte FromVersion, string Message, string Cure);
