using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Messaging;

/// <summary>What the owner of a key may say at a port that it has opened.</summary>
internal static class KeyPermits
{
    /// <summary>Whether a message between replicas comes from the node whose key it is.</summary>
    internal static bool SpeaksFor(this TrustedKey key, ReadOnlySpan<byte> header) =>
        Ascii.Equals(PeerCodec.SenderOf(header), key.Name);

    /// <summary>Who may only read, by name; null: the owner may write, too.</summary>
    internal static string? ReadOnlyName(this TrustedKey key) =>
        key.Role is KeyRole.Reader or KeyRole.Observer ? key.Name : null;

    /// <summary>Why the owner may not join as it asks to.</summary>
    /// <returns>The answer; null: it may, or asks nothing that is understood here.</returns>
    internal static byte[]? RefuseJoin(this TrustedKey key, ReadOnlySpan<byte> frame)
    {
        if (JoinRequestOf(frame)?.Member is not { } member || member.Kind == Member.Types.Kind.Observer)
            return null;
        if (key.Role == KeyRole.Member && key.Name == member.Id)
            return null;
        string role = key.Role.ToString().ToLowerInvariant();
        return new JoinReply
        {
            Code = Code.BadRequest,
            Message = key.Role == KeyRole.Member
                ? $"the CURVE key belongs to {key.Name}, but {member.Id} is trying to join with it"
                : $"{member.Id} is joining as a voter, but its CURVE key belongs to {key.Name}, which is trusted as "
                    + $"{role} only",
            Cure = $"Give {member.Id} its own CURVE key, and trust it here: Client keys trust FILE -role member",
        }.ToByteArray();
    }

    private static JoinRequest? JoinRequestOf(ReadOnlySpan<byte> frame)
    {
        try
        {
            return JoinRequest.Parser.ParseFrom(frame);
        }
        catch (InvalidProtocolBufferException)
        {
            return null;
        }
    }
}
