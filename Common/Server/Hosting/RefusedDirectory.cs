using System.Text;
using Chorus.Common.Log;
using Chorus.Common.Replica;

namespace Chorus.Common.Hosting;

/// <summary>
/// The file <c>refused</c> in a data directory that turned out to be a copy, or an older state that was brought back:
/// so that a supervisor which starts the node again and again does not let it reach a peer that cannot tell.
/// </summary>
internal static class RefusedDirectory
{
    public const string Name = "refused";

    private const int BytesMax = 4096;

    /// <summary>Stops where the directory was refused before.</summary>
    /// <exception cref="ChorusException">It was; says why and what to do.</exception>
    public static void Check(IStorage storage)
    {
        if (!storage.Exists(Name))
            return;
        string[] said = Encoding.UTF8.GetString(storage.ReadAll(Name, BytesMax)).Split('\n');
        throw ChorusException.Failed(
            "copied_directory", $"the data directory {storage.Location} was refused by its cluster: {said[0]}",
            said.Length > 1 ? said[1] : "");
    }

    /// <summary>Lifts the refusal for a start with <c>-restored</c>.</summary>
    /// <exception cref="ChorusException">The directory holds nothing that could have been restored.</exception>
    public static void Clear(NodeDirectory directory)
    {
        if (directory.ClusterId == Guid.Empty || directory.IsLogEmpty)
        {
            throw ChorusException.Usage(
                $"-restored: {directory.Storage.Location} holds no log of a cluster",
                "Name the restored directory with -data, or leave -restored out");
        }
        directory.Storage.DeleteIfExists(Name);
    }

    /// <summary>Writes down that it was refused. Where there is no room for that, it is refused again.</summary>
    public static void Note(IStorage storage, ReplicaStoppedException stopped)
    {
        try
        {
            using (IStorageFile file = storage.Create(Name))
            {
                file.Write(0, Encoding.UTF8.GetBytes($"{stopped.Message}\n{stopped.Cure}\n"));
                file.Sync();
            }
            storage.SyncDirectory();
        }
        catch (IOException)
        {
            // Why the node stops matters more.
        }
    }
}
