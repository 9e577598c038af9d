using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Chorus.Client.Commands;
using Chorus.Common.Health;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Log;

namespace Chorus.Tests.ClientProgram;

/// <summary><c>top</c>, <c>wait</c> and <c>doctor</c>.</summary>
public sealed class LookingTests : IDisposable
{
    private static readonly string[] Ids = ["a", "b", "c"];

    private readonly ProgramRun _program = new();

    public LookingTests()
    {
        foreach (string id in Ids)
            _program.Cluster.Statuses[AddressOf(id)] = StatusOf(id);
    }

    public void Dispose() => _program.Dispose();

    [Fact]
    public void Top_shows_who_leads_and_how_far_everybody_is()
    {
        Assert.Equal(0, _program.Run("top", "-servers", ":11000", "-count", "2", "-every", "0.1"));
        string[] lines = _program.Out.Split('\n');
        Assert.StartsWith("a leads, and all 3 voters answer.", lines[0], StringComparison.Ordinal);
        Assert.Matches(@"^a +leader +10 +0 +0\.000 ", lines[4]);
        Assert.Matches(@"^└ b +follower +10 +4 +2\.000 ", lines[5]);
        Assert.Equal(0, _program.Run("top", "-servers", ":11000", "-count", "1", "-o", "json"));
        Assert.Equal("a", (string?)JsonNode.Parse(_program.Out)!["leader"]);
        _program.Cluster.Statuses.Clear();
        Assert.Equal(3, _program.Run("top", "-servers", ":11000"));
    }

