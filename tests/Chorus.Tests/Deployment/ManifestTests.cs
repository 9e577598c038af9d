using System.Diagnostics;
using System.Text.RegularExpressions;
using Chorus.Tests.House;
using Chorus.Tests.Log;
using k8s;
using k8s.Models;

namespace Chorus.Tests.Deployment;

/// <summary>Quick checks of the manifests; tests/Machines/test-kubernetes runs them.</summary>
public sealed partial class ManifestTests
{
    private static readonly string[] Manifests =
    [
        "base/service.yaml", "base/statefulset.yaml", "base/budget.yaml", "loggers/statefulset.yaml", "load/job.yaml",
        "kafka/service.yaml",
    ];

    [Fact]
    public void Manifests_have_only_fields_that_Kubernetes_knows_and_each_once()
    {
        foreach (string file in Manifests)
        {
            List<object> objects = KubernetesYaml.LoadAllFromString(Read(file), strict: true);
            Assert.NotEmpty(objects);
        }
    }

    [Fact]
    public void Every_manifest_is_taken_in_by_a_kustomization_or_created_by_hand()
    {
        string folder = Path.Combine(Repository.Root, "deploy", "kubernetes");
        string[] named =
        [
            .. Directory.EnumerateFiles(folder, "kustomization.yaml", SearchOption.AllDirectories).SelectMany(
                file => Listed().Matches(File.ReadAllText(file)).Select(match => Path.GetRelativePath(
                    folder, Path.Combine(Path.GetDirectoryName(file)!, match.Groups[1].Value)))),
        ];
        Assert.All(named, path => Assert.True(Path.Exists(Path.Combine(folder, path)), $"{path} does not exist"));
        Assert.Equal(Manifests.Except(["load/job.yaml"]).Order(), named.Where(path => path.EndsWith(".yaml")).Order());
    }

    [Fact]
    public void A_replica_is_given_time_to_hand_over_and_its_probes_ask_for_what_it_serves()
    {
        V1StatefulSet replicas = KubernetesYaml.LoadAllFromString(Read("base/statefulset.yaml"), strict: true)
            .OfType<V1StatefulSet>().Single();
        V1PodSpec pod = replicas.Spec.Template.Spec;
        V1Container replica = pod.Containers.Single();
        Assert.Equal("Parallel", replicas.Spec.PodManagementPolicy);
        Assert.True(pod.TerminationGracePeriodSeconds >= 30);
        Assert.Equal("/livez", replica.LivenessProbe.HttpGet.Path);
        Assert.Equal("/readyz", replica.ReadinessProbe.HttpGet.Path);
        // Each founder is a pod of the set, by the name that the headless service gives it.
        Assert.Equal(("SET", replicas.Spec.ServiceName), (replica.Env[0].Name, replica.Env[0].Value));
        Assert.Equal(
            Enumerable.Range(0, replicas.Spec.Replicas!.Value).Select(
                pod => $"-peer=$(SET)-{pod}=$(SET)-{pod}.$(SET).$(POD_NAMESPACE).svc:12000"),
            replica.Command.Where(word => word.StartsWith("-peer=")));
    }

    [LinuxFact]
    public void A_server_in_a_pod_gets_no_secret_key_but_the_clusters_and_its_own()
    {
        string component = Read("keys/kustomization.yaml");
        Assert.Contains("{name: keys, emptyDir: {medium: Memory}}", component);
        Assert.Single(Regex.Matches(component, "name: all-keys, mountPath"));
        using var pod = new TemporaryDirectory();
        string secret = Directory.CreateDirectory(Path.Combine(pod.Path, "all-keys")).FullName;
        foreach (string owner in (string[])["server", "client", "chorus-1", "chorus-10", "chorus-logger-0"])
        {
            File.WriteAllText(Path.Combine(secret, $"{owner}.key"), "");
            File.WriteAllText(Path.Combine(secret, $"{owner}.key_secret"), "");
        }

        string command = Regex.Match(component, @"command: \[sh, -c, '(.*)'\]").Groups[1].Value
            .Replace("/all-keys", "all-keys").Replace("/keys", "keys");
        using Process init = Process.Start(
            new ProcessStartInfo("sh", ["-c", $"POD=chorus-1; {command}"]) { WorkingDirectory = pod.Path })!;
        init.WaitForExit();

        Assert.Equal(0, init.ExitCode);
        Assert.Equal(
            ["chorus-1.key_secret", "server.key", "server.key_secret"],
            Directory.GetFiles(Path.Combine(pod.Path, "keys")).Select(Path.GetFileName).Order());
    }

