using System.Diagnostics.Metrics;
using System.Text.RegularExpressions;
using Chorus.Common.Feed;
using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Metrics;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Tests.House;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using Member = Chorus.Common.Protocol.Member;

namespace Chorus.Tests.Web;

public sealed partial class MetricTests
{
    [Fact]
    public void What_servers_answer_is_what_the_catalogue_lists()
    {
        MetricSet set = OfReplica();
        LoggerMetrics.AddTo(set, Logger());
        // The web server adds these.
        set.Add("chorus_tls_certificate_start_time_seconds", 0);
        set.Add("chorus_tls_certificate_renewal_time_seconds", 0);
        set.Add("chorus_tls_certificate_expiry_time_seconds", 0);
        // The Kafka port adds this one, which KafkaPortTests reads.
        set.Add("chorus_kafka_limits_reached_total", 0);
        // A Logger adds this one when it has heard a source; LoggerRestoreTests reads it.
        set.Add("chorus_archive_history_messages", 0, ("observer", "log0"));
        Repository.Expect(
            "Add the metric to MetricCatalogue, or remove it there.",
            set.Families.Select(metric => metric.Family.Name).Except(Names).Select(name => $"not listed: {name}")
                .Concat(Names.Except(set.Families.Select(metric => metric.Family.Name))
                    .Select(name => $"not answered: {name}")));
        Repository.Expect(
            "Samples have the labels that the catalogue names.",
            from metric in set.Families
            from sample in metric.Samples
            let labels = string.Join(',', sample.Labels.Select(label => label.Name))
            where labels != metric.Family.Labels
            select $"{metric.Family.Name}: {labels}");
    }

    [Theory]
    [InlineData("monitoring/alerts.yml")]
    [InlineData("monitoring/dashboard.json")]
    public void Alerts_and_dashboard_ask_for_metrics_that_exist(string file)
    {
        HashSet<string> known =
        [
            .. Names, .. Names.Where(name => MetricCatalogue.Find(name).Kind == MetricKind.Histogram)
                .Select(name => name + "_bucket"),
        ];
        string[] asked = [.. NamePattern().Matches(Repository.Read(file)).Select(name => name.Value).Distinct()];
        Assert.True(asked.Length > 8);
        Repository.Expect($"{file} asks for what nobody answers.", asked.Except(known));
    }

    [Fact]
    public void The_manual_lists_each_alert_with_its_severity_and_each_has_a_test()
    {
        string[] rules =
        [
            .. RulePattern().Matches(Repository.Read("monitoring/alerts.yml"))
                .Select(rule => $"{rule.Groups[1]} {rule.Groups[2]}"),
        ];
        string[] listed =
        [
            .. AlertRowPattern().Matches(Repository.Read("docs/monitoring.md")).SelectMany(
                row => row.Groups[1].Captures.Select(name => $"{name} {row.Groups[2]}")),
        ];
        string tests = Repository.Read("monitoring/alerts.test.yml");
        Assert.True(rules.Length > 20);
        Assert.Equal(rules.Order(), listed.Order());
        Assert.All(rules, rule => Assert.Contains($"alertname=\"{rule.Split(' ')[0]}\"", tests));
    }

    [Fact]
    public void The_alert_of_a_severity_leaves_out_exactly_the_findings_that_have_their_own()
    {
        string alerts = Repository.Read("monitoring/alerts.yml");
        FindingKind[] covered = [.. FindingCatalogue.All.Where(kind => kind.Alert is not null)];

        IEnumerable<string> leftOut = LeftOutPattern().Matches(alerts)
            .SelectMany(rule => rule.Groups[2].Value.Split('|').Select(code => $"{rule.Groups[1]} {code}"));

        Assert.Equal(
            covered.Where(kind => kind.Source == FindingSource.Server)
                .Select(kind => $"{kind.SeverityName} {kind.Code}").Order(),
            leftOut.Order());
        Assert.All(covered, kind => Assert.Contains($"- alert: {kind.Alert}\n", alerts));
    }

    [Fact]
    public void Text_is_what_Prometheus_reads()
    {
        var set = new MetricSet();
        set.Add("chorus_info", 1, ("id", "a\"b\\c\nd"));
        set.Add("chorus_member_up", true, ("member", "x"));
        set.Add("chorus_term", 7);
        set.Add("chorus_member_up", false, ("member", "y"));
        DurationHistogram flushes = DurationHistogram.OfShort();
        flushes.Add(50);
        flushes.Add(51, 2);
        flushes.Add(10_000_000);
        set.Add("chorus_flush_duration_seconds", flushes.Describe());
        string text = set.ToText();
        Assert.Contains("chorus_info{id=\"a\\\"b\\\\c\\nd\"} 1\n", text, StringComparison.Ordinal);
        Assert.Contains(
            "# TYPE chorus_member_up gauge\nchorus_member_up{member=\"x\"} 1\nchorus_member_up{member=\"y\"} 0\n", text,
            StringComparison.Ordinal);
        Assert.Contains("_bucket{le=\"5E-05\"} 1\n", text, StringComparison.Ordinal);
        Assert.Contains("_bucket{le=\"0.0001\"} 3\n", text, StringComparison.Ordinal);
        Assert.Contains("_bucket{le=\"1.6384\"} 3\n", text, StringComparison.Ordinal);
        Assert.EndsWith(
            "_bucket{le=\"+Inf\"} 4\nchorus_flush_duration_seconds_sum 10.000152\n"
                + "chorus_flush_duration_seconds_count 4\n", text, StringComparison.Ordinal);
    }

