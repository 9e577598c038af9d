using System.Runtime.Versioning;
using System.Text;
using System.Text.Json.Nodes;

namespace Chorus.Tests.ClientProgram;

/// <summary><c>Client cluster</c> with a stand-in for kubectl, which keeps the objects in files.</summary>
[UnsupportedOSPlatform("windows")]
public sealed class KubernetesLaunchTests : IDisposable
{
    private const string Kubectl = """
        #!/bin/sh
        cd "$(dirname "$0")" || exit 1
        echo "$*" >>calls
        [ ! -e down ] || { echo 'The connection to the server was refused' >&2; exit 1; }
        while [ "${1#--}" != "$1" ]; do shift; done
        case $* in
          'config current-context'*) cat context ;;
          'get secret'*) cat "$3" 2>/dev/null ;;
          'create '* | 'replace '*) cat >new; mv new "$(grep -o 'chorus-[kt][a-z]*' new)" ;;
          'apply '*) cp planned pods; echo 1 >replicas ;;
          'get statefulsets'*)
            [ ! -e replicas ] ||
              echo '{"items":[{"metadata":{"name":"chorus"},"spec":{"replicas":'"$(cat replicas)"'}}]}' ;;
          'get pvc'*) cat claims 2>/dev/null ;;
          'get pods'*) cat pods 2>/dev/null ;;
          'scale '*--replicas=0*) rm pods; echo 0 >replicas ;;
          'delete pod'*) echo "$3" >>deleted ;;
          'exec '*) cat status ;;
        esac
        exit 0

        """;

    private const string Ready = """{"phase":"Running","conditions":[{"type":"Ready","status":"True"}]}""";

    private readonly ProgramRun _program = new();

    public KubernetesLaunchTests()
    {
        Write("kubectl", Kubectl);
        File.SetUnixFileMode(PathOf("kubectl"), UnixFileMode.UserRead | UnixFileMode.UserExecute);
        Write("context", "test\n");
        _program.Set("PATH", _program.Folder);
    }

    public void Dispose() => _program.Dispose();

    [Fact]
    public void Boot_applies_its_options_and_later_commands_use_its_context()
    {
        PlanPods(Ready, "chorus-0", "chorus-1", "chorus-logger-0");
        Write("chorus-keys", """{"metadata":{"name":"chorus-keys"},"data":{"client.key":"b3du"}}""");
        Succeed("boot 2 -on k8s -program DiskStorage -loggers 1 -image own:1 -- -slots 64");
        Assert.EndsWith(
            "components:\n  - loggers\n  - diskstorage\n  - keys\n",
            Read("here/kubernetes/manifests/kustomization.yaml"));
        JsonNode overlay = JsonNode.Parse(Read("here/kubernetes/kustomization.yaml"))!;
        IEnumerable<JsonNode> changes = JsonNode.Parse((string)overlay["patches"]![0]!["patch"]!)!.AsArray()
            .OfType<JsonNode>().Where(change => (string?)change["op"] != "test");
        Assert.Equal(
            ["2", "own:1", "own:1", "-slots", "64", null], changes.Select(change => change["value"]?.ToString()));
        Assert.Equal("b3du", (string?)JsonNode.Parse(Read("chorus-keys"))!["data"]!["client.key"]);
        Assert.Contains("role = \"member\"", Trusted("chorus-1.key"));

        Write("context", "production\n");
        Write("calls", "");
        Succeed("client-url");
        Assert.Equal("chorus-0.chorus:11000,chorus-1.chorus:11000\n", _program.Out);
        Write("down", "");
        Assert.Equal(1, Run("shutdown"));
        File.Delete(PathOf("down"));
        Succeed("shutdown");
        Assert.False(File.Exists(PathOf("pods")));
        Assert.All(
            File.ReadLines(PathOf("calls")), call => Assert.StartsWith("--context=test --namespace=default", call));
    }

    [Fact]
    public void A_failed_boot_names_the_cause_and_accepts_a_corrected_command()
    {
        PlanPods("""{"containerStatuses":[{"state":{"waiting":{"reason":"ImagePullBackOff"}}}]}""", "chorus-0");
        Assert.Equal(1, Run("boot 1 -on k8s -image wrong -- -insecure"));
        Assert.Contains("chorus-0 does not start (ImagePullBackOff)", _program.Error);
        PlanPods(Ready, "chorus-0");
        Succeed("boot 1 -on k8s -image right -- -insecure");
        Assert.False(File.Exists(PathOf("chorus-keys")));
        Assert.Equal(2, Run("boot 1 -image other"));
    }

