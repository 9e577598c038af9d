using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>
/// The archive in a Logger's folder, as a tool sees it. Nothing is locked or written, so the Logger may be running.
/// Only the files that the index does not describe yet are read.
/// </summary>
internal sealed class FolderArchive
{
    private readonly ArchiveLoader _loader;
    private readonly Dictionary<ulong, TopicInfo> _topics = [];

    /// <summary>Reads the index, and compares it with the files.</summary>
    /// <param name="directory">The Logger's folder.</param>
    /// <param name="files">Its message files.</param>
    /// <param name="stop">Ends it early.</param>
    public FolderArchive(IStorage directory, IStorage files, CancellationToken stop)
    {
        Files = files;
        ArchiveIndex? index = ArchiveFile.LoadIndex(directory);
        Erased = new HashSet<ulong>(index?.Erased ?? []);
        LastId = index?.LastId ?? 0;
        SinceId = index is { Version: > 0 } ? index.SinceId : ulong.MaxValue;
        _loader = new ArchiveLoader(files, index, stop);
        // After the files, because a running Logger stores the name of a topic before its first message.
        foreach (TopicInfo topic in (index?.Topics ?? []).Concat(ArchiveFile.LoadCatalog(files)?.Topics ?? []))
            _topics[topic.Files] = topic;
        foreach (ArchivedExtent extent in Partitions.SelectMany(one => one.Extents).Where(one => one.IsUnread))
        {
            stop.ThrowIfCancellationRequested();
            extent.Content = ExtentReader.Verify(files, extent.Key, extent.Bytes);
        }
    }

    /// <summary>The message files; only to be read.</summary>
    public IStorage Files { get; }

    /// <summary>See <see cref="TopicArchive.Erased"/>.</summary>
    public IReadOnlySet<ulong> Erased { get; }

    /// <summary>See <see cref="TopicArchive.LastId"/>; 0 without an index.</summary>
    public ulong LastId { get; }

    /// <summary>See <see cref="TopicArchive.SinceId"/>.</summary>
    public ulong SinceId { get; }

    /// <summary>The partitions of the topics that are not erased, including those of companions.</summary>
    public IEnumerable<ArchivedPartition> Partitions => _loader.Partitions.Where(one => !Erased.Contains(one.Files));

    /// <summary>Those that readers know, in the order in which their topics were created.</summary>
    public IEnumerable<ArchivedPartition> ReadablePartitions =>
        Partitions.Where(one => !Companions.IsName(NameOf(one.Files))).OrderBy(one => (one.Files, one.Number));

    /// <summary>Opens the archive of a real folder.</summary>
    public static FolderArchive Open(IStorage directory, CancellationToken stop) =>
        new(directory, new TopicFolder(directory), stop);

    /// <summary>The topic that some files belong to; null if both lists of names are lost.</summary>
    public TopicInfo? TopicOf(ulong files) => _topics.GetValueOrDefault(files);

    /// <summary>The name of that topic, or one that stands in for it.</summary>
    public string NameOf(ulong files) => TopicOf(files)?.Name ?? $"unnamed-{files:x16}";

    /// <summary>Whether the file of an extent is known to be damaged or missing.</summary>
    public bool IsDamaged(ArchivedExtent extent) => _loader.Damaged.Contains(extent);

    /// <summary>Reads the file of an extent, without verifying it; shorter than the extent if it is damaged.</summary>
    public ReadOnlyMemory<byte> Read(ArchivedExtent extent, ref byte[] buffer)
    {
        if (buffer.Length < extent.Bytes)
            buffer = new byte[extent.Bytes];
        return buffer.AsMemory(0, ExtentReader.Read(Files, extent.Key, 0, buffer.AsSpan(0, extent.Bytes)));
    }
}
