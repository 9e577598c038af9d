using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Where responses go if their receiver has replaced a member, at another address, and this node's configuration is
/// from before that. The newer configuration arrives only after such a candidate or leader has got its responses.
/// </summary>
/// <remarks>
/// All other messages still go to the configured member, so a process that merely uses its name cannot divert them.
/// </remarks>
internal sealed class ReturnAddresses
{
    private (NodeId Id, string? Address) _requester;
    private (NodeId Id, Term Term, string? Address) _leader;

    /// <summary>The addresses whose connections must outlast a change of the configuration.</summary>
    public string[] InUse => _leader.Address is { } address ? [address] : [];

    /// <summary>The core has received a message, and its response is about to be sent.</summary>
    public void Begin(PeerEnvelope sender, Message message, RaftNode node)
    {
        bool isFromLeader = message is AppendRequest or HeartbeatRequest or SnapshotRequired;
        if (!isFromLeader && message is not (PreVoteRequest or VoteRequest))
            return;
        _requester = (sender.From, MayBeSuccessor(sender, node.Configuration) ? sender.PeerAddress : null);
        // Acknowledgements follow later, when the disk has the entries.
        if (isFromLeader && message.Term == node.Term && message.From == node.Leader)
            _leader = (sender.From, message.Term, _requester.Address);
    }

    /// <summary>That response has been sent or is held back, if there is one.</summary>
    public void End() => _requester = default;

    /// <summary>The address for a message; null if it is the usual one.</summary>
    public string? Of(Message message)
    {
        if (_requester.Address is not null && message.To == _requester.Id && IsResponse(message))
            return _requester.Address;
        return message.Term == _leader.Term ? OfLeader(message.To) : null;
    }

    /// <summary>The address of the leader that was followed last; null if it is the usual one.</summary>
    public string? OfLeader(NodeId id) => _leader.Address is not null && id == _leader.Id ? _leader.Address : null;

    private static bool IsResponse(Message message) =>
        message is PreVoteResponse or VoteResponse or AppendAccepted or AppendRejected or HeartbeatResponse;

    // Until a founder's incarnation is recorded, only its address keeps a second process from getting its votes.
    private static bool MayBeSuccessor(PeerEnvelope sender, Configuration configuration) =>
        configuration.Find(sender.From) is { } member && member is not { Kind: MemberKind.Voter, Incarnation: 0 }
        && member.Incarnation != sender.FromIncarnation && member.PeerAddress != sender.PeerAddress;
}
