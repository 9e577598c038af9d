using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>
/// The two files that describe a Logger's archive. Each is a CRC-32C of the rest (u32, little-endian), then a message.
/// </summary>
internal static class ArchiveFile
{
    /// <summary>
    /// A <see cref="TopicList"/> among the message files, so that topics are served while no replica runs, and after
    /// they were deleted.
    /// </summary>
    public const string Catalog = "catalog";

    /// <summary>
    /// An <see cref="ArchiveIndex"/>. It is outside the folder of message files, so that the loss of that is noticed.
    /// </summary>
    public const string Index = "archive";

    /// <summary>The <see cref="ArchiveIndex.Version"/> that is written and read.</summary>
    public const uint IndexVersion = 1;

    /// <summary>Replaces a file, durably.</summary>
    /// <returns>Its length.</returns>
    public static int Save(IStorage storage, string name, IMessage content)
    {
        byte[] bytes = SmallFiles.WithChecksum(content.ToByteArray());
        string temporary = $"{name}.tmp";
        using (IStorageFile file = storage.CreateAnew(temporary))
        {
            file.Write(0, bytes);
            Sync(file.SyncDraft);
        }
        storage.Rename(temporary, name);
        Sync(storage.SyncDirectory);
        return bytes.Length;
    }

    /// <summary>Reads the catalog; an empty one if there is none, and null if it is damaged.</summary>
    public static TopicList? LoadCatalog(IStorage folder) =>
        folder.Exists(Catalog) ? Load(folder, Catalog, TopicList.Parser) : new TopicList();

    /// <summary>Reads the index; an empty one if there is none, and null if it is damaged.</summary>
    public static ArchiveIndex? LoadIndex(IStorage directory) => !directory.Exists(Index) ? new ArchiveIndex()
        : Load(directory, Index, ArchiveIndex.Parser) is { Version: IndexVersion } index ? index : null;

    private static void Sync(Action sync)
    {
        try
        {
            sync();
        }
        catch (IOException error) when (error is not DiskFullException)
        {
            throw new FailedSyncException(error);
        }
    }

    private static T? Load<T>(IStorage storage, string name, MessageParser<T> parser)
        where T : class, IMessage<T> =>
        SmallFiles.TryCheck(storage.ReadAll(name), out var content) ? parser.ParseOrNull(content) : null;
}

/// <summary>The sync of an <see cref="ArchiveFile"/> has failed.</summary>
internal sealed class FailedSyncException(IOException cause) : IOException(cause.Message, cause);
