using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Common.Replica;

/// <summary>A member from which a replica can fetch.</summary>
internal sealed record CatchUpSource(NodeId Id, bool IsObserver, string TransferAddress);

/// <summary>
/// Asks the leader where the members serve state transfer. A node that was away may know none of them, and messages
/// between replicas do not carry that address.
/// </summary>
internal sealed class SourceInquiry(Forwarding forwarding)
{
    /// <summary>The members by the leader's last response; null if there is none.</summary>
    public IReadOnlyList<CatchUpSource>? Members { get; private set; }

    /// <summary>Sends the question; there must be a leader.</summary>
    public void Ask() => forwarding.ToLeader(
        PeerMessageType.ForwardedRequest, new Request { Status = new StatusRequest() }.ToByteArray(), Take);

    /// <summary>The node has caught up, so its own configuration is current.</summary>
    public void Forget() => Members = null;

    private void Take(ReadOnlySpan<byte> answer)
    {
        if (Response.Parser.ParseOrNull(answer) is not { Code: Code.Ok } response
            || Status.Parser.ParseOrNull(response.Payload.Span) is not { Members.Count: > 0 } status)
            return;
        Members =
        [
            .. from member in status.Members.Select(listed => listed.Member)
               where member is not null && NodeId.IsValid(member.Id)
               let isObserver = member.Kind == Protocol.Member.Types.Kind.Observer
               select new CatchUpSource(new NodeId(member.Id), isObserver, MemberAddresses.TransferOf(member)),
        ];
    }
}
