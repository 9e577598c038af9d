using System.Text.Json.Nodes;
using Chorus.Client.Cluster;
using Chorus.Client.Commands;
using Chorus.Common.Health;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Chorus.Tests.Shards;
using Google.Protobuf;

namespace Chorus.Tests.Health;

/// <summary>Every view shows each finding as the catalogue says.</summary>
public sealed class FindingViewTests : IDisposable
{
    // These depend on the flags or on the keyring of Client, and have tests of their own.
    private static readonly string[] OfTheCaller =
        ["server_down", "old_key_trusted", "key_without_role", "grants_differ", "consumer_not_granted"];

    private readonly HealthScene _scene = new();

    public static TheoryData<string> Codes => [.. FindingConditions.Codes];

    public void Dispose() => _scene.Dispose();

    [Fact]
    public void Every_code_of_the_catalogue_has_a_condition() => Assert.Equal(
        FindingCatalogue.All.Select(kind => kind.Code).Order(), FindingConditions.Codes.Concat(OfTheCaller).Order());

    [Fact]
    public void A_healthy_cluster_has_no_finding_in_any_view()
    {
        _scene.Start();

        Assert.Equal((0, 0, 0), (Run("doctor"), Run("status", "-check"), Run("wait", "-time=0")));
        Assert.Equal("good", (string?)Top()["summary"]!["kind"]);
        Assert.Empty(_scene.FailingChecks());
        Assert.DoesNotContain("chorus_finding", _scene.Metrics());
    }

    [Theory]
    [MemberData(nameof(Codes))]
    public async Task Every_view_treats_a_finding_as_the_catalogue_says(string code)
    {
        FindingKind kind = FindingCatalogue.All.Single(kind => kind.Code == code);
        bool isShownEverywhere = kind.Source != FindingSource.Doctor;
        await FindingConditions.CauseAsync(code, _scene);
        _scene.Start();

        Assert.Equal(4, Run("doctor", "-o=json"));
        JsonNode found = FindingsIn(JsonNode.Parse(_scene.Program.Out)!).First(one => (string?)one["code"] == code);
        Assert.Equal(kind.SeverityName, (string?)found["severity"]);
        Assert.NotEmpty($"{found["message"]}");

        Assert.Equal(kind.FailsCheck ? 4 : 0, Run("status", "-check"));
        Assert.Equal(isShownEverywhere, _scene.Program.Out.Contains($"[{code}]"));
        Assert.Equal(kind.HoldsWait ? 4 : 0, Run("wait", "-time=0"));

        // The live page gets the same picture as top.
        JsonNode picture = Top();
        string tone = kind.Severity switch { Severity.Critical => "bad", Severity.Warning => "warn", _ => "good" };
        Assert.Equal(tone, (string?)picture["summary"]!["kind"]);
        Assert.Equal(isShownEverywhere, FindingsIn(picture).Any(one => (string?)one["code"] == code));

        // The leader's disk fails its check as any other disk does.
        string? check = kind == FindingCatalogue.LeaderStalled ? ReadyChecks.Writes : kind.ReadyCheck;
        Assert.Equal(check is null ? [] : [check], _scene.FailingChecks());
        Assert.Equal(
            kind.Source == FindingSource.Server,
            _scene.Metrics().Contains($"chorus_finding{{code=\"{code}\",severity=\"{kind.SeverityName}\"}}"));
    }

    [Fact]
    public void A_Logger_whose_archive_hangs_names_the_file_and_is_not_ready()
    {
        _scene.LoggerCall = new PendingFileCall(FileCallKind.Write, "topics/7", 11_000_000);
        _scene.Start();

        Assert.Equal(4, Run("status", "-check"));
        Assert.Contains("the disk of log does not respond: it waits for topics/7", _scene.Program.Error);
        Assert.Equal([ReadyChecks.Logger], _scene.FailingChecks());
    }

    [Fact]
    public void A_lack_of_descriptors_is_not_blamed_on_the_disk()
    {
        _scene.Leader.DiskHangs = true;
        _scene.LeaderFacts = new() { Process = new() { IsOutOfDescriptors = true } };
        _scene.Start();

        Assert.Equal(4, Run("doctor"));
        Assert.Contains("no file descriptor left", _scene.Program.Out);
        Assert.DoesNotContain("the disk of", _scene.Program.Out);
    }

    [Theory]
    [InlineData(true, "no disk space left")]
    [InlineData(false, "no memory left")]
    public async Task A_leader_without_room_for_messages_names_what_it_lacks(bool isDurable, string text)
    {
        await FindingConditions.CauseAsync("publishes_refused", _scene);
        _scene.Leader.Durable = isDurable;
        _scene.Start();

        Assert.Equal(4, Run("status", "-check"));
        Assert.Contains(text, _scene.Program.Out + _scene.Program.Error);
    }

