using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Feed;

/// <summary>Every line that a recorder writes. Event ids 320 to 339 and 800 to 819. Never payloads.</summary>
internal static partial class RecorderLog
{
    [LoggerMessage(320, LogLevel.Information, "{Name} records cluster {Cluster} after index {Last}")]
    public static partial void Records(this ILogger logger, NodeId name, Guid cluster, LogIndex last);

    [LoggerMessage(321, LogLevel.Warning, "{Name} recovered its log: {Note}")]
    public static partial void Recovered(this ILogger logger, NodeId name, string note);

    [LoggerMessage(322, LogLevel.Warning,
        "{Name} ends at index {Last}, but {Commit} was already durable: its disk has lost writes that it had "
            + "confirmed. The rest is fetched again; check the disk")]
    public static partial void LostRecords(this ILogger logger, NodeId name, LogIndex last, LogIndex commit);

    [LoggerMessage(323, LogLevel.Error,
        "{Name}: the disk is full; the next log file needs {Bytes} bytes. Recording stops when the current file is "
            + "full. Make room; it resumes automatically")]
    public static partial void RecordDiskFull(this ILogger logger, NodeId name, long bytes);

    [LoggerMessage(324, LogLevel.Information, "{Name}: the disk has free space again")]
    public static partial void RecordDiskHasRoom(this ILogger logger, NodeId name);

    [LoggerMessage(325, LogLevel.Error, "{Name} stops recording after index {Last}: {Why}. {Cure}")]
    public static partial void RecordEnds(this ILogger logger, NodeId name, LogIndex last, string why, string cure);

    [LoggerMessage(326, LogLevel.Critical, "{Name} stops: {Why}. {Cure}")]
    public static partial void RecorderStops(this ILogger logger, NodeId name, string why, string cure);

    [LoggerMessage(800, LogLevel.Information,
        "{Name} fetches a snapshot from {Source}, because no source keeps index {Missing} any more")]
    public static partial void FetchesBase(this ILogger logger, NodeId name, LogIndex missing, string source);

    [LoggerMessage(801, LogLevel.Warning, "{Name} cannot start recording yet: {Why}. Retrying")]
    public static partial void BaseFetchFailed(this ILogger logger, NodeId name, string why);

    [LoggerMessage(802, LogLevel.Information,
        "The log of {Name} begins at index {First}; a snapshot holds the state before it")]
    public static partial void RecordBegins(this ILogger logger, NodeId name, LogIndex first);

    [LoggerMessage(803, LogLevel.Error, "{Name} has recorded nothing after index {Last}: {Why}. {Cure}")]
    public static partial void RecordStalls(this ILogger logger, NodeId name, LogIndex last, string why, string cure);

    [LoggerMessage(804, LogLevel.Warning, "{Name}: {Notice}")]
    public static partial void UpstreamUnknown(this ILogger logger, NodeId name, string notice);
}
