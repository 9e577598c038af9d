using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>
/// Sees to it that the configuration names members where they are. Where one was started at other addresses, it, and
/// whoever hears from it, asks the leader as a node does that joins: the answer changes addresses, and nobody's vote.
/// Leaders of every version understand it.
/// </summary>
/// <remarks>
/// The others ask, too, because a leader and a member that have both moved may have no way to each other.
/// </remarks>
internal sealed class AddressUpdater(
    ReplicaOptions options, RaftNode node, MembershipChangeHandler membership, Forwarding forwarding, PeerLink link,
    ILogger logger)
{
    private const long LookMicros = 1_000_000;

    private long _lookMicros;
    private int _place;
    private string _refused = "";

    /// <summary>Looks once a second, and asks; called at every tick.</summary>
    public void Work(long nowMicros)
    {
        // Of a leader that was only just found it is not known how far it has committed.
        if (node.Leader.IsNone)
            _lookMicros = nowMicros + LookMicros;
        if (nowMicros < _lookMicros)
            return;
        _lookMicros = nowMicros + LookMicros;
        // Who lacks entries reads an old configuration: by that, members would be moved back to where they were.
        if (node.LastIndex < node.LeaderCommit || FindMoved() is not { } moved)
            return;
        if (node.Role == Role.Leader)
            membership.Move(moved, answer => Say(moved, answer.Code, answer.Message, answer.Cure));
        else
            forwarding.ToLeader(
                PeerMessageType.ForwardedJoin, RequestFor(moved).ToByteArray(), answer => Hear(moved, answer));
    }

    // The leader itself pins who is new, and completes the addresses that a fixed start left open.
    private Member? FindMoved()
    {
        IReadOnlyList<Member> members = node.Configuration.Members;
        for (int i = 0; i < members.Count; i++)
        {
            // One after the other: whose move is refused keeps no other waiting.
            _place = (_place + 1) % members.Count;
            Member known = members[_place];
            if (known is { Kind: not MemberKind.Observer, Incarnation: not 0, ClientAddress.Length: > 0 }
                && (known.Id != options.Id || known.Incarnation == options.Incarnation)
                && link.Locate(known) is var moved && moved != known)
                return moved;
        }
        return null;
    }

    private JoinRequest RequestFor(Member wanted) => new()
    {
        ProtocolVersion = JoinRequestHandler.ProtocolVersion,
        Member = MemberMessage.Of(wanted.Priority == Member.PriorityOfNonVoter ? wanted with { Priority = 0 } : wanted),
        ClusterId = ByteString.CopyFrom(options.ClusterId.ToByteArray()),
        StateBase = options.StateBase,
        Moved = true,
    };

    private void Hear(Member moved, ReadOnlySpan<byte> answer)
    {
        // Without a reply it is asked again.
        if (!answer.IsEmpty && JoinReply.Parser.ParseOrNull(answer) is { } reply)
            Say(moved, reply.Code, reply.Message, reply.Cure);
    }

    private void Say(Member moved, Code code, string message, string cure)
    {
        if (code == Code.Ok)
            logger.MemberMoved(options.Id, moved.Id, moved.PeerAddress, moved.ClientAddress);
        else if (code == Code.BadRequest && _refused != message)
            logger.MoveRefused(options.Id, moved.Id, _refused = message, cure);
    }
}