    [Fact]
    public void A_code_of_a_newer_server_counts_by_its_severity()
    {
        _scene.Start();
        var unknown =
            new ListedFinding { Code = "fan_broken", Severity = Severity.Warning, Node = "b", Message = "hot" };
        _scene.Follower.Findings = new FindingList { Examined = true, Findings = { unknown } }.ToByteString();

        Assert.Equal(4, Run("status", "-check"));
        Assert.Contains("warning   hot [fan_broken]", _scene.Program.Out);
    }

    [Fact]
    public async Task A_voter_of_another_group_fails_the_check_and_is_named_with_its_group()
    {
        MemoryGroups groups = await _scene.ShardAsync();
        await groups.SettleAsync();
        Status leader = _scene.Leader.Clone();
        _scene.OtherGroup = new ClusterStatus { Nodes = [new NodeStatus("a", "b:1", leader)] };
        _scene.Start();

        Assert.Equal((4, 4), (Run("wait", "-time=0"), Run("status", "-check")));
        Assert.Contains("group b: c (voter) does not answer [voter_down]", _scene.Program.Out);
        Assert.Equal("Group b: A voter does not answer.", (string?)Top()["summary"]!["text"]);
    }

    [Fact]
    public void What_a_replica_that_is_cut_off_believes_of_the_cluster_does_not_count()
    {
        _scene.Follower.CommitsHang = true;
        _scene.Silence("b");
        _scene.Start();

        Assert.Equal("warn", (string?)Top()["summary"]!["kind"]);
    }

    [Fact]
    public void A_replica_that_was_just_removed_does_not_fail_the_check()
    {
        foreach (Status replica in _scene.Replicas.Values)
            replica.Members.RemoveAt(1);
        _scene.FollowerFacts = new ReplicaFacts { LeaderlessMicros = 6_000_000 };
        _scene.Start();

        Assert.Equal(0, _scene.Program.Run("status", "-check", "-servers", ":11000,:11001"));
    }

    [Fact]
    public void A_replica_that_has_restarted_does_not_hide_a_stalled_consumer()
    {
        _scene.AddConsumer(new ConsumerProgress { StalledSeconds = 1_000 });
        _scene.Leader.Topics = ByteString.Empty;
        _scene.Start();

        Assert.Single(FindingsIn(Top()), finding => (string?)finding["code"] == "consumer_stalled");
    }

    [Theory]
    [InlineData("-only", "-servers=:11000,:11009")]
    [InlineData("-recov=:14000,:14009", "-timeout=1")]
    public void A_named_server_that_is_down_fails_the_check(string flag, string other)
    {
        _scene.Start();

        Assert.Equal(4, _scene.Program.Run("status", "-check", flag, other));
        Assert.Contains("009 does not answer [server_down]", _scene.Program.Out);
    }

    [Fact]
    public void The_keyring_is_examined_for_old_keys_and_keys_without_a_role()
    {
        using var folder = new TemporaryDirectory();
        string trusted = Directory.CreateDirectory(Path.Combine(folder.Path, Keyring.TrustFolder)).FullName;
        File.WriteAllText(Path.Combine(trusted, "node0.old.key"), "");
        KeyFile.Make("alice").WritePublic(Path.Combine(trusted, "alice.key"));

        IEnumerable<Finding> findings = SetupAdvice.Keys(new ClusterStatus { Nodes = [] }, folder.Path);

        Assert.Equal(["old_key_trusted", "key_without_role"], findings.Select(finding => finding.Kind.Code));
    }

    [Theory]
    [InlineData("voter_down", "cluster")]
    [InlineData("logger_down", "cluster")]
    [InlineData("disk_full", "cluster")]
    [InlineData("messages_missing", "cluster")]
    [InlineData("clock_differs", "b")]
    public async Task Doctor_says_what_a_finding_is_about_as_its_releases_did(string code, string about)
    {
        await FindingConditions.CauseAsync(code, _scene);
        _scene.Start();

        Run("doctor", "-o=json");

        JsonNode found = FindingsIn(JsonNode.Parse(_scene.Program.Out)!).First(one => (string?)one["code"] == code);
        Assert.Equal(about, (string?)found["about"]);
    }

