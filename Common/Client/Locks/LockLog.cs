using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>Lines of locks. Event ids 4600 to 4609.</summary>
internal static partial class LockLog
{
    [LoggerMessage(4600, LogLevel.Information, "Waiting for the lock {Name}")]
    public static partial void LockAwaited(this ILogger logger, string name);

    [LoggerMessage(4601, LogLevel.Warning, "Cannot reach the lock {Name}; still trying. {Why}")]
    public static partial void LockUnavailable(this ILogger logger, string name, string why);

    [LoggerMessage(4602, LogLevel.Warning, "Lost the lock {Name}: {Why}")]
    public static partial void LockLost(this ILogger logger, string name, string why);

    [LoggerMessage(4603, LogLevel.Warning, "The leader of {Name} cannot reach the cluster, and campaigns again. {Why}")]
    public static partial void LeaderInterrupted(this ILogger logger, string name, string why);
}
