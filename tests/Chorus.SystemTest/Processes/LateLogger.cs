using System.Net;
using System.Text.Json;

namespace Chorus.SystemTest;

/// <summary>One Logger on several clusters. Except in a soak, it is attached after they have cut their logs.</summary>
internal sealed class LateLogger(Run run, Programs programs, Cluster[] clusters, int? number = null)
{
    private readonly string[] _raft = [.. clusters.Select(_ => programs.NewAddress(NameOf(number)))];
    private readonly string[] _transfer = [.. clusters.Select(_ => programs.NewAddress(NameOf(number)))];
    private readonly string[] _feed = [.. clusters.Select(_ => programs.NewAddress(NameOf(number)))];
    private readonly string[] _http = [.. clusters.Select(_ => programs.NewAddress(NameOf(number)))];

    public Server Server { get; } = new(run, programs, NameOf(number), "Logger", Node.HeapBytes);

    /// <summary>The HTTP address for the first cluster.</summary>
    public string Http => _http[0];

    public string Folder => Path.Combine(run.Folder, Server.Name);

    private string Keyrings => string.Join(',', clusters.Select(cluster => cluster.KeyFolder));

    /// <summary>The name of its server.</summary>
    public static string NameOf(int? number) => $"logger{number}";

    /// <summary>Its id as a member.</summary>
    public string NameIn(Cluster cluster) => $"{cluster.Name}log{number}";

    public string FolderOf(Cluster cluster) => Path.Combine(Folder, NameIn(cluster));

    public void Start() => Server.Start(
    [
        "-id", string.Join(',', clusters.Select(NameIn)), "-raft", string.Join(',', _raft),
        "-hrecov", string.Join(',', _transfer), "-feed", string.Join(',', _feed),
        "-join", string.Join(',', clusters.Select(cluster => cluster.Nodes[0].Join)),
        "-logfolder", Folder, "-format", "text", "-http", string.Join(',', _http), "-chaos", .. PortAccess.Flags,
        .. programs.Keys is null ? [] : (string[])["-as", "log", "-keyring", Keyrings],
        "-flushpause", (run.Seed % 3) switch { 1 => "auto", 2 => "0", _ => "100ms" },
    ]);

    /// <summary>Waits until the leaders know that it has flushed what they have committed so far.</summary>
    public Task CaughtUpAsync(int exitCode = Run.Failed) => Task.WhenAll(clusters.Select(async cluster =>
    {
        ulong end = (await cluster.LeaderStatusAsync()).CommitIndex;
        await run.UntilClearAsync(
            $"{Server.Name} has the log of {cluster.Name}",
            async () => (await cluster.LeaderStatusAsync()).Members.Any(one =>
                one.Member.Id == NameIn(cluster) && one.MatchIndex >= end) ? null : Server.Tail(),
            exitCode);
    }));

    /// <summary>With no writes under way: it is ready, and what it recorded gives the state of the replicas.</summary>
    public async Task VerifyAsync()
    {
        await Task.WhenAll(clusters.Select(async (cluster, i) =>
        {
            await run.UntilClearAsync("the Logger is ready", () => Web.ObstacleAsync($"https://{_http[i]}/readyz"));
            if (cluster.KeyFolder is not null)
                await VerifyAccessAsync(i);
            await cluster.ClientAsync("wait", "-healthy", "-lag", "1s");
            string text = await programs.RunAsync(
                "Recovery", ["-recov", _transfer[i], "-o", "json", .. cluster.ClientFlags]);
            using JsonDocument report = JsonDocument.Parse(text);
            Run.Expect(
                report.RootElement.GetProperty("equal").ValueKind == JsonValueKind.True,
                $"Recovery from the Logger of {cluster.Name} says {text}");
        }));
        await programs.RunAsync("Logger", ["verify", .. clusters.Select(FolderOf)]);
    }

    // A recording admits the callers of its own keyring, and not those of the same names in another.
    private async Task VerifyAccessAsync(int recording)
    {
        foreach (Cluster caller in clusters)
        {
            bool isOwn = caller.KeyFolder == clusters[recording].KeyFolder;
            string what = $"{NameIn(clusters[recording])} answers a caller of {caller.Name}";
            using var request = new HttpRequestMessage(HttpMethod.Get, $"https://{_http[recording]}/status");
            request.Headers.Authorization = new("Bearer", File.ReadAllText($"{caller.KeyFolder}.token").Trim());
            using HttpResponseMessage response = await Web.Client.SendAsync(request, run.Stop);
            Run.Expect(
                response.StatusCode == (isOwn ? HttpStatusCode.OK : HttpStatusCode.Unauthorized),
                $"{what} with {response.StatusCode}");
            if (isOwn)
                continue;
            Output recovery =
                await programs.TryAsync("Recovery", "-recov", _transfer[recording], "-keyring", caller.KeyFolder!);
            Run.Expect(recovery.ExitCode != 0, $"{what} with its state: {recovery.Text}");
            run.Count("callers of the other cluster refused");
        }
    }
}
