namespace Chorus.Raft;

/// <summary>One member as the configuration names it.</summary>
/// <param name="Id">Name, unique in the cluster.</param>
/// <param name="Incarnation">
/// Random number made with the member's data directory: a wiped directory has another one. 0 means not yet
/// known (a fixed start with <c>-peer</c>); the leader pins it at first contact.
/// </param>
/// <param name="Kind">How the member takes part.</param>
/// <param name="PeerAddress"><c>host:port</c> of its peer socket.</param>
/// <param name="ClientAddress"><c>host:port</c> of its client socket.</param>
/// <param name="Priority">
/// Election priority, 0 to 100: of two equally up-to-date voters the higher one campaigns first.
/// </param>
/// <param name="TransferAddress">
/// <c>host:port</c> of its transfer socket; empty: the host of <paramref name="PeerAddress"/>, its port + 2000.
/// </param>
/// <param name="FeedAddress">
/// <c>host:port</c> of its feed; empty: the host of <paramref name="PeerAddress"/>, its port + 4000.
/// </param>
/// <param name="IsHeld">Whether a learner stays one although it has caught up, until it is promoted by name.</param>
internal sealed record Member(
    NodeId Id,
    ulong Incarnation,
    MemberKind Kind,
    string PeerAddress,
    string ClientAddress,
    byte Priority = Member.PriorityDefault,
    string TransferAddress = "",
    string FeedAddress = "",
    bool IsHeld = false)
{
    /// <summary>Priority of a member that asked for none.</summary>
    public const byte PriorityDefault = 50;

    /// <summary>
    /// Marks a non-voter, and is above what a node can ask for. Older versions would drop a flag of its own.
    /// </summary>
    internal const byte PriorityOfNonVoter = byte.MaxValue;

    /// <summary>Whether it stays a learner even when it is replaced.</summary>
    internal bool IsNonVoter => IsHeld && Priority == PriorityOfNonVoter;
}

/// <summary>How a member takes part.</summary>
internal enum MemberKind : byte
{
    /// <summary>Receives the log, counts for every quorum, may campaign.</summary>
    Voter = 1,

    /// <summary>
    /// Receives the log, counts for nothing, becomes a voter by itself when it has caught up.
    /// </summary>
    Learner = 2,

    /// <summary>
    /// Follows what is committed, by the feed; never votes, campaigns, leads or becomes anything else. The core sends
    /// it nothing and counts nothing that it says.
    /// </summary>
    Observer = 3,
}
