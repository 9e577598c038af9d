using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Log;

/// <summary>
/// The file <c>ancestors</c> of a replica, a Logger or a backup: crc32c u32, then the <see cref="ClusterAncestors"/>.
/// Only a restored cluster has it.
/// </summary>
internal static class AncestorsFile
{
    public const string Name = "ancestors";

    private const string TempName = "ancestors.tmp";

    /// <summary>Reads the file. Without it, or if it is damaged, no ancestor is known.</summary>
    public static ByteString Load(IStorage storage) =>
        storage.Exists(Name) && SmallFiles.TryCheck(storage.ReadAll(Name), out ReadOnlySpan<byte> content)
            ? ByteString.CopyFrom(content)
            : ByteString.Empty;

    /// <summary>Writes the file durably, unless it has as many ancestors already.</summary>
    public static void Store(IStorage storage, ByteString ancestors)
    {
        if (!ancestors.IsEmpty && ancestors.Length > Load(storage).Length)
            storage.Replace(Name, TempName, SmallFiles.WithChecksum(ancestors.Span));
    }

    /// <summary>The same for a server, which must start on a full disk too.</summary>
    public static void StoreIfRoom(IStorage storage, ByteString ancestors)
    {
        try
        {
            Store(storage, ancestors);
        }
        catch (DiskFullException)
        {
            // The response to the join of its next start names them again.
        }
    }
}
