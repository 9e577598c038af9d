using System.Formats.Tar;
using System.Runtime.Versioning;
using System.Text;
using Chorus.Client.Cluster;
using Chorus.Common.Messaging;

namespace Chorus.Tests.ClientProgram;

/// <summary>
/// What <c>Client cluster</c> asks of the machines of a stopped cluster of services. The walk in <c>tests/Machines</c>
/// does the same with real ones.
/// </summary>
[UnsupportedOSPlatform("windows")]
public sealed class ServiceLaunchTests : IDisposable
{
    private const string FormerId = "11111111-2222-3333-4444-555555555555";

    // Nothing listens at these addresses, and the ports are those of no other test.
    private static readonly ClusterHost Alpha = new("alpha", "127.0.0.81");
    private static readonly GuestRecording Recording =
        new("prod-log0", ServerProcess.Logger(0), new("shared", "127.0.0.82"), 1_571) { OtherFolder = "/other" };

    private readonly ProgramRun _program = new();
    private readonly Dictionary<string, string[]> _revisions = [];
    private readonly CannedMachines _machines;
    private readonly ClusterFolder _folder;
    private readonly ClusterKeys _keys;
    private readonly ClusterPlan _plan;

    public ServiceLaunchTests()
    {
        _machines = new CannedMachines(PathOf("machines"));
        _folder = new ClusterFolder(PathOf("prod"));
        _keys = new ClusterKeys(_folder.Keys);
        Directory.CreateDirectory(PathOf("backup"));
        Directory.CreateDirectory(PathOf("programs"));
        foreach (string name in (string[])["Kvstore", "DiskStorage", "Logger"])
        {
            File.Copy(_machines.Rsh, PathOf($"programs/{name}"));
            File.WriteAllText(PathOf($"programs/{name}.dll"), "");
        }
        var request = new BootRequest(1)
        {
            On = "systemd:hosts",
            Hosts = [Alpha],
            Loggers = 1,
            Port = 1_570,
            Rsh = _machines.Rsh,
            Programs = PathOf("programs"),
        };
        _plan = request.NewPlan().WithOtherCluster(0, FormerId) with { HasFormed = true, Attachments = [Recording] };
        _keys.EnsureAll(_plan);
        _keys.Ensure(Recording.Name, KeyRole.Observer);
        _folder.Write(_plan);
    }

    public void Dispose() => _program.Dispose();

    [Theory]
    [InlineData("push", "shared", "alpha", "remove prod-log0")]
    [InlineData("admit shop -role writer", "shared", "alpha", "remove prod-log0")]
    [InlineData("push", "alpha", "shared", "launch node0")]
    public void A_machine_without_the_folder_gets_no_secrets(string command, string freed, string other, string advice)
    {
        _machines.Respond($"{freed}.look_at_folder", "absent");

        Assert.Equal(0, Run(command));

        Assert.Equal(other, _machines.MachinesThatGot("install_folder"));
        Assert.Contains($"{freed} has no folder", _program.Error);
        Assert.Contains(advice, _program.Error);
    }

    [Fact]
    public void Only_a_launch_and_no_upgrade_brings_the_folder_to_a_new_disk()
    {
        _machines.Respond("look_at_folder", "absent");

        Assert.Equal(1, Run("upgrade"));
        Assert.Contains("launch node0", _program.Error);
        Assert.Empty(_machines.CallsOf("install_folder").Concat(_machines.CallsOf("try_flags_with")));

        Run("launch node0");
        Assert.Equal("alpha", _machines.MachinesThatGot("install_folder"));
    }

    [Fact]
    public void An_upgrade_to_a_newer_release_needs_the_client_of_that_release()
    {
        _machines.Respond("say_version", "Kvstore 99.1.0");

        Assert.Equal(1, Run("upgrade"));

        Assert.Contains("with the Client that lies beside them", _program.Error);
        Assert.Empty(_machines.CallsOf("use_programs").Concat(_machines.CallsOf("stop_server")));
    }

