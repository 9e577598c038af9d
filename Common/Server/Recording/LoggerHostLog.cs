using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Lines of a logger's process. Event ids 120 to 129, 820 to 829 and 4240 to 4249.</summary>
internal static partial class LoggerHostLog
{
    [LoggerMessage(120, LogLevel.Information, "{Name}: feed at {Feed}, transfers at {Transfer}, log in {Folder}")]
    public static partial void ClusterListening(
        this ILogger logger, string name, string feed, string transfer, string folder);

    [LoggerMessage(121, LogLevel.Error, "stopped recording {Name}; any other clusters continue: {Why}")]
    public static partial void ClusterFailed(this ILogger logger, string name, string why);

    [LoggerMessage(122, LogLevel.Information, "{Name} joined cluster {Cluster} through {Target}")]
    public static partial void ClusterJoined(this ILogger logger, string name, Guid cluster, string target);

    [LoggerMessage(123, LogLevel.Information, "{Name} stopped at index {Index}")]
    public static partial void ClusterEnded(this ILogger logger, string name, ulong index);

    [LoggerMessage(124, LogLevel.Warning,
        "{Name} stopped at index {Index}; the disk did not finish writing within {Seconds} s")]
    public static partial void ClusterNotDrained(this ILogger logger, string name, ulong index, long seconds);

    [LoggerMessage(820, LogLevel.Warning,
        "{Name} begins a new log at index {First}. The previous log, which ends at a gap, is kept in {Folder}")]
    public static partial void RecordArchived(this ILogger logger, string name, ulong first, string folder);

    [LoggerMessage(4240, LogLevel.Information, "group {Group} of the store is recorded as {Name}")]
    public static partial void GroupFound(this ILogger logger, string group, string name);

    [LoggerMessage(4241, LogLevel.Information, "{Name} is closed: its group {Why}. Its log stays in {Folder}")]
    public static partial void GroupEnded(this ILogger logger, string name, string why, string folder);

    [LoggerMessage(4242, LogLevel.Warning, "a group of the store may not be recorded: {Why}")]
    public static partial void GroupsUnknown(this ILogger logger, string why);
}
