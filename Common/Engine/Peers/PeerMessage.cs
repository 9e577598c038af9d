using Chorus.Raft;

namespace Chorus.Common.Protocol;

/// <summary>A decoded message between replicas: of the core, or a join passed on.</summary>
/// <param name="Envelope">Who speaks to whom.</param>
/// <param name="Type">Which kind it is.</param>
/// <param name="Message">The core's message; null for a join passed on.</param>
/// <param name="Correlation">For a join passed on: ties the reply to the request.</param>
internal readonly record struct PeerMessage(
    PeerEnvelope Envelope, PeerMessageType Type, Message? Message, ulong Correlation);

/// <summary>What stands around every message between replicas.</summary>
/// <param name="ClusterId">Cluster of the sender; a message of another one is dropped.</param>
/// <param name="From">Sender.</param>
/// <param name="FromIncarnation">Incarnation of the sender's data directory.</param>
/// <param name="To">Receiver.</param>
/// <param name="PeerAddress">Where the sender's peer socket can be reached, <c>host:port</c>.</param>
/// <param name="ClientAddress">Where the sender's client socket can be reached, <c>host:port</c>.</param>
internal sealed record PeerEnvelope(
    Guid ClusterId, NodeId From, ulong FromIncarnation, NodeId To, string PeerAddress, string ClientAddress);

/// <summary>Kinds of messages between replicas, as numbered on the wire.</summary>
internal enum PeerMessageType : byte
{
    /// <summary><see cref="Chorus.Raft.PreVoteRequest"/>.</summary>
    PreVoteRequest = 1,

    /// <summary><see cref="Chorus.Raft.PreVoteResponse"/>.</summary>
    PreVoteResponse = 2,

    /// <summary><see cref="Chorus.Raft.VoteRequest"/>.</summary>
    VoteRequest = 3,

    /// <summary><see cref="Chorus.Raft.VoteResponse"/>.</summary>
    VoteResponse = 4,

    /// <summary><see cref="Chorus.Raft.AppendRequest"/>; its records are the second frame.</summary>
    AppendRequest = 5,

    /// <summary><see cref="Chorus.Raft.AppendAccepted"/>.</summary>
    AppendAccepted = 6,

    /// <summary><see cref="Chorus.Raft.AppendRejected"/>.</summary>
    AppendRejected = 7,

    /// <summary><see cref="Chorus.Raft.HeartbeatRequest"/>.</summary>
    HeartbeatRequest = 8,

    /// <summary><see cref="Chorus.Raft.HeartbeatResponse"/>.</summary>
    HeartbeatResponse = 9,

    /// <summary>A join request that a member passes on to the leader; the request is the second frame.</summary>
    ForwardedJoin = 10,

    /// <summary>The leader's answer to <see cref="ForwardedJoin"/>; the reply is the second frame.</summary>
    ForwardedJoinReply = 11,

    /// <summary><see cref="Chorus.Raft.TimeoutNow"/>.</summary>
    TimeoutNow = 12,

    /// <summary>
    /// A request about the members or the leader that a member passes on to the leader; a <c>Request</c> is the second
    /// frame.
    /// </summary>
    ForwardedRequest = 13,

    /// <summary>The leader's answer to <see cref="ForwardedRequest"/>; a <c>Response</c> is the second frame.</summary>
    ForwardedResponse = 14,

    /// <summary><see cref="Chorus.Raft.ReadIndexRequest"/>.</summary>
    ReadIndexRequest = 20,

    /// <summary><see cref="Chorus.Raft.ReadIndexResponse"/>.</summary>
    ReadIndexResponse = 21,

    /// <summary><see cref="Chorus.Raft.SnapshotRequired"/>.</summary>
    SnapshotRequired = 24,

    /// <summary>
    /// To a process that does not speak for its member any more: the correlation is its number, the second frame the
    /// address of the one that does. Sent only to who has sent a <see cref="ProcessMark"/>.
    /// </summary>
    ProcessRefused = 30,

    /// <summary>
    /// From a node without a cluster, whose cluster id is empty, to founders and members: a join request is the second
    /// frame. A member answers with <see cref="ForwardedJoinReply"/>.
    /// </summary>
    FounderRequest = 31,
}