    [Fact]
    public void A_logger_starts_without_the_guests_whose_keys_its_machine_has_lost()
    {
        GuestRecording guest = Recording with { Host = Alpha };
        _folder.Write(_plan with { Guests = [guest with { Name = "lost" }, guest with { Name = "kept" }] });
        _machines.Respond("alpha.look_at_folder.lost", "absent");

        Run("launch log0");

        Assert.Contains("\"-id\" \"log0,kept\"", Assert.Single(_machines.CallsOf("start_server")));
        Assert.Contains("lacks the keys of lost", _program.Error);
    }

    [Fact]
    public void A_shared_logger_whose_certificate_the_folder_lacks_gets_another_only_on_request()
    {
        string certificate = _folder.PathOf(ClusterCertificates.FileOf(Recording.Host.Address));

        Assert.Equal(0, Run("push"));
        Assert.False(File.Exists(certificate));

        Assert.Equal(0, Run("push -renew"));
        Assert.True(File.Exists(certificate));
    }

    [Theory]
    [InlineData(-72, false)]
    [InlineData(72, false)]
    [InlineData(-2, true)]
    public void No_certificate_is_issued_by_a_clock_that_the_machines_contradict(int hours, bool renews)
    {
        Assert.Equal(0, Run("push"));
        string certificate = _folder.PathOf(ClusterCertificates.FileOf(Alpha.Address));
        string before = File.ReadAllText(certificate);
        _machines.Respond("say_time", $"{DateTimeOffset.UtcNow.AddHours(hours).ToUnixTimeSeconds()}");

        Assert.Equal(renews ? 0 : 1, Run("push -renew"));

        Assert.Equal(renews, File.ReadAllText(certificate) != before);
        Assert.Equal(!renews, _program.Error.Contains("the clock of this machine"));
        Assert.Equal(0, Run("push"));
    }

    [Fact]
    public void A_push_names_the_folders_of_applications_until_they_are_admitted_again()
    {
        Assert.Equal(0, Run("admit shop -role writer"));
        Assert.Equal(0, Run("push"));
        Assert.DoesNotContain("out of date", _program.Error);

        _folder.Write(ServerPlacement.With(_plan, ServerProcess.Node(0), Alpha with { Address = "127.0.0.83" })
            .Without(ServerProcess.Logger(0)));
        Assert.Equal(0, Run("push"));
        Assert.Contains($"Run admit shop -out {PathOf("shop-keys")}", _program.Error);

        Assert.Equal(0, Run("admit shop"));
        Assert.Equal(0, Run("push"));
        Assert.DoesNotContain("out of date", _program.Error);
    }

    [Fact]
    public void The_last_node_that_an_application_knows_is_not_removed()
    {
        Assert.Equal(0, Run("admit till -role writer"));
        // Only a single machine may have a loopback address, so the Logger must not stay on the first.
        ClusterPlan grown = ServerPlacement.With(_plan, ServerProcess.Node(1), new("beta", "127.0.0.83"))
            .Without(ServerProcess.Logger(0));
        _folder.Write(grown.WithStanding(ServerProcess.Node(1), ServerStanding.Member));

        int code = Run("remove 0");
        Assert.Contains($"Run admit till -out {PathOf("till-keys")}", _program.Error);
        Assert.Equal(1, code);

        Assert.Equal(0, Run("admit till"));
        Assert.Equal(2, Run("remove 0"));
        Assert.Contains("repeat it with -yes", _program.Error);
    }

    [Fact]
    public void A_restore_keeps_the_shared_logger_and_revokes_the_keys_of_a_lost_machine()
    {
        string former = File.ReadAllText(_keys.TrustedOf("node0"));
        _machines.SwitchOff("alpha");

        Restore("-from backup");

        Assert.Equal([Recording], _folder.Read()!.Attachments);
        Assert.Equal("beta", _machines.MachinesThatGot("install_folder"));
        Assert.NotEqual(former, File.ReadAllText(_keys.TrustedOf("node0")));
        Assert.False(File.Exists(_keys.TrustedOf("log0")));
        Assert.Contains("the former servers on alpha are revoked", _program.Error);
        Assert.Contains("keep the data of the former log0 on alpha", _program.Error);
    }

