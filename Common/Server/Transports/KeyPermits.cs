using System.Runtime.CompilerServices;
using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Messaging;

/// <summary>What the owner of a key may say at a port that it has opened.</summary>
internal static class KeyPermits
{
    private static readonly ConditionalWeakTable<TrustedKey, Principal> Principals = [];

    /// <summary>Whether a message between replicas comes from the node whose key it is.</summary>
    internal static bool SpeaksFor(this TrustedKey key, ReadOnlySpan<byte> header) =>
        Ascii.Equals(PeerCodec.SenderOf(header), key.Name);

    /// <summary>The owner and its rights.</summary>
    internal static Principal Principal(this TrustedKey key) =>
        Principals.GetValue(key, static key => key.Grant.HeldBy(key.Name, hasToken: false));

    /// <summary>Why the owner may not join as it asks to.</summary>
    /// <returns>The response; null: it may, or asks nothing that is understood here.</returns>
    internal static JoinReply? RefuseJoin(this TrustedKey key, ReadOnlySpan<byte> frame)
    {
        if (JoinRequest.Parser.ParseOrNull(frame)?.Member is not { Kind: not Member.Types.Kind.Observer } member)
            return null;
        bool isMember = key.Principal().Has(Rights.Member);
        if (isMember && key.Name == member.Id)
            return null;
        string role = key.Role.ToString().ToLowerInvariant();
        return new JoinReply
        {
            Code = Code.BadRequest,
            Message = isMember
                ? $"the CURVE key belongs to {key.Name}, but {member.Id} is trying to join with it"
                : $"{member.Id} is joining as a voter, but its CURVE key belongs to {key.Name}, which is trusted as "
                    + $"{role} only",
            Cure = $"Give {member.Id} its own CURVE key, and trust it here: Client access trust FILE -role member",
        };
    }
}
