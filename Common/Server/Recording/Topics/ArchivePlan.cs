using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>
/// All that an <see cref="ArchiveReader"/> must know to build a page without the archive's lock. It is made under that
/// lock, and is immutable.
/// </summary>
/// <param name="Fetch">What is wanted.</param>
/// <param name="Header">The fields of the page as far as they are known without a file.</param>
internal sealed record ArchivePlan(TopicFetch Fetch, TopicPage Header)
{
    /// <summary>The partition, and its first offset in the archive; null if the header is the whole response.</summary>
    public ExtentKey? Start { get; init; }

    /// <summary>The files from which the page may be filled, in the order of their offsets.</summary>
    public IReadOnlyList<PlannedExtent> Extents { get; init; } = [];

    /// <summary>Where the archive continues if the offset of the fetch lies in a gap.</summary>
    public ulong GapEnd { get; init; }

    /// <summary>Whether the Logger may not have heard of the newest messages.</summary>
    public bool IsCutOff { get; init; }

    /// <summary>Where it should run.</summary>
    public ArchiveLane Lane { get; init; }
}

/// <summary>A file as it was when a plan was made.</summary>
/// <param name="File">The file's entry, which changes under the archive's lock.</param>
/// <param name="Content">What the file held.</param>
/// <param name="HighestTimeMs">See <see cref="ArchivedExtent.HighestTimeMs"/>.</param>
/// <param name="Repairs">See <see cref="ArchivedExtent.Repairs"/>.</param>
internal sealed record PlannedExtent(ArchivedExtent File, ExtentPrefix Content, long? HighestTimeMs, int Repairs);

/// <summary>The result of a plan. It may be used only after <see cref="ArchiveReads.TryAccept"/>.</summary>
internal sealed class ArchivePage
{
    /// <summary>A serialized <see cref="TopicPage"/>, valid until its reader runs the next plan.</summary>
    public ReadOnlyMemory<byte> Payload { get; set; }

    /// <summary>See <see cref="PageBuilder.SearchCostBytes"/>.</summary>
    public long SearchCostBytes { get; set; }

    /// <summary>See <see cref="OldPage.Download"/>.</summary>
    public Task? Download { get; set; }

    /// <summary>The file that did not hold what the plan said; null if all did.</summary>
    public PlannedExtent? Unreadable { get; set; }

    /// <summary>The file whose highest time was read, with that time; null if there was none.</summary>
    public PlannedExtent? Dated { get; set; }
}
