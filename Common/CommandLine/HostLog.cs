using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Lines of the process's frame. Event ids 150 to 199.</summary>
internal static partial class HostLog
{
    [LoggerMessage(150, LogLevel.Critical, "unexpected failure")]
    public static partial void UnexpectedFailure(this ILogger logger, Exception error);

    [LoggerMessage(151, LogLevel.Information, "Chorus {Version}, ZeroMQ driver: {Zmq}")]
    public static partial void Starting(this ILogger logger, string version, string zmq);

    [LoggerMessage(152, LogLevel.Information, "settings: {Settings}")]
    public static partial void GivenSettings(this ILogger logger, string settings);

    [LoggerMessage(153, LogLevel.Information, "defaults: {Settings}")]
    public static partial void DefaultSettings(this ILogger logger, string settings);

    [LoggerMessage(154, LogLevel.Warning, "{Sentence}")]
    public static partial void MisspeltVariable(this ILogger logger, string sentence);

    [LoggerMessage(155, LogLevel.Information, "stopping at {Cause}")]
    public static partial void Stopping(this ILogger logger, string cause);

    [LoggerMessage(156, LogLevel.Warning, "exiting at once, because {Signal} came during the stop")]
    public static partial void Forced(this ILogger logger, string signal);

    [LoggerMessage(157, LogLevel.Error,
        "exiting, because the stop has taken {Seconds} s. Nothing that was acknowledged is lost. Check whether the "
            + "disk hangs")]
    public static partial void StopTimedOut(this ILogger logger, int seconds);

    [LoggerMessage(158, LogLevel.Information, "ignoring {Signal}: SIGHUP reloads, and SIGTERM stops")]
    public static partial void SignalIgnored(this ILogger logger, string signal);

    [LoggerMessage(159, LogLevel.Information,
        "SIGHUP: reopening the log file, and reloading certificates, keys and tokens")]
    public static partial void Reloading(this ILogger logger);

    [LoggerMessage(160, LogLevel.Warning, "cannot reload the CURVE keys, so the previous ones stay in use: {Cause}")]
    public static partial void KeysNotReloaded(this ILogger logger, string cause);

    [LoggerMessage(161, LogLevel.Warning,
        "{File} has changed, but the ports still listen with the previous key. Restart this server to use the new one")]
    public static partial void ServerKeyChanged(this ILogger logger, string file);

    [LoggerMessage(180, LogLevel.Information, "-logfolder: writing the applied commands to {File}")]
    public static partial void LogsCommands(this ILogger logger, string file);

    [LoggerMessage(181, LogLevel.Warning,
        "-logfolder: {File} lacks the commands from index {First} to {Last}, because this replica goes on from a state "
            + "that already contains them. For a complete log, use the file of another replica, or a Logger")]
    public static partial void CommandsNotLogged(this ILogger logger, string file, ulong first, ulong last);
}
