using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Logger.Recording;

/// <summary>Lines about the files beside a record. Event ids 400 to 409.</summary>
internal static partial class RecordingLog
{
    [LoggerMessage(400, LogLevel.Error,
        "{Name}: the text file cannot be written after record {Next}: {Why}. The binary log continues; make room, and "
            + "the text file catches up automatically")]
    public static partial void TextFails(this ILogger logger, string name, LogIndex next, string why);

    [LoggerMessage(401, LogLevel.Information, "{Name}: the text file is being written again")]
    public static partial void TextGoesOn(this ILogger logger, string name);

    [LoggerMessage(402, LogLevel.Warning, "{Name}: the throughput cannot be written: {Why}")]
    public static partial void ThroughputFails(this ILogger logger, string name, string why);
}
