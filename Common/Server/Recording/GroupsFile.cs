using System.Globalization;
using System.Text;

namespace Chorus.Common.Hosting;

/// <summary>A group of a sharded store that a logger has found.</summary>
/// <param name="Number">From 2, in the order in which they were found; gives it a name, a folder and ports.</param>
/// <param name="ClusterId">Its cluster.</param>
/// <param name="Name">Its name in the map.</param>
/// <param name="IsClosed">Whether it has left, or was replaced.</param>
internal sealed record KnownGroup(int Number, Guid ClusterId, string Name, bool IsClosed);

/// <summary>
/// The file <c>groups</c> beside the home's log, so that a logger finds its other logs while the home is down. A line
/// for each group: number, cluster id, name, and <c>open</c> or <c>closed</c>.
/// </summary>
internal static class GroupsFile
{
    private const string Name = "groups";

    public static bool Exists(string folder) => File.Exists(Path.Combine(folder, Name));

    /// <summary>Reads it; without one, no group is known.</summary>
    /// <exception cref="ChorusException">It is malformed.</exception>
    public static List<KnownGroup> Load(string folder)
    {
        string path = Path.Combine(folder, Name);
        return !File.Exists(path) ? [] :
        [
            .. File.ReadAllLines(path).Select(line =>
                line.Split(' ') is [var number, var cluster, var name, var state and ("open" or "closed")]
                && int.TryParse(number, NumberStyles.None, CultureInfo.InvariantCulture, out int parsed)
                && Guid.TryParse(cluster, out Guid clusterId)
                    ? new KnownGroup(parsed, clusterId, name, state == "closed")
                    : throw ChorusException.Failed(
                        "damaged", $"{path} has a malformed line",
                        "Each line must be: NUMBER CLUSTER_ID NAME open|closed")),
        ];
    }

    /// <summary>Replaces it; durable when the call returns.</summary>
    public static void Store(string folder, IEnumerable<KnownGroup> groups)
    {
        string path = Path.Combine(folder, Name);
        using (FileStream file = File.Create(path + ".tmp"))
        {
            foreach (KnownGroup group in groups)
            {
                file.Write(Encoding.UTF8.GetBytes(string.Create(
                    CultureInfo.InvariantCulture,
                    $"{group.Number} {group.ClusterId} {group.Name} {(group.IsClosed ? "closed" : "open")}\n")));
            }
            file.Flush(flushToDisk: true);
        }
        File.Move(path + ".tmp", path, overwrite: true);
        new Log.PosixStorage(folder).SyncDirectory();
    }
}
