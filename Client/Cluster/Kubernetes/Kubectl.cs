using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Runs kubectl in the context and namespace of a plan, whichever are current now.</summary>
internal sealed class Kubectl(LaunchContext context, ClusterPlan plan)
{
    private const string ConfigVariable = "KUBECONFIG";

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(2);

    /// <summary>The value of KUBECONFIG, with paths that hold in every working directory.</summary>
    public static string ConfigOf(Func<string, string?> variable) => string.Join(
        Path.PathSeparator,
        (variable(ConfigVariable) ?? "").Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries)
            .Select(Path.GetFullPath));

    /// <summary>An object, or a list if <paramref name="which"/> is a selector; null if there is none.</summary>
    public async Task<JsonNode?> GetAsync(string kind, string which)
    {
        string text = await RunAsync("get", kind, which, "--ignore-not-found=true", "--output=json")
            .ConfigureAwait(false);
        try
        {
            return string.IsNullOrWhiteSpace(text) ? null : JsonNode.Parse(text);
        }
        catch (JsonException error)
        {
            throw ChorusException.Failed("kubectl", $"kubectl get {kind} did not print JSON: {error.Message}");
        }
    }

    /// <summary>The objects that match a selector, by name.</summary>
    public async Task<Dictionary<string, JsonNode>> ListAsync(string kind, string selector) =>
        ((await GetAsync(kind, $"--selector={selector}").ConfigureAwait(false))?["items"]?.AsArray() ?? [])
            .ToDictionary(item => (string)item!["metadata"]!["name"]!, item => item!);

    public Task<string> RunAsync(params string[] arguments) => RunAsync(arguments, "");

    /// <summary>Returns the output, and throws if kubectl fails.</summary>
    public async Task<string> RunAsync(string[] arguments, string input)
    {
        ProgramResult result = await TryAsync(arguments, input).ConfigureAwait(false);
        return result.IsOk
            ? result.Output.TrimEnd()
            : throw ChorusException.Failed("kubectl", $"kubectl {arguments[0]} failed: {result.Reason}");
    }

    public Task<ProgramResult> TryAsync(string[] arguments, string input = "")
    {
        string kubectl = ExternalProgram.Find("kubectl", context.SearchPath) ?? throw ChorusException.Failed(
            "no_program", "kubectl is not on the PATH", "Install it: https://kubernetes.io/docs/tasks/tools");
        string[] scope = [$"--context={plan.Context}", $"--namespace={plan.Namespace}"];
        var program = new ExternalProgram([kubectl, .. scope.Where(flag => !flag.EndsWith('='))])
        {
            Variables = new Dictionary<string, string?>
            {
                [ConfigVariable] = plan.Kubeconfig.Length > 0 ? plan.Kubeconfig : null,
            },
        };
        return program.RunAsync(arguments, Encoding.UTF8.GetBytes(input), Timeout, context.Stop);
    }
}
