namespace Chorus.Common.Log;

/// <summary>Lack of space that a sync reports, as on NFS or a thin volume.</summary>
internal static class FullDisk
{
    /// <summary>Whether lack of space has caused a failure, even a final one.</summary>
    public static bool HasCaused(Exception error) =>
        error is IOException failure && PosixStorage.Translate(failure) is DiskFullException;

    /// <summary>Syncs a file that is written again from its beginning, or discarded, if this fails.</summary>
    /// <exception cref="DiskFullException">There is no room.</exception>
    public static void SyncDraft(this IStorageFile file) => PosixStorage.Translated(file.Sync);
}