    [Fact]
    public void A_restore_names_the_server_whose_data_is_in_its_way()
    {
        File.Move(_folder.PathOf("plan"), _folder.PathOf("plan.old"));
        File.WriteAllText(PathOf("hosts"), "beta 127.0.0.83\n");
        _machines.Respond("beta.probe", "stopped");

        Assert.Equal(1, Run($"boot 1 -on systemd:hosts -port 1570 -rsh {_machines.Rsh} -from backup"));

        Assert.Contains("that of node0 on beta", _program.Error);
    }

    [Fact]
    public void A_failed_restore_leaves_the_former_cluster_its_keys_and_its_machines()
    {
        string former = File.ReadAllText(_keys.TrustedOf("node0"));

        Restore("-from backup", "error: the backup is damaged", "5");

        Assert.Equal(former, File.ReadAllText(_keys.TrustedOf("node0")));
        Assert.DoesNotContain("rase those machines", _program.Error);
    }

    [Fact]
    public void A_restore_does_not_choose_the_cluster_of_an_old_folder_if_that_has_an_heir()
    {
        Restore("-from s3://acme/shop", $"error: choose cluster {FormerId}, cluster new (heir of {FormerId})", "2");

        Assert.DoesNotContain("-cluster=", Assert.Single(_machines.CallsOf("fill_with")));
    }

    [Fact]
    public void A_corrected_first_boot_sends_nothing_to_a_machine_of_another_cluster()
    {
        _folder.Write(_plan with { HasFormed = false, IsAbandoned = true, Attachments = [] });
        File.WriteAllText(PathOf("hosts"), "beta 127.0.0.83\n");
        _machines.Respond("beta.look_at_folder", "1 foreign", "1 foreign");

        Assert.Equal(1, Run($"boot 1 -on systemd:hosts -port 1570 -rsh {_machines.Rsh} -programs programs -yes"));

        Assert.Contains("beta belongs to a cluster", _program.Error);
        Assert.Empty(_machines.CallsOf("try_flags_with"));
    }

    [Fact]
    public void A_recording_can_be_removed_after_its_owner_was_restored_on_other_machines()
    {
        var owner = new ClusterFolder(Directory.CreateDirectory(PathOf("owner")).FullName);
        var beta = new ClusterHost("beta", "127.0.0.83");
        ClusterPlan restored = _plan.Processes.Aggregate(_plan, (plan, one) => ServerPlacement.With(plan, one, beta));
        owner.Write(restored with { Attachments = [] });
        _folder.Write(_plan with { Attachments = [Recording with { OtherFolder = owner.Path }] });

        Assert.Equal(2, Run("remove prod-log0 -of owner"));

        Assert.Contains("removes prod-log0. If you mean that, repeat it with -yes", _program.Error);
    }

    [Fact]
    public void A_restore_beside_a_cluster_that_still_runs_changes_neither_its_keys_nor_its_logger()
    {
        string former = File.ReadAllText(_keys.TrustedOf("node0"));
        _machines.Respond("alpha.probe", "4711");

        Restore("-from backup");

        Assert.Empty(_folder.Read()!.Attachments);
        Assert.Equal(former, File.ReadAllText(_keys.TrustedOf("node0")));
        Assert.Contains("the former node0 still runs on alpha", _program.Error);
    }

    [Fact]
    public void A_restore_from_a_bucket_with_several_clusters_takes_that_of_the_folder()
    {
        Restore("-from s3://acme/shop", $"error: choose one of other-id, {FormerId}", "2");

        Assert.Single(_machines.CallsOf("fill_with"), call => call.Contains($"-cluster={FormerId}"));
    }

    [Theory]
    [InlineData(FormerId, false)]
    [InlineData("other-id", true)]
    public void A_restore_of_another_cluster_goes_on_with_a_warning(string id, bool warns)
    {
        Restore("-from s3://acme/shop", $"state of cluster {id} at index 7", "0");

        Assert.Equal("beta", _machines.MachinesThatGot("start_server"));
        Assert.Equal(warns, _program.Error.Contains($"this is not the state of {FormerId}"));
    }

