using Chorus.Common.Log;
using Chorus.Common.Overview;

namespace Chorus.Common.Hosting;

/// <summary>
/// Tells the tools that a Logger has kept its whole log. A log that <c>-keep</c> or a bucket has cut looks just like
/// one that has lost its snapshot or its first files, and only the second is a failure.
/// </summary>
internal static class WholeLogMark
{
    private const string Name = "keeps-whole-log";

    /// <summary>The log is whole, and the Logger has no reason to cut it.</summary>
    public static void Set(IStorage directory)
    {
        if (!directory.Exists(Name))
            directory.CreateAnew(Name).Dispose();
    }

    /// <summary>The Logger may cut its log from now on.</summary>
    public static void Clear(IStorage directory) => directory.DeleteIfExists(Name);

    /// <summary>Whether a Logger's operator may have chosen to have its log cut.</summary>
    public static bool AllowsCut(IStorage directory) =>
        !directory.Exists(Name) && !directory.Exists(LoggerStatus.DeletionMark);
}
