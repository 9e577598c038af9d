using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Snapshots;

/// <summary>
/// Files that belong to a state, and that its snapshots only describe. No snapshot gets its name, whether taken or
/// fetched, before they are durable here, so Raft's guarantees for the log extend to them. Used by the loop's thread.
/// </summary>
internal interface ISnapshotFiles
{
    /// <summary>The free space that the log must leave for them.</summary>
    long ReservedBytes { get; }

    /// <summary>Whether the log and the snapshots may have the only copy of their content, and so must stay.</summary>
    bool NeedsLog { get; }

    /// <summary>Whether the state has, or has had, any.</summary>
    bool AreInUse { get; }

    /// <summary>Whether the log is being cut, or has just been, to free disk space.</summary>
    bool IsLogShrinking { set; }

    /// <summary>Whether the log has no room left.</summary>
    bool IsLogFull { set; }

    /// <summary>Whether they are durable up to an applied index; if not, they are flushed.</summary>
    bool IsFlushed(LogIndex index);

    /// <summary>Finds the files that another node's snapshot describes; null if there are none. Any thread.</summary>
    FetchFiles? FindIn(IStorage storage, string snapshot);
}

/// <summary>Begins to fetch the files of a snapshot.</summary>
/// <param name="source">The transfer address of the node that has sent it.</param>
/// <param name="members">The configuration in the snapshot.</param>
internal delegate FileFetch FetchFiles(string source, Configuration members);

/// <summary>How far the files of a fetched snapshot are.</summary>
internal class FileFetch
{
    /// <summary>Whether all are durable here.</summary>
    public bool IsReady { get; set; }

    /// <summary>Why they could not be fetched; null while they may be.</summary>
    public string? Failure { get; set; }

    /// <summary>Whether they are no longer fetched.</summary>
    public bool IsCancelled { get; set; }
}
