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
        case $* in
          'config current-context'*) cat context ;;
          'get secret'*) cat secret 2>/dev/null ;;
          'create '* | 'replace '*) cat >secret ;;
          'apply '*) cp planned pods; echo '{"spec":{"replicas":1}}' >set ;;
          'get statefulset chorus '*) cat set 2>/dev/null ;;
          'get pods'*) cat pods 2>/dev/null ;;
          'scale '*--replicas=0*) rm pods; echo '{"spec":{"replicas":0}}' >set ;;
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
        Write("secret", """{"data":{"client.key":"b3du"}}""");
        Succeed("boot 2 -on k8s -program DiskStorage -loggers 1 -image own:1 -- -slots 64");
        Assert.EndsWith(
            "components:\n  - loggers\n  - diskstorage\n  - keys\n",
            Read("here/kubernetes/manifests/kustomization.yaml"));
        JsonNode overlay = JsonNode.Parse(Read("here/kubernetes/kustomization.yaml"))!;
        IEnumerable<JsonNode> changes = JsonNode.Parse((string)overlay["patches"]![0]!["patch"]!)!.AsArray()
            .OfType<JsonNode>().Where(change => (string?)change["op"] != "test");
        Assert.Equal(["2", "own:1", "-slots", "64", null], changes.Select(change => change["value"]?.ToString()));
        JsonNode keys = JsonNode.Parse(Read("secret"))!["data"]!;
        Assert.Equal("b3du", (string?)keys["client.key"]);
        Assert.Contains(
            "role = \"member\"", Encoding.UTF8.GetString(Convert.FromBase64String((string)keys["chorus-1.key"]!)));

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
            File.ReadLines(PathOf("calls")), call => Assert.EndsWith("--context=test --namespace=default", call));
    }

    [Fact]
    public void A_failed_boot_names_the_cause_and_accepts_a_corrected_command()
    {
        PlanPods("""{"containerStatuses":[{"state":{"waiting":{"reason":"ImagePullBackOff"}}}]}""", "chorus-0");
        Assert.Equal(1, Run("boot 1 -on k8s -image wrong -- -insecure"));
        Assert.Contains("chorus-0 does not start (ImagePullBackOff)", _program.Error);
        PlanPods(Ready, "chorus-0");
        Succeed("boot 1 -on k8s -image right -- -insecure");
        Assert.False(File.Exists(PathOf("secret")));
        Assert.Equal(2, Run("boot 1 -image other"));
    }

    [Fact]
    public void Boot_never_takes_voters_away()
    {
        PlanPods(Ready, "chorus-0");
        Succeed("boot 1 -on k8s");
        Assert.Equal(1, _program.Run("cluster", "boot", "1", "-on", "k8s", "-dir", "elsewhere"));
        Assert.Contains("chorus-0 of another cluster", _program.Error);
        Write("set", """{"spec":{"replicas":5}}""");
        Assert.Equal(1, Run("boot 1"));
        Assert.Contains("holds a cluster of 5", _program.Error);
    }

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
