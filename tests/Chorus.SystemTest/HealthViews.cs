using System.Net;
using System.Text.Json.Nodes;

namespace Chorus.SystemTest;

/// <summary>
/// Looks at a cluster through every view of its health. None may be green when writes have failed for 30 seconds, and
/// none red a minute after everything has healed.
/// </summary>
internal sealed class HealthViews(Run run, Programs programs, Cluster cluster)
{
    private static readonly TimeSpan OutageMax = TimeSpan.FromSeconds(30);

    private readonly Dictionary<string, Func<Node, Task<bool>>> _isGreen = new()
    {
        ["status -check"] = _ => PassesAsync(programs, cluster, "status", "-check"),
        ["wait"] = _ => PassesAsync(programs, cluster, "wait", "-time", "0"),
        ["the page"] = async node => await HeadlineAsync(node) == "good",
        ["/readyz"] = async node => await Web.ObstacleAsync($"https://{node.Http}/readyz") is null,
        ["/metrics"] = async node => await Web.SendAsync(HttpMethod.Get, $"https://{node.Http}/metrics")
            is (HttpStatusCode.OK, var text) && !text.Contains("\"critical\"}") && !text.Contains("\"warning\"}"),
    };

    /// <summary>Waits until all views are red, while writes fail that have begun to fail just now.</summary>
    /// <param name="node">Whose page, probe and metrics are looked at.</param>
    /// <param name="exempt">Views that must stay green, so that an operator can apply the cure.</param>
    public async Task ExpectRedAsync(Node node, params string[] exempt)
    {
        TimeSpan deadline = run.Now + OutageMax;
        await Task.WhenAll(_isGreen.Keys.Except(exempt).Select(async view =>
        {
            // Only a look that has begun after the deadline counts, however slow the machine is.
            for (TimeSpan began = run.Now; await _isGreen[view](node); began = run.Now)
            {
                Run.Expect(began < deadline, $"{view} of {node.Name} is green, but writes have failed for 30 s");
                await run.PauseAsync(2_000);
            }
        }));
        Output doctor = await programs.TryAsync("Client", ["doctor", "-o", "json", .. cluster.ClientFlags]);
        Run.Expect(doctor.ExitCode == 4, $"doctor finds nothing, but writes fail: {doctor.Text}{doctor.Errors}");
        foreach (string view in exempt)
            await run.UntilAsync($"{view} of {node.Name} passes", () => _isGreen[view](node));
        run.Count("outages in all views");
    }

    /// <summary>Waits a minute at most until all views are green, after everything has healed.</summary>
    public Task ExpectGreenAsync() => Task.WhenAll(
        from view in _isGreen
        from node in view.Key is "status -check" or "wait" ? cluster.Nodes[..1] : cluster.Nodes
        select run.UntilClearAsync($"{view.Key} of {node.Name} is green", async () =>
            await view.Value(node) ? null : await ExplainAsync()));

    private async Task<string> ExplainAsync()
    {
        await run.PauseAsync(1_000);
        return (await programs.TryAsync("Client", ["status", .. cluster.ClientFlags])).Text;
    }

    private static async Task<bool> PassesAsync(Programs programs, Cluster cluster, params string[] command) =>
        (await programs.TryAsync("Client", [.. command, .. cluster.ClientFlags])).ExitCode == 0;

    // The first event tells the past, which may be some seconds old.
    private static async Task<string?> HeadlineAsync(Node node)
    {
        try
        {
            using var patience = new CancellationTokenSource(Web.Timeout);
            using var events = new StreamReader(
                await Web.Client.GetStreamAsync($"https://{node.Http}/events", patience.Token));
            while (await events.ReadLineAsync(patience.Token) is { } line)
            {
                if (line == "event: now" && await events.ReadLineAsync(patience.Token) is { } data)
                    return (string?)JsonNode.Parse(data["data: ".Length..])!["summary"]!["kind"];
            }
            return null;
        }
        catch (Exception error) when (Web.IsConnectionFailure(error))
        {
            return null;
        }
    }
}
