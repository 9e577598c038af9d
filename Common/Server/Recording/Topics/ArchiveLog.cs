using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>What a Logger logs about its archive of messages. Event ids 4410 to 4439.</summary>
internal static partial class ArchiveLog
{
    [LoggerMessage(4410, LogLevel.Information,
        "{Name} archives partition {Partition} of topic {Topic} from offset {First}; earlier messages are trimmed")]
    public static partial void ArchiveBegins(
        this ILogger logger, string name, int partition, string topic, ulong first);

    [LoggerMessage(4411, LogLevel.Warning,
        "{Name} has missed the messages {First} to {Last} of partition {Partition} of topic {Topic}: no source has "
            + "them any more, and readers get a gap. To prevent that, let the topic keep more, or run a second Logger")]
    public static partial void ArchiveGap(
        this ILogger logger, string name, ulong first, ulong last, int partition, string topic);

    [LoggerMessage(4412, LogLevel.Error,
        "{Name} cannot serve {Path} from offset {First}: it is damaged, and no source has sent it. Copy it from a "
            + "backup; or delete it and restart, and readers get a gap")]
    public static partial void ArchiveDamaged(this ILogger logger, string name, string path, ulong first);

    [LoggerMessage(4413, LogLevel.Warning, "{Name} has repaired the damaged file {Path}")]
    public static partial void ArchiveRepaired(this ILogger logger, string name, string path);

    [LoggerMessage(4414, LogLevel.Error, "{Name} {Trouble}")]
    public static partial void ArchiveStops(this ILogger logger, string name, string trouble);

    [LoggerMessage(4415, LogLevel.Information, "{Name} archives messages again")]
    public static partial void ArchiveResumes(this ILogger logger, string name);

    [LoggerMessage(4416, LogLevel.Warning,
        "{Name} cannot read {Path}. The replicas send the names of their topics again; deleted topics are not served")]
    public static partial void CatalogDamaged(this ILogger logger, string name, string path);
}
