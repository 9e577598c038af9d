using System.Security.Cryptography;

namespace Chorus.Common.Protocol;

/// <summary>
/// Draws the ids of clusters. An id ends in the command version that the cluster may use without an operator's switch:
/// every member has the id, and older programs take it for random.
/// </summary>
internal static class ClusterIds
{
    private const int IdBytes = 16;

    // Ids of earlier releases are random throughout, so one in 2^32 has this by chance.
    private static ReadOnlySpan<byte> Mark => [0xc4, 0x0a, 0x05, 0xec];

    // In place of that, if the first leader switches the version on.
    private static ReadOnlySpan<byte> EagerMark => [0xc4, 0x0a, 0x06, 0xec];

    /// <summary>A new id.</summary>
    /// <param name="foundingVersion">See <see cref="FoundingVersionOf"/>.</param>
    public static Guid Draw(byte foundingVersion = CommandVersions.Newest) =>
        WithVersion(new Guid(RandomNumberGenerator.GetBytes(IdBytes)), foundingVersion);

    /// <summary>The same id for a cluster that does not wait for the first use of its founding version.</summary>
    public static Guid AsEager(Guid drawn)
    {
        byte[] id = drawn.ToByteArray();
        EagerMark.CopyTo(id.AsSpan(IdBytes - 1 - EagerMark.Length));
        return new Guid(id);
    }

    /// <summary>Whether an id is from <see cref="AsEager"/>.</summary>
    public static bool IsEager(Guid clusterId) => clusterId.ToByteArray().AsSpan(..^1).EndsWith(EagerMark);

    /// <summary>Replaces the end of a random id.</summary>
    public static Guid WithVersion(Guid random, byte foundingVersion)
    {
        byte[] id = random.ToByteArray();
        Mark.CopyTo(id.AsSpan(IdBytes - 1 - Mark.Length));
        id[^1] = foundingVersion;
        return new Guid(id);
    }

    /// <summary>The highest command version that a cluster switches on by itself, at its first use.</summary>
    public static byte FoundingVersionOf(Guid clusterId)
    {
        byte[] id = clusterId.ToByteArray();
        return id.AsSpan(..^1).EndsWith(Mark) || IsEager(clusterId) ? id[^1] : CommandVersions.AlwaysEnabled;
    }
}
