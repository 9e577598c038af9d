namespace Chorus.Common.Protocol;

/// <summary>A member of a configuration, as clients and joining nodes are told of it.</summary>
internal static class MemberMessage
{
    /// <summary>The message that describes a member.</summary>
    public static Member Of(Raft.Member member) => new()
    {
        Id = member.Id.Value,
        Incarnation = member.Incarnation,
        Kind = (Member.Types.Kind)member.Kind,
        PeerAddress = member.PeerAddress,
        ClientAddress = member.ClientAddress,
        Priority = member.Priority,
        TransferAddress = member.TransferAddress,
        FeedAddress = member.FeedAddress,
        Held = member.IsHeld,
    };
}