    [Fact]
    public void A_restored_DiskStorage_gets_the_number_of_slots_from_its_data()
    {
        _machines.Respond("say_base", "slots 500,1024");

        Restore("-from backup -program DiskStorage");

        Assert.Equal(["-slots=500"], _folder.Read()!.Flags);
        Assert.Contains("-slots=500", Assert.Single(_machines.CallsOf("start_server")));
    }

    [Fact]
    public void A_restore_does_not_choose_a_cluster_by_the_plan_that_an_earlier_restore_has_left()
    {
        string older = File.ReadAllText(_folder.PathOf("plan"));
        _folder.Write(_plan.WithOtherCluster(0, "heir"));
        File.WriteAllText(_folder.PathOf("plan"), older);

        Restore("-from s3://acme/shop", $"error: choose one of heir, {FormerId}", "2");

        Assert.DoesNotContain("-cluster=", Assert.Single(_machines.CallsOf("fill_with")));
    }

    [Theory]
    [InlineData("the same machine", true)]
    [InlineData("its data is gone", false)]
    [InlineData("a machine that has left", false)]
    [InlineData("a clone", false)]
    public void All_servers_follow_their_machine_to_a_new_address(string found, bool follow)
    {
        string key = File.ReadLines(_keys.PublicOf("node0")).Single(line => line.Contains("public-key"));
        _machines.Respond("alpha.identify", "boot", key);
        _machines.Respond(
            "beta.identify", found == "a clone" ? "other" : "boot", found == "a machine that has left" ? "old" : key);
        _machines.Respond("beta.probe", found == "its data is gone" ? ["absent"] : ["4711", "4712"]);

        _program.Run(["cluster", "-dir", "prod", "launch", "0", "-host", "beta 127.0.0.83", "-wait", "0"]);

        Assert.Equal([follow ? new("beta", "127.0.0.83") : Alpha], _folder.Read()!.Machines);
        Assert.Equal(FormerId, _folder.Read()!.Groups[0].ClusterId);
        Assert.Equal(follow ? 2 : 0, _machines.CallsOf("start_server").Count(call => call.Contains("127.0.0.83:")));
    }

    [Theory]
    [InlineData(false, "log1")]
    [InlineData(true, "")]
    public void A_logger_that_has_stayed_is_told_the_new_address_of_a_node_if_no_other_responds(
        bool responds, string told)
    {
        ClusterPlan plan = ServerPlacement.With(_plan, ServerProcess.Node(1), new("moved", "moved"));
        plan = ServerPlacement.With(plan, ServerProcess.Logger(1), new("stayed", "stayed"));
        plan = ServerPlacement.With(plan, ServerProcess.Logger(2), new("lost", "lost"));
        Observation[] others =
        [
            new(ServerProcess.Node(0), ProcessState.Running) { Responds = responds },
            new(ServerProcess.Logger(0), ProcessState.Running),
            // An interrupted command may have stopped it.
            new(ServerProcess.Logger(1), ProcessState.Stopped),
            new(ServerProcess.Logger(2), ProcessState.Unreachable),
        ];

        var move = new MachineMove(plan, [ServerProcess.Node(1)], others);

        Assert.Equal(told, string.Join(' ', move.StrandedLoggers.Select(one => one.Name)));
        Assert.Equal(responds, move.Contacts.Contains(ServerProcess.Node(0)));
    }

    [Fact]
    public void A_server_whose_machine_has_missed_the_rotation_of_its_key_gets_a_new_one_from_collect()
    {
        _folder.Write(_plan.With(_plan.Find(ServerProcess.Logger(0))! with { Host = new("beta", "127.0.0.83") }));
        Assert.Equal(0, Run("push"));
        Keep("beta", ["keys/log0.key_secret", "keys/log0.key", "plan"]);
        File.Delete(_keys.SecretOf("log0"));
        _keys.Ensure("log0", KeyRole.Observer);
        Assert.Equal(0, Run("push"));
        Keep("alpha", ["keys/node0.key_secret", "plan"]);
        Directory.Delete(_folder.Path, recursive: true);
        // A boot that was refused for want of the folder leaves this.
        Directory.CreateDirectory(_folder.Path);
        File.WriteAllText(_folder.PathOf("plan.lock"), "");

        Assert.Equal(0, Collect());

        Assert.Equal(
            KeyFile.Read(_keys.TrustedOf("log0")).Fingerprint, KeyFile.Read(_keys.SecretOf("log0")).Fingerprint);
    }

