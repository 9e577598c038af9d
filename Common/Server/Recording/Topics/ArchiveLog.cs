using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>What a Logger logs about its archive of messages. Event ids 4410 to 4439.</summary>
internal static partial class ArchiveLog
{
    [LoggerMessage(4410, LogLevel.Information,
        "{Name} archives partition {Partition} of topic {Topic} from offset {First}; earlier messages are trimmed or "
            + "compacted")]
    public static partial void ArchiveBegins(
        this ILogger logger, string name, int partition, string topic, ulong first);

    [LoggerMessage(4411, LogLevel.Warning,
        "{Name} has missed the messages {First} to {Last} of partition {Partition} of topic {Topic}: no source has "
            + "them any more, and readers get a gap. To prevent that, let the topic keep more, or run a second Logger")]
    public static partial void ArchiveGap(
        this ILogger logger, string name, ulong first, ulong last, int partition, string topic);

    [LoggerMessage(4412, LogLevel.Error,
        "{Name} cannot repair {Files}: no source has sent the messages. Start a replica or Logger that has them, or "
            + "copy the files from a backup. To give them up, stop this Logger, and delete them and {Index}")]
    public static partial void ArchiveDamaged(this ILogger logger, string name, string files, string index);

    [LoggerMessage(4413, LogLevel.Warning, "{Name} has repaired the damaged file {Path}")]
    public static partial void ArchiveRepaired(this ILogger logger, string name, string path);

    [LoggerMessage(4414, LogLevel.Error, "{Name} {Trouble}")]
    public static partial void ArchiveStops(this ILogger logger, string name, string trouble);

    [LoggerMessage(4415, LogLevel.Information, "{Name} archives messages again")]
    public static partial void ArchiveResumes(this ILogger logger, string name);

    [LoggerMessage(4416, LogLevel.Warning,
        "{Name} cannot read {Path}, and writes it again from what its other files and the replicas say")]
    public static partial void ArchiveFileDamaged(this ILogger logger, string name, string path);

    [LoggerMessage(4417, LogLevel.Warning, "{Name} finds {Files} damaged or missing, and asks the other members")]
    public static partial void ArchiveFindsDamage(this ILogger logger, string name, string files);

    [LoggerMessage(4418, LogLevel.Warning,
        "{Name} may have missed {What}: its source does not remember the deletion. To prevent that, upgrade the "
            + "replicas, or run a second Logger")]
    public static partial void ArchiveMissesTopic(this ILogger logger, string name, string what);

    [LoggerMessage(4419, LogLevel.Information,
        "{Name} has found the messages {First} to {Last} of a gap at another member, and keeps them in {Path}")]
    public static partial void ArchiveFillsGap(this ILogger logger, string name, ulong first, ulong last, string path);

    [LoggerMessage(4496, LogLevel.Warning,
        "{Name} cannot update the index of keys, so reads by key may be slow: {Cause}. Check the folder topics/index "
            + "and its disk; the folder may be deleted")]
    public static partial void ArchiveKeyIndexFails(this ILogger logger, string name, string cause);
}
