using System.Security.Cryptography;

namespace Chorus.Common.Protocol;

/// <summary>
/// Draws the ids of clusters. An id ends in the command version with which the cluster begins, because every member has
/// the id before it has any record.
/// </summary>
internal static class ClusterIds
{
    private const int IdBytes = 16;

    // Stands before that version. An id without it is from an earlier release, and one in 2^32 of those has it by
    // chance.
    private static ReadOnlySpan<byte> Mark => [0xc4, 0x0a, 0x06, 0xec];

    /// <summary>A new id.</summary>
    /// <param name="foundingVersion">See <see cref="FoundingVersionOf"/>.</param>
    public static Guid Draw(byte foundingVersion = CommandVersions.Newest) =>
        WithVersion(new Guid(RandomNumberGenerator.GetBytes(IdBytes)), foundingVersion);

    /// <summary>Replaces the end of a random id.</summary>
    public static Guid WithVersion(Guid random, byte foundingVersion)
    {
        byte[] id = random.ToByteArray();
        Mark.CopyTo(id.AsSpan(IdBytes - 1 - Mark.Length));
        id[^1] = foundingVersion;
        return new Guid(id);
    }

    /// <summary>The command version to which the leader of a cluster switches by itself.</summary>
    public static byte FoundingVersionOf(Guid clusterId)
    {
        byte[] id = clusterId.ToByteArray();
        return id.AsSpan(..^1).EndsWith(Mark)
            ? Math.Clamp(id[^1], CommandVersions.Automatic, CommandVersions.Newest)
            : CommandVersions.Automatic;
    }
}
