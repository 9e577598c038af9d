using Microsoft.Extensions.Logging;

namespace Chorus.Bucket;

/// <summary>What a Logger logs about its bucket. Event ids 4440 to 4459.</summary>
internal static partial class BucketLog
{
    /// <summary>The words by which the launch tool knows <see cref="UploadUnfinished"/>.</summary>
    public const string Unfinished = "stops with its log uploaded only up to index";

    [LoggerMessage(4440, LogLevel.Information, "{Name} uploads to {Location}")]
    public static partial void UploadBegins(this ILogger logger, string name, string location);

    [LoggerMessage(4441, LogLevel.Warning, "{Name} cannot upload {What}: {Why} It keeps its files, and tries again")]
    public static partial void UploadFails(this ILogger logger, string name, string what, string why);

    [LoggerMessage(4442, LogLevel.Information, "{Name} uploads {What} again")]
    public static partial void UploadResumes(this ILogger logger, string name, string what);

    [LoggerMessage(4443, LogLevel.Information, "{Name} has a base of index {Index} in its bucket")]
    public static partial void HasBase(this ILogger logger, string name, ulong index);

    [LoggerMessage(4444, LogLevel.Warning, "{Name} cannot read old messages from its bucket: {Why}")]
    public static partial void DownloadFails(this ILogger logger, string name, string why);

    [LoggerMessage(4445, LogLevel.Warning,
        "{Name} " + Unfinished + " {Index}, counting only what can be restored; the next start uploads the rest")]
    public static partial void UploadUnfinished(this ILogger logger, string name, ulong index);

    [LoggerMessage(4446, LogLevel.Warning, "{Why} Recording begins without the bucket")]
    public static partial void StartsWithoutBucket(this ILogger logger, string why);

    [LoggerMessage(4447, LogLevel.Warning,
        "{Name} finds that its bucket has lost objects, and uploads them again. Check the bucket's lifecycle rules")]
    public static partial void BucketHasLost(this ILogger logger, string name);

    [LoggerMessage(4448, LogLevel.Warning,
        "{Name} begins the folder of a new, empty cluster in {Location}, which already holds {Other}. If that one "
            + "should go on, stop this cluster and restore it with Client cluster boot -from")]
    public static partial void BeginsBesideOther(this ILogger logger, string name, string location, string other);

    [LoggerMessage(4449, LogLevel.Warning, "{Name} has found {Location} damaged, and has uploaded it again")]
    public static partial void DamageRepaired(this ILogger logger, string name, string location);

    [LoggerMessage(4450, LogLevel.Warning,
        "{Name} has found {Location} damaged, and could not replace it. If the newest state needs it, a new base "
            + "follows. Logger verify -deep shows which times can still be restored")]
    public static partial void DamageRemains(this ILogger logger, string name, string location);
}