    [Fact]
    public void Wait_ends_when_the_cluster_is_as_wanted_and_says_why_it_is_not()
    {
        Assert.Equal(0, _program.Run("wait", "-servers", ":11000"));
        Assert.Equal(0, _program.Run("wait", "-servers", ":11000", "-lag", "2s"));
        Assert.Equal(4, _program.Run("wait", "-servers", ":11000", "-lag", "1500ms", "-time", "0"));
        Assert.Contains("b is 4 entries behind", _program.Error, StringComparison.Ordinal);
        Assert.Equal(2, _program.Run("wait", "-lag", "soon"));
        _program.Cluster.Statuses.Remove(AddressOf("c"));
        Assert.Equal(4, _program.Run("wait", "-healthy", "-servers", ":11000", "-time", "0"));
        Assert.Contains("c (voter) does not answer", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void Wait_can_wait_for_nodes_that_are_not_voters_yet()
    {
        Assert.Equal(0, _program.Run("wait", "-servers", ":11000", "-voters", "3"));
        foreach (string id in Ids)
            _program.Cluster.Statuses[AddressOf(id)].Members[2].Member.Kind = Member.Types.Kind.Learner;
        Assert.Equal(0, _program.Run("wait", "-servers", ":11000", "-voters", "2", "-time", "0"));
        Assert.Equal(4, _program.Run("wait", "-servers", ":11000", "-voters", "3", "-time", "0"));
        Assert.Contains("the cluster has 2 voters, not 3", _program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_doctor_finds_nothing_in_a_healthy_cluster()
    {
        _program.Reach = Reached;
        Assert.Equal(0, _program.Run("doctor", "-servers", ":11000"));
        Assert.Equal("nothing found: 3 members checked\n", _program.Out);
    }

    [Fact]
    public void A_doctor_advises_a_logger_and_then_a_bucket_only_on_several_machines()
    {
        Status leader = StatusOf("a");
        ClusterStatus status = new() { Nodes = [new NodeStatus("a", AddressOf("a"), leader)] };
        Assert.Null(SetupAdvice.MissingCopies(status));

        leader.Members[0].Member.ClientAddress = "alpha:11000";
        leader.Members[1].Member.ClientAddress = "beta:11000";
        Assert.Contains("has no Logger", SetupAdvice.MissingCopies(status), StringComparison.Ordinal);

        leader.Members.Add(new MemberStatus { Member = new() { Id = "log", Kind = Member.Types.Kind.Observer } });
        var logger = new LogDescription { Following = new() };
        status = status with { Loggers = [new LoggerStatus("log", "gamma:14000", logger)] };
        Assert.Contains("no Logger uploads", SetupAdvice.MissingCopies(status), StringComparison.Ordinal);

        logger.Following.Counters[LoggerStatus.RestorableIndex] = 0;
        Assert.Null(SetupAdvice.MissingCopies(status));
    }

    [Fact]
    public void A_doctor_finds_doors_without_keys_and_old_keys()
    {
        Status leader = StatusOf("a");
        leader.Members[1].Member.ClientAddress = "10.0.0.2:11000";
        ClusterStatus status = new() { Nodes = [new NodeStatus("a", AddressOf("a"), leader)] };
        Finding open = Assert.Single(SetupAdvice.Keys(status, folder: null));
        Assert.Contains("anyone who can reach b can read and write", open.Message, StringComparison.Ordinal);

        using var folder = new TemporaryDirectory();
        Assert.Empty(SetupAdvice.Keys(status, folder.Path));
        string trusted = Directory.CreateDirectory(Path.Combine(folder.Path, "trusted")).FullName;
        File.WriteAllText(Path.Combine(trusted, "node0.old.key"), "");
        Assert.Contains("node0.old.key", Assert.Single(SetupAdvice.Keys(status, folder.Path)).Message);
    }

    [Fact]
    public void A_doctor_names_a_cure_for_each_finding()
    {
        DurationHistogram flushes = DurationHistogram.OfShort();
        flushes.Add(200_000, 1_000);
        Status second = _program.Cluster.Statuses[AddressOf("b")];
        second.Durations["chorus_flush_duration_seconds"] = flushes.Describe();
        (second.ClockAheadMs, second.Version, second.Durable) = (4_000, "0.1.0", false);
        second.FeedAddress = "nowhere:16001";
        _program.Reach = Reached with
        {
            LookUp = (host, _) => host == "nowhere"
                ? Task.FromException<IPAddress[]>(new SocketException((int)SocketError.HostNotFound))
                : Task.FromResult<IPAddress[]>([IPAddress.Loopback]),
            Connect = (_, port, _) => port == 11002
                ? Task.FromException(new SocketException((int)SocketError.ConnectionRefused))
                : Task.CompletedTask,
        };
        Assert.Equal(4, _program.Run("doctor", "-servers", ":11000", "-o", "json"));
        JsonArray findings = JsonNode.Parse(_program.Out)!["findings"]!.AsArray();
        Assert.Equal(
            [
                "b: its clock is 4 s ahead of the time in the log",
                "b: its log is in memory: a restart loses the writes that it acknowledged",
                "the members run several versions: 0.1.0 (b), 0.2.0 (a, c)",
                "b: 1% of its disk flushes since its start took 204 ms or longer",
                "b: the name nowhere does not resolve on this machine",
                "c: 127.0.0.1:11002, its -port, does not accept connections from this machine",
            ],
            findings.Select(finding => $"{finding!["message"]}"));
        Assert.Equal(["b", "b", "cluster", "b", "b", "c"], findings.Select(finding => $"{finding!["about"]}"));
        Assert.All(findings, finding => Assert.NotEmpty($"{finding!["cure"]}"));
    }

    [Fact]
    public void A_doctor_draws_no_conclusion_from_the_few_flushes_of_a_start()
    {
        _program.Reach = Reached;
        DurationHistogram flushes = DurationHistogram.OfShort();
        flushes.Add(200, 30);
        flushes.Add(50_000, 1);
        _program.Cluster.Statuses[AddressOf("b")].Durations["chorus_flush_duration_seconds"] = flushes.Describe();

        Assert.Equal(0, _program.Run("doctor", "-servers", ":11000"));
    }

    [Theory]
    [InlineData("status", "-check")]
    [InlineData("wait", "-time=0")]
    [InlineData("doctor", "-o=json")]
    public void A_cluster_with_a_disk_that_hangs_is_not_healthy(string command, string flag)
    {
        _program.Reach = Reached;
        _program.Cluster.Statuses[AddressOf("b")].DiskHangs = true;

        Assert.Equal(4, _program.Run(command, flag, "-servers", ":11000"));
        Assert.Contains("the disk of b does not respond", _program.Out + _program.Error);
    }

    [Theory]
    [InlineData("status", "-check")]
    [InlineData("wait", "-time=0")]
    [InlineData("doctor", "-o=json")]
    public void A_cluster_whose_commits_hang_is_not_healthy(string command, string flag)
    {
        _program.Reach = Reached;
        foreach (Status member in _program.Cluster.Statuses.Values)
            member.CommitsHang = true;

        Assert.Equal(4, _program.Run(command, flag, "-servers", ":11000"));
        Assert.Contains("none has been committed for over 10 s", _program.Out + _program.Error);
    }

    [Fact]
    public void A_doctor_finds_a_state_near_its_quota_and_a_full_disk()
    {
        _program.Reach = Reached;
        Status second = _program.Cluster.Statuses[AddressOf("b")];
        (second.StateBytes, second.MemoryQuotaBytes, second.DiskFull) = (90 << 20, 100 << 20, true);
        Assert.Equal(4, _program.Run("doctor", "-servers", ":11000"));
        Assert.Contains("b: its state takes 90 % of its memory quota of 100 MiB", _program.Out);
        Assert.Contains("warning   the disk of b is full [disk_full]\n          Make room", _program.Out);
    }

    [Fact]
    public void A_doctor_finds_limits_that_differ_and_a_certificate_that_expires()
    {
        _program.Reach = Reached;
        foreach (Status node in _program.Cluster.Statuses.Values)
            (node.Limits["-valuemax"], node.Limits["-election"], node.MemoryQuotaBytes) = (1_000, 300, 100 << 20);
        Status second = _program.Cluster.Statuses[AddressOf("b")];
        second.MemoryQuotaBytes = 50 << 20;
        Assert.Equal(0, _program.Run("doctor", "-servers", ":11000"));
        (second.Limits["-valuemax"], second.StateBytes) = (500, 45 << 20);
        second.Findings = ReplicaFindings.Encode(
            second, new() { Process = new() { TlsProblem = "the certificate expires", TlsCure = "Replace it" } });
        Assert.Equal(4, _program.Run("doctor", "-servers", ":11000"));
        Assert.Contains("-valuemax differs between the members: 1000 (a, c), 500 (b)", _program.Out);
        Assert.Contains("quota differs between the members: 100.0 MiB (a, c), 50.0 MiB (b)", _program.Out);
        Assert.Contains("b: the certificate expires [certificate_expires]\n          Replace it", _program.Out);
        Assert.DoesNotContain("-election", _program.Out);
    }

    [Theory]
    [InlineData("doctor")]
    [InlineData("status")]
    public void Clocks_that_agree_are_not_blamed_for_the_time_in_the_log(string command)
    {
        _program.Reach = Reached;
        foreach (Status node in _program.Cluster.Statuses.Values)
            node.ClockAheadMs = node.Id == "b" ? -3_500_000 : -3_600_000;
        _program.Run(command, "-servers", ":11000");
        Assert.Contains("the time in the log is 3600.0 s ahead of the clocks", _program.Out);
        Assert.DoesNotContain("Synchronize", _program.Out);
    }

    [Fact]
    public void A_check_does_not_advise_starting_members_that_run()
    {
        _program.Cluster.Statuses[AddressOf("b")].DiskFull = true;
        Assert.Equal(4, _program.Run("status", "-check", "-servers", ":11000"));
        Assert.Contains("Make room", _program.Error);
        _program.Cluster.Statuses.Remove(AddressOf("b"));
        Assert.Equal(4, _program.Run("status", "-check", "-servers", ":11000"));
        Assert.Contains("the leader hears it", _program.Error);
    }

    [Fact]
    public void Without_a_majority_a_doctor_proposes_nothing_that_needs_one()
    {
        _program.Reach = Reached;
        _program.Cluster.Statuses.Remove(AddressOf("a"));
        _program.Cluster.Statuses.Remove(AddressOf("c"));
        Assert.Equal(4, _program.Run("doctor", "-servers", ":11001"));
        Assert.Contains("Start voters until 2 of 3 run", _program.Out);
        Assert.DoesNotContain("members remove", _program.Out);
    }

    private static PortProbe Reached => new()
    {
        LookUp = (_, _) => Task.FromResult<IPAddress[]>([IPAddress.Loopback]),
        Connect = (_, _, _) => Task.CompletedTask,
    };

    private static string AddressOf(string id) => $"127.0.0.1:1100{id[0] - 'a'}";

    private static Status StatusOf(string id)
    {
        var status = new Status
        {
            Id = id,
            Role = id == "a" ? "leader" : "follower",
            Leader = "a",
            Term = 3,
            CommitIndex = 10,
            AppliedIndex = 10,
            LastIndex = 10,
            Digest = "00aa",
            Durable = true,
            Version = "0.2.0",
        };
        foreach (string member in Ids)
            status.Members.Add(new MemberStatus
            {
                Member = new Member { Id = member, Kind = Member.Types.Kind.Voter, ClientAddress = AddressOf(member) },
                MatchIndex = 10,
                RecentlyActive = true,
                LagEntries = id == "a" && member == "b" ? 4u : 0,
                LagMs = id == "a" && member == "b" ? 2_000u : 0,
            });
        return status;
    }
}