    [Fact]
    public void The_meter_counts_the_same_durations_in_the_same_time()
    {
        DurationHistogram commits = DurationHistogram.OfShort();
        MetricSet Collect()
        {
            var set = new MetricSet();
            set.Add("chorus_term", 7);
            set.Add("chorus_commit_duration_seconds", commits.Describe());
            return set;
        }

        commits.Add(70, 3);
        commits.Add(900, 2);
        using var meter = new ChorusMeter(Collect, [new("id", "meter-test")]);
        (int count, double sum, double term) = (0, 0, 0);
        using var listener = new MeterListener
        {
            InstrumentPublished = (instrument, listener) =>
            {
                if (instrument.Meter.Tags?.Any(tag => Equals(tag.Value, "meter-test")) ?? false)
                    listener.EnableMeasurementEvents(instrument);
            },
        };
        listener.SetMeasurementEventCallback<double>((instrument, value, _, _) =>
        {
            if (instrument.Name == "chorus_commit_duration_seconds")
                (count, sum) = (count + 1, sum + value);
            else if (instrument.Name == "chorus_term")
                term = value;
        });
        listener.Start();
        meter.RecordDurations();
        meter.RecordDurations();
        listener.RecordObservableInstruments();
        Assert.Equal((5, 7), (count, term));
        Assert.Equal(2_010e-6, sum, 9);
    }

    private static IEnumerable<string> Names => MetricCatalogue.All.Select(family => family.Name);

    private static MetricSet OfReplica()
    {
        var status = new Status { Id = "a", Role = "leader", Leader = "a", CommitIndex = 7, LastIndex = 9 };
        status.Details = new ServerDetails { KeysDigest = 1 }.ToByteString();
        status.Shards = new ShardSummary { Group = "a" }.ToByteString();
        var queue = new ConsumerLag { Jobs = new(), Progress = new() };
        var compacted = new TopicUsage { UncompactedBytes = 1 };
        var topics = new TopicSummary { Largest = { compacted }, Lags = { queue }, TimerTopics = { new TimerUsage() } };
        status.Topics = topics.ToByteString();
        status.AddDetails(new ServerDetails { ObserverFindings = { ["Observer"] = 1 } });
        foreach (Member.Types.Kind kind in (Member.Types.Kind[])[Member.Types.Kind.Voter, Member.Types.Kind.Observer])
        {
            status.Members.Add(new MemberStatus
            {
                Member = new Member { Id = $"{kind}", Kind = kind },
                RecentlyActive = true,
                RoundTrip = DurationHistogram.OfShort().Describe(),
            });
        }
        var counters = new ReplicaCounters();
        foreach ((string name, long value) in counters.All().Concat(new SocketCounters().All()))
            status.Counters.Add(name, (ulong)value);
        // Those that a replica adds from elsewhere.
        foreach (string name in (string[])["chorus_peer_messages_refused_total", "chorus_peer_messages_dropped_total",
            "chorus_client_frames_dropped_total", "chorus_requests_refused_not_leader_total",
            "chorus_requests_relayed_total", "chorus_shard_misrouted_writes_total", "chorus_log_written_bytes_total",
            "chorus_shard_spanning_refusals_total"])
            status.Counters.Add(name, 0);
        foreach (string name in (string[])["chorus_flush_duration_seconds", "chorus_commit_duration_seconds",
            "chorus_request_duration_seconds"])
            status.Durations.Add(name, counters.FlushDuration.Describe());
        var set = new MetricSet();
        set.Add("chorus_ready", true);
        ReplicaMetrics.AddTo(set, new ReplicaFigures { Status = status.Examined(), AtMicros = 1 });
        ProcessMetrics.AddTo(set, ".");
        return set;
    }

    private static LoggerView Logger()
    {
        var log = new LogView();
        log.Show(new LogExtent(Guid.NewGuid(), new LogIndex(1), default, []));
        var following = new FollowingView();
        var uploads = new Following();
        new Bucket.UploadStatus { Options = new(), NowMicros = 0 }.AddTo(uploads);
        var ofBucket = uploads.Counters.ToDictionary(one => one.Key, one => (long)one.Value);
        following.Show(
            new FollowingReport { State = "live", Counters = [.. new FollowerCounters().All(), .. ofBucket] });
        var storage = new MemoryStorage();
        using var context = new ZmqContext();
        using var topics =
            new RecordedTopics("log0", storage, log, null, context, new SystemClock(), NullLogger.Instance);
        var view = new LoggerView();
        view.Add(new RecordedLog("log0", ".", storage, log)
        {
            Source = new() { Id = "log0", View = log, Storage = storage, Following = following, Topics = topics },
        });
        return view;
    }

    [GeneratedRegex(@"chorus_finding\{severity=""(\w+)"",\s*code!~""([\w|]+)""")]
    private static partial Regex LeftOutPattern();

    [GeneratedRegex(@"- alert: (\w+).*?severity: (\w+)", RegexOptions.Singleline)]
    private static partial Regex RulePattern();

    [GeneratedRegex(@"^\| (?:`(Chorus\w+)`,? )+\| (\w+) \|", RegexOptions.Multiline)]
    private static partial Regex AlertRowPattern();

    [GeneratedRegex(@"\b(chorus|process)_[a-z0-9_]+")]
    private static partial Regex NamePattern();
}
