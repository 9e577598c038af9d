using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>A <c>Client</c> that loads a cluster until it is stopped, and the command that checks its file.</summary>
internal sealed class ClientLoad(
    Run run, Programs programs, Cluster cluster, string name, string[] load, string[] check)
{
    private const int Interrupted = 130, Undecided = 6;

    private readonly Server _client = new(run, programs, name, "Client", heapBytes: 0);

    /// <summary>Writes, each of which is read back in the end if it was acknowledged.</summary>
    public static ClientLoad Writes(Run run, Programs programs, Cluster cluster, Soak soak) => new(
        run, programs, cluster, $"{cluster.Name}-load",
        [
            "load", "-clients", soak["clients"], "-size", soak["size"], "-rate", soak["rate"], "-key", soak["keys"],
            "-reads", soak["reads"], "-acked", $"{cluster.Name}-acked", "-out", $"{cluster.Name}-report",
        ],
        ["verify", $"{cluster.Name}-acked", "-servers", cluster.Servers, "-timeout", "30"]);

    /// <summary>Callers that contend for a few keys. Their history must be linearizable.</summary>
    public static ClientLoad History(
        Run run, Programs programs, Cluster cluster, Soak soak, string reads, string name) => new(
        run, programs, cluster, name,
        ["history", "-rate", soak["rate"], "-reads", reads, "-seed", $"{run.RandomFor(name).Next()}", "-out", name],
        ["check-history", name]);

    /// <summary>Starts it, and gives it time to begin.</summary>
    public Task StartAsync()
    {
        _client.Start([.. load, "-servers", cluster.Servers, "-time", "1000000", "-timeout", "30", "-o", "json"]);
        return run.PauseAsync(2000);
    }

    public async Task AbandonAsync()
    {
        await StartAsync();
        await _client.KillAsync();
    }

    public async Task EndAsync(bool allowsErrors)
    {
        await _client.StopAsync(Interrupted);
        JsonNode report = JsonNode.Parse(await _client.Text)!;
        report = report["results"] ?? report;
        string errors = report["errors"]!.ToJsonString();
        run.Say($"{name}: {report["operations"]} operations, errors: {errors}");
        Run.Expect((long)report["operations"]! > 0, $"{name} has done nothing", Run.Failed);
        Run.Expect(
            allowsErrors || (errors is "0" or "{}" && (int?)report["unread"] is null or 0),
            $"a client of {name} saw an error: {report.ToJsonString()}", Run.Failed);
    }

    public async Task VerifyAsync()
    {
        Output output = await programs.TryAsync("Client", check);
        run.Say($"{name}: {output.Text.Trim()}");
        bool isUndecided = output.Errors.Contains("too many possible orders");
        Run.Expect(output.ExitCode == 0, output.Errors, isUndecided ? Undecided : Run.Wrong);
    }
}