    [Fact]
    public void A_shared_logger_that_is_ahead_of_the_folder_is_named_with_the_file_of_this_cluster()
    {
        Assert.Equal(0, Run("push"));
        string first = File.ReadLines(_folder.PathOf(FolderRevisions.FileName)).First();
        _machines.Respond("shared.look_at_folder", first, "2 later");

        Assert.Equal(1, Run("push"));

        Assert.Contains("delete /etc/chorus-guests/prod-log0/keys/revisions", _program.Error);
    }

    [Fact]
    public void A_lost_folder_gets_the_newest_grants_of_its_own_machines_and_the_secrets_of_all()
    {
        _folder.Write(_plan.With(_plan.Find(ServerProcess.Logger(0))! with { Host = new("beta", "127.0.0.83") }));
        Assert.Equal(0, Run("admit shop -role writer"));
        Assert.Equal(0, Run("push -renew"));
        string[] ofAlpha = ["keys/node0.key_secret", "tls/127.0.0.81.pem", "plan"];
        string[] ofBeta = ["keys/log0.key_secret", "tls/127.0.0.83.pem", "plan"];
        string[] ofShared = ["keys/prod-log0.key_secret", "tls/127.0.0.82.pem"];
        Keep("alpha", [.. ofAlpha, "keys/trusted/../../../outside"]);
        _keys.Discard("shop");
        Assert.Equal(0, Run("push"));
        Keep("beta", ofBeta);
        Keep("shared", [.. ofShared, "keys/trusted/intruder.key"]);
        string[] names = [.. ofAlpha, .. ofBeta, .. ofShared];
        string[] Read() => [.. names.Select(name => File.ReadAllText(_folder.PathOf(name)))];
        string[] before = Read();
        Assert.Equal(1, Collect());
        Directory.Delete(_folder.Path, recursive: true);

        Assert.Equal(0, Collect());

        Assert.Equal(before, Read());
        Assert.True(File.Exists(_keys.SecretOf(Keyring.ClientName)));
        Assert.DoesNotContain([_keys.TrustedOf("shop"), _keys.TrustedOf("intruder"), PathOf("outside")], File.Exists);
    }

    [Fact]
    public void A_folder_is_collected_without_one_of_its_machines_only_on_request()
    {
        _folder.Write(_plan.With(_plan.Find(ServerProcess.Logger(0))! with { Host = new("beta", "127.0.0.83") }));
        Assert.Equal(0, Run("push"));
        Keep("alpha", ["plan"]);
        _machines.SwitchOff("beta");
        Directory.Delete(_folder.Path, recursive: true);

        Assert.Equal(2, Collect());
        Assert.False(Directory.Exists(_folder.Path));

        Collect("-yes");
        Assert.NotNull(_folder.Read());
    }

    [Fact]
    public void After_a_fork_collect_keeps_what_either_copy_has_withdrawn_or_admitted()
    {
        _folder.Write(_plan.With(_plan.Find(ServerProcess.Logger(0))! with { Host = new("beta", "127.0.0.83") }));
        Assert.Equal(0, Run("admit shop -role writer"));
        Assert.Equal(0, Run("admit till -role writer"));
        Dictionary<string, string> before = Directory.GetFiles(_keys.Folder, "*", SearchOption.AllDirectories)
            .ToDictionary(path => path, File.ReadAllText);
        _keys.Discard("shop");
        Assert.Equal(0, Run("admit till -role reader"));
        KeepWithRevisions("alpha");
        Directory.Delete(_keys.TrustedFolder, recursive: true);
        Directory.CreateDirectory(_keys.TrustedFolder);
        foreach ((string path, string text) in before)
            KeyFile.Write(path, text);
        Assert.Equal(0, Run("admit one -role reader"));
        Assert.Equal(0, Run("admit two -role reader"));
        KeepWithRevisions("beta");
        Directory.Delete(_folder.Path, recursive: true);
        RespondWithRevisions();

        Assert.Equal(0, Collect());

        Assert.DoesNotContain([_keys.TrustedOf("shop"), _keys.TrustedOf("till"), _keys.TokenOf("till")], File.Exists);
        Assert.All([_keys.TrustedOf("two"), Path.Combine(_keys.TrustedFolder, "shop.revoked")], AssertExists);
        Assert.Contains("beta and alpha were changed from different copies", _program.Error);
    }

