using Google.Protobuf;

namespace Chorus.Common.Protocol;

/// <summary>
/// The ids of the clusters from which one was restored, oldest first, as messages and files have them. By these a
/// client tells the successor of its cluster from a stranger at the same address.
/// </summary>
internal static class ClusterAncestors
{
    private const int IdBytes = 16;

    /// <summary>The ancestors of a cluster that is restored from a parent.</summary>
    public static ByteString OfChild(Guid parent, ByteString parentAncestors) =>
        ByteString.CopyFrom([.. parentAncestors.Span, .. parent.ToByteArray()]);

    /// <summary>The ids. Bytes that make no whole id are ignored.</summary>
    public static Guid[] Parse(ByteString ancestors) =>
        [.. ancestors.Chunk(IdBytes).Where(id => id.Length == IdBytes).Select(id => new Guid(id))];
}