    [Fact]
    public void Every_variable_in_the_deployments_is_a_flag()
    {
        string flags = string.Concat(
            Repository.Documents.Where(page => Repository.IsIn(page, "docs")).Select(Repository.Read));
        foreach (string file in Repository.Files.Where(file => file.StartsWith("deploy/", StringComparison.Ordinal)))
        {
            foreach (Match variable in Variable().Matches(Repository.Read(file)))
            {
                string flag = $"`-{variable.Groups[1].Value.ToLowerInvariant()}";
                // A flag with two meanings has a variable of its own, which its help names.
                Assert.True(
                    flags.Contains(flag, StringComparison.Ordinal) || flags.Contains($"variable is {variable.Value}"),
                    $"{file}: there is no flag {flag}`");
            }
        }
    }

    [Theory]
    [InlineData("chorus@.service")]
    [InlineData("chorus-logger@.service")]
    public void Systemd_never_gives_up_on_a_server_whose_address_is_late(string unit) =>
        Assert.Contains("\nStartLimitIntervalSec=0\n", Repository.Read($"deploy/systemd/{unit}"));

    [Theory]
    [InlineData("chorus@.service")]
    [InlineData("chorus-logger@.service")]
    public void A_volume_starts_a_server_only_after_a_start_that_has_failed(string unit)
    {
        string[] lines = Repository.Read($"deploy/systemd/{unit}").Split('\n');

        Assert.Equal(["WantedBy=multi-user.target"], lines.Where(line => line.Split('=')[0] == "WantedBy"));
        Assert.Contains("OnFailure=chorus-volume@%N.service", lines);
        Assert.Contains("\nPartOf=%i.service\n", Repository.Read("deploy/systemd/chorus-volume@.service"));
    }

    [Fact]
    public void The_servers_of_the_compose_file_return_after_a_restart_of_the_engine() =>
        Assert.Contains("\n  restart: unless-stopped\n", Repository.Read("deploy/compose.yaml"));

    [Fact]
    public void Systemd_does_not_manage_the_folder_that_a_logger_shares_with_replicas() =>
        Assert.Contains("\nStateDirectory=chorus/%i\n", Repository.Read("deploy/systemd/chorus-logger@.service"));

    [LinuxTheory]
    [InlineData("700")]
    [InlineData("750")]
    [System.Runtime.Versioning.SupportedOSPlatform("linux")]
    public void The_shared_folder_gets_the_mode_that_the_operator_has_set_for_the_logger(string octal)
    {
        const string Setting = "ExecStartPre=+";
        var mode = (UnixFileMode)Convert.ToInt32(octal, 8);
        using var shared = new TemporaryDirectory();
        Directory.CreateDirectory(Path.Combine(shared.Path, "log0")).UnixFileMode = mode;
        File.SetUnixFileMode(shared.Path, mode | UnixFileMode.OtherExecute);

        string[] lines = Repository.Read("deploy/systemd/chorus-logger@.service").Split('\n');
        foreach (string line in lines.Where(line => line.StartsWith(Setting, StringComparison.Ordinal)))
        {
            string command = line[Setting.Length..].Replace("/var/lib/chorus", "\"$0\"").Replace("%i", "log0");
            using Process shell = Process.Start("sh", ["-c", command, shared.Path]);
            shell.WaitForExit();
            Assert.Equal(0, shell.ExitCode);
        }

        Assert.Equal(mode, File.GetUnixFileMode(shared.Path));
    }

    private static string Read(string manifest) => Repository.Read($"deploy/kubernetes/{manifest}");

    [GeneratedRegex(@"^  - ([a-z./-]+)$", RegexOptions.Multiline)]
    private static partial Regex Listed();

    [GeneratedRegex("CHORUS_([A-Z]+)")]
    private static partial Regex Variable();
}