    [Theory]
    [InlineData("'beta'", "'-oPort=2222'")]
    [InlineData("'beta'", "'root@-oPort=2222'")]
    [InlineData("'beta'", "'`true`'")]
    [InlineData("'shared'", "'-oPort=2222'")]
    [InlineData("'127.0.0.83'", "'../../outside'")]
    [InlineData("'systemd:hosts'", "'local'")]
    [InlineData("'Kvstore'", "'sh'")]
    public void Collect_asks_nobody_else_if_a_machine_has_changed_the_plan(string word, string changed)
    {
        _folder.Write(_plan.With(_plan.Find(ServerProcess.Logger(0))! with { Host = new("beta", "127.0.0.83") }));
        Assert.Equal(0, Run("push"));
        File.WriteAllText(_folder.PathOf("plan"), File.ReadAllText(_folder.PathOf("plan")).Replace(word, changed));
        Keep("alpha", ["plan"]);
        Directory.Delete(_folder.Path, recursive: true);

        Assert.Equal(1, Collect("-yes"));

        Assert.Contains("the plan on alpha is not valid", _program.Error);
        Assert.Equal("alpha", _machines.MachinesThatGot("pack_folder"));
    }

    private int Collect(params string[] more) =>
        _program.Run(["cluster", "collect", "-dir", "prod", "-host", "alpha", "-rsh", _machines.Rsh, .. more]);

    private static void AssertExists(string path) => Assert.True(File.Exists(path), path);

    private void KeepWithRevisions(string host)
    {
        Keep(host, ["plan"]);
        _revisions[host] = File.ReadAllLines(_folder.PathOf(FolderRevisions.FileName));
    }

    // From now on the machines refuse a folder that lacks their last revision.
    private void RespondWithRevisions()
    {
        foreach ((string host, string[] lines) in _revisions)
            _machines.Respond($"{host}.look_at_folder", lines[0], lines[^1]);
    }

    // Gives a machine the present grants, and some further files.
    private void Keep(string host, string[] names)
    {
        IEnumerable<string> shared = _keys.FilesFor([]).Select(file => Path.GetRelativePath(_folder.Path, file));
        using var archive = new MemoryStream();
        using (var tar = new TarWriter(archive, leaveOpen: true))
        {
            foreach (string name in shared.Concat(names).Append(FolderRevisions.FileName))
            {
                string text = File.Exists(_folder.PathOf(name)) ? File.ReadAllText(_folder.PathOf(name)) : "";
                var content = new MemoryStream(Encoding.UTF8.GetBytes(text));
                tar.WriteEntry(new GnuTarEntry(TarEntryType.RegularFile, $"./{name}") { DataStream = content });
            }
        }
        _machines.Respond($"{host}.pack_folder", Convert.ToBase64String(archive.ToArray()));
    }

    // On the new machine beta. Nothing runs there, so the command fails once it has started the node.
    private void Restore(string options, params string[] output)
    {
        File.Move(_folder.PathOf("plan"), _folder.PathOf("plan.old"));
        File.WriteAllText(PathOf("hosts"), "beta 127.0.0.83\n");
        _machines.Respond("beta.probe", "absent");
        _machines.Respond("beta.look_at_folder", "absent");
        _machines.Respond("fill_with", output is [] ? ["0"] : output);
        Assert.Equal(1, Run($"boot 1 -on systemd:hosts -port 1570 -rsh {_machines.Rsh} -programs programs {options}"));
    }

    private int Run(string line) => _program.Run(["cluster", "-dir", "prod", .. line.Split(' ')]);

    private string PathOf(string name) => Path.Combine(_program.Folder, name);
}
