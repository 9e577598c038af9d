namespace Chorus.Common.Protocol;

/// <summary>Deliberate breakages of the rules of topics, which the simulator must find.</summary>
internal static class TopicMutants
{
#if CHORUS_SIMULATION
#pragma warning disable CA2211, CS0649 // switches that the simulator sets between runs
    /// <summary>A transaction publishes although the condition of a key fails.</summary>
    public static bool FailedTransactionsPublish;
    /// <summary>A snapshot gets its name before the message files are flushed.</summary>
    public static bool SnapshotBeforeFlush;
    /// <summary>A fetched snapshot is installed before its messages are here.</summary>
    public static bool AdoptedWithoutMessages;
    /// <summary>A file is deleted before the command that trims it is durable here.</summary>
    public static bool FilesGoBeforeTrimIsDurable;
    /// <summary>A start trusts every file that exists, without the list of what was flushed.</summary>
    public static bool FilesTrustedAtStart;
    /// <summary>A failed sync of a message file is ignored, as if a repeated one had succeeded.</summary>
    public static bool FailedSyncIgnored;
    /// <summary>Files are verified in the page cache.</summary>
    public static bool PageCacheVerified;
    /// <summary>A member is removed without a verification of the remaining voters' files.</summary>
    public static bool RemovedWithoutVerifying;
    /// <summary>A read skips a damaged batch.</summary>
    public static bool DamageSkipped;
    /// <summary>A batch is published although the one before it is not.</summary>
    public static bool BatchesInAnyOrder;
    /// <summary>Producers are left out of snapshots and digests.</summary>
    public static bool ProducersOutsideSnapshot;
    /// <summary>A commit is taken with any generation and any previous offset.</summary>
    public static bool StaleOwnersCommit;
    /// <summary>A replica that is behind the reader says that the offset is out of range.</summary>
    public static bool LaggingMeansTrimmed;
    /// <summary>A partition without messages begins at offset 0 again.</summary>
    public static bool EmptyTopicsForgetOffsets;
    /// <summary>A fetch is served by any topic with the name.</summary>
    public static bool TopicIdsIgnored;
    /// <summary>A topic that keeps messages until they are consumed trims them by size.</summary>
    public static bool UnconsumedTrimmed;
    /// <summary>A lowered size limit removes whole extents, however large they are.</summary>
    public static bool LargeExtentsTrimmed;
    /// <summary>A Logger lists files in its index before they are flushed.</summary>
    public static bool ArchiveIndexBeforeFlush;
    /// <summary>A Logger that starts knows only the files that are there.</summary>
    public static bool ArchiveIndexIgnored;
    /// <summary>A Logger that starts does not write again what a failed sync may have dropped.</summary>
    public static bool ArchiveTrustsPageCache;
    /// <summary>A group lets a slot move that has a topic.</summary>
    public static bool SlotsWithTopicsMove;
#pragma warning restore CA2211, CS0649
#else
    public const bool FailedTransactionsPublish = false;
    public const bool SnapshotBeforeFlush = false;
    public const bool AdoptedWithoutMessages = false;
    public const bool FilesGoBeforeTrimIsDurable = false;
    public const bool FilesTrustedAtStart = false;
    public const bool FailedSyncIgnored = false;
    public const bool PageCacheVerified = false;
    public const bool RemovedWithoutVerifying = false;
    public const bool DamageSkipped = false;
    public const bool BatchesInAnyOrder = false;
    public const bool ProducersOutsideSnapshot = false;
    public const bool StaleOwnersCommit = false;
    public const bool LaggingMeansTrimmed = false;
    public const bool EmptyTopicsForgetOffsets = false;
    public const bool TopicIdsIgnored = false;
    public const bool UnconsumedTrimmed = false;
    public const bool LargeExtentsTrimmed = false;
    public const bool ArchiveIndexBeforeFlush = false;
    public const bool ArchiveIndexIgnored = false;
    public const bool ArchiveTrustsPageCache = false;
    public const bool SlotsWithTopicsMove = false;
#endif
}
