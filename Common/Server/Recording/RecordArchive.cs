using System.Globalization;
using Chorus.Common.Backup;
using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>Keeps a record that ends at a gap in a subfolder, where the tools for log folders can read it.</summary>
internal static class RecordArchive
{
    /// <summary>Moves the files of a record. Continues an attempt that a crash interrupted.</summary>
    /// <param name="storage">The logger's folder.</param>
    /// <param name="next">First index of the new record; names the subfolder.</param>
    /// <param name="files">Segments and snapshots.</param>
    /// <returns>The subfolder.</returns>
    public static string Move(PosixStorage storage, LogIndex next, IReadOnlyList<string> files)
    {
        string folder = ReplayedMessages.EarlierRecordPrefix + next.Value.ToString(CultureInfo.InvariantCulture);
        var archive = new PosixStorage(Path.Combine(storage.Location, folder));
        using (IStorageFile identity = archive.CreateAnew(NodeDirectory.IdentityName))
        {
            identity.Write(0, File.ReadAllBytes(Path.Combine(storage.Location, NodeDirectory.IdentityName)));
            identity.Sync();
        }
        storage.SyncDirectory();
        foreach (string name in files)
            storage.MoveTo(archive, name);
        archive.SyncDirectory();
        return archive.Location;
    }
}