    [Theory]
    [InlineData("boot 1")]
    [InlineData("launch 0")]
    public void A_cluster_that_has_formed_is_not_started_without_its_claims(string command)
    {
        PlanPods(Ready, "chorus-0");
        Succeed("boot 1 -on k8s");
        File.Delete(PathOf("pods"));
        File.Delete(PathOf("replicas"));

        Assert.Equal(1, Run(command));
        Assert.Contains("boot -from", _program.Error);
        Assert.False(File.Exists(PathOf("pods")));
        Write("claims", """{"items":[{"metadata":{"name":"data-chorus-0"}}]}""");
        Succeed(command);
    }

    [Fact]
    public void Boot_never_takes_voters_away()
    {
        PlanPods(Ready, "chorus-0");
        Succeed("boot 1 -on k8s");
        Assert.Equal(1, _program.Run("cluster", "boot", "1", "-on", "k8s", "-dir", "elsewhere"));
        Assert.Contains("chorus-0 of another cluster", _program.Error);
        Write("replicas", "5");
        Assert.Equal(1, Run("boot 1"));
        Assert.Contains("holds a cluster of 5", _program.Error);
    }

    [Fact]
    public void The_single_Secret_of_the_last_release_stays_trusted_and_a_revoked_key_stays_revoked()
    {
        PlanPods(Ready, "chorus-0");
        Succeed("boot 1 -on k8s");
        string before = Trusted("chorus-0.key")!;
        File.Delete(PathOf("chorus-trusted"));
        Succeed("boot 1");
        Assert.Equal(before, Trusted("chorus-0.key"));
        Write("chorus-trusted", Read("chorus-trusted").Replace("client.key", "other.key"));
        Succeed("boot 1");
        Assert.Null(Trusted("client.key"));
    }

    [Theory]
    [InlineData("", "", "chorus-1 chorus-2 chorus-0")]
    [InlineData("answers", "false", "chorus-2")]
    [InlineData("applied_index", "8", "")]
    [InlineData("disk_full", "true", "")]
    [InlineData("disk_hangs", "true", "")]
    [InlineData("repair", "\"a hole\"", "")]
    [InlineData("leader", "\"\"", "")]
    [InlineData("durable", "false", "")]
    public void An_upgrade_stops_a_node_only_while_the_other_voters_are_healthy(
        string field, string valueOfLast, string restarted)
    {
        string[] names = ["chorus-0", "chorus-1", "chorus-2"];
        JsonObject[] nodes = [.. names.Select(name => new JsonObject
        {
            ["id"] = name,
            ["answers"] = true,
            ["leader"] = names[0],
            ["commit_index"] = 9,
            ["applied_index"] = 9,
            ["members"] = new JsonArray([.. names.Select(id => new JsonObject { ["id"] = id, ["kind"] = "voter" })]),
        })];
        if (field.Length > 0)
            nodes[^1][field] = JsonNode.Parse(valueOfLast);
        Write("status", new JsonObject { ["leader"] = names[0], ["nodes"] = new JsonArray(nodes) }.ToJsonString());
        PlanPods(Ready, names);
        File.Move(PathOf("planned"), PathOf("pods"));
        Write("replicas", "3");
        Write("deleted", "");
        Assert.Equal(field.Length > 0 ? 1 : 0, Run("upgrade -on k8s -wait 0"));
        Assert.Equal(restarted, string.Join(' ', File.ReadLines(PathOf("deleted"))));
        Assert.Equal(field.Length > 0, _program.Error.Contains("chorus-2"));
    }

    private string? Trusted(string file) => (string?)JsonNode.Parse(Read("chorus-trusted"))!["data"]![file] is { } text
        ? Encoding.UTF8.GetString(Convert.FromBase64String(text))
        : null;

    private int Run(string line) => _program.Run(["cluster", "-dir", "here", .. line.Split(' ')]);

    private void Succeed(string line) => Assert.True(Run(line) == 0, _program.Error);

    private void PlanPods(string status, params string[] names) => Write("planned", new JsonObject
    {
        ["items"] = new JsonArray([.. names.Select(name => new JsonObject
        {
            ["metadata"] = new JsonObject { ["name"] = name },
            ["status"] = JsonNode.Parse(status),
        })]),
    }.ToJsonString());

    private string PathOf(string name) => Path.Combine(_program.Folder, name);

    private string Read(string name) => File.ReadAllText(PathOf(name));

    private void Write(string name, string text) => File.WriteAllText(PathOf(name), text);
}
