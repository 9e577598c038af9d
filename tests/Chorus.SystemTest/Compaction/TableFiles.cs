namespace Chorus.SystemTest;

/// <summary>How the names of a compacted topic's files and objects begin. A restore does not change that.</summary>
/// <param name="Originals">Of the messages as they were published.</param>
/// <param name="Blocks">Of the hidden companion, which holds the messages that passes have kept.</param>
internal sealed record TableFiles(string Originals, string Blocks)
{
    /// <summary>No list shows the companion, so the cluster must have had no other topic yet.</summary>
    public static async Task<TableFiles> FindAsync(Run run, Cluster cluster)
    {
        string[] ids = [];
        await run.UntilAsync("a replica has written the files of a topic and its companion", () =>
            (ids = [.. In(cluster.Nodes[0].Data, "").Select(IdOf).Distinct()]).Length == 2);
        return new TableFiles(ids[0], ids[1]);
    }

    /// <summary>The message files in the folder of a replica or Logger whose names begin so, in order.</summary>
    public static string[] In(string folder, string beginning) =>
        [.. Directory.GetFiles(Path.Combine(folder, "topics"), $"{beginning}*.messages").Order(StringComparer.Ordinal)];

    private static string IdOf(string path) => Path.GetFileName(path).Split('-')[0];
}