    [Theory]
    [InlineData("voter_not_replicating", true)]
    [InlineData("reads_stalled", true)]
    [InlineData("commits_hang", true)]
    [InlineData("voter_down", false)]
    [InlineData("link_broken", false)]
    [InlineData("publishes_refused", false)]
    [InlineData("messages_missing", false)]
    [InlineData("no_room_for_messages", false)]
    [InlineData("memory_quota_reached", false)]
    [InlineData("clock_differs", false)]
    [InlineData("versions_differ", false)]
    [InlineData("logger_not_recording", false)]
    public async Task An_upgrade_restarts_c_only_if_the_other_voters_can_go_on(string code, bool waits)
    {
        await FindingConditions.CauseAsync(code, _scene);
        _scene.Start();
        Run("status", "-o=json");
        JsonObject json = JsonNode.Parse(_scene.Program.Out)!.AsObject();

        Assert.Equal(waits, new GroupStatus(json, null).Problems(["a", "b"], 10).Any());
    }

    [Fact]
    public async Task An_upgrade_does_not_restart_the_leader_while_the_others_cannot_hear_each_other()
    {
        await FindingConditions.CauseAsync("link_broken", _scene);
        _scene.Start();
        Run("status", "-o=json");
        JsonObject json = JsonNode.Parse(_scene.Program.Out)!.AsObject();
        var status = new GroupStatus(json, null);
        Assert.Equal(["b has just started", "b does not hear from c"], status.Problems(["b", "c"], 10));

        foreach (JsonNode? node in json["nodes"]!.AsArray())
            node!["uptime_s"] = 3ul;

        Assert.Equal(["b does not hear from c"], status.Problems(["b", "c"], 10));
        Assert.Equal(["b", "c"], status.Voters.Where(status.HasBrokenLink));
    }

    [Fact]
    public void Ages_are_measured_in_the_time_of_the_log()
    {
        DateTimeOffset now = DateTimeOffset.UtcNow;
        TimeSpan lag = TimeSpan.FromDays(3);
        long logMicros = (now - lag).ToUnixTimeMilliseconds() * 1_000;
        _scene.AddConsumer(new() { Lost = 3, LostMicros = logMicros }, new JobCounts { OldestMicros = logMicros });
        _scene.Leader.ClockAheadMs = (long)lag.TotalMilliseconds;

        Assert.Equal("consumer_losing_messages", Assert.Single(ConsumerFindings.Of(_scene.Leader, now)).Kind.Code);
        Assert.InRange((long)TopicStatus.Json(_scene.Leader)!["lags"]![0]!["jobs"]!["oldest_seconds"]!, 0, 3_600);
    }

    [Fact]
    public void A_caller_with_a_prefix_limit_gets_the_codes_of_findings_but_no_names_of_topics()
    {
        var caller = new Principal("shop", "reader", ["orders"], hasToken: true);
        _scene.Leader.ReachedLimits["it could not compact topic payroll"] = "Trim payroll";
        _scene.Start();
        var losing = new Following { Notice = "of payroll", Counters = { [LoggerStatus.MissingMessages] = 1 } };
        var log = new LogDescription { Id = "log", Following = losing };
        losing.Findings = LoggerFindings.Encode(log, _scene.Logger!, new ProcessFacts(), null, hasDeleted: false);

        Status replica = VisibleTopics.For(_scene.Leader, caller);
        string json = StatusJson.Of(new ClusterStatus
        {
            Nodes = [new NodeStatus("a", "a:1", replica)],
            Loggers = [new LoggerStatus("log", "log:1", VisibleTopics.For(log, caller))],
        }).ToJsonString();

        Assert.Contains("limit_reached", json);
        Assert.Contains("messages_lost", json);
        Assert.DoesNotContain("payroll", $"{json}{replica.ReachedLimits}");
    }

    [Theory]
    [InlineData("orders", true)]
    [InlineData("payroll", false)]
    public void The_console_shows_a_notice_only_to_callers_who_may_read_it(string prefix, bool isShown)
    {
        _scene.AddConsumer(new() { Paused = true });
        var cluster = new ClusterStatus { Nodes = [new NodeStatus("a", "a:1", _scene.Leader)] };
        var caller = new Principal("shop", "reader", [prefix], hasToken: true);

        ClusterPicture picture = ClusterPicture.Of(cluster, null, DateTimeOffset.UtcNow).For(caller);

        Assert.Equal(isShown, picture.Findings.Any(finding => finding.Kind.Code == "consumer_paused"));
    }

    private int Run(params string[] command) => _scene.Program.Run([.. command, "-servers", ":11000"]);

    private JsonNode Top()
    {
        Assert.Equal(0, Run("top", "-count=1", "-o=json"));
        return JsonNode.Parse(_scene.Program.Out)!;
    }

    private static IEnumerable<JsonNode> FindingsIn(JsonNode json) => json["findings"]!.AsArray().OfType<JsonNode>();
}
