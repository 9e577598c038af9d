using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;
using Member = Chorus.Common.Protocol.Member;

namespace Chorus.Tests.LoggerProgram;

/// <summary>What a Logger whose log is up to date says about its messages.</summary>
public sealed class ArchiveLagTests : IDisposable
{
    private const ulong Files = 7;

    private readonly TopicArchive _archive = new(new MemoryStorage(), new MemoryStorage(), keepBytes: null);
    private readonly ArchiveReport _report;
    private long _nowMicros;
    private long? _heardAtMicros;
    private ulong _end;

    public ArchiveLagTests()
    {
        _archive.Load(unixMicros: 0, default);
        _report = new ArchiveReport(_archive);
    }

    public void Dispose() => _archive.Dispose();

    [Fact]
    public void A_new_logger_is_catching_up_until_it_has_the_messages()
    {
        Assert.Equal("catching up", Report().State);
        Hear(end: 800);
        LoggerStatus copying = Report();
        Assert.Equal(("catching up", "it has yet to copy 800 messages"), (copying.State, copying.Following!.Notice));
        Assert.Equal(1ul, copying.Counter(LoggerStatus.FirstCopy));
        Reach(800);
        LoggerStatus done = Report();
        Assert.Equal(("live", 0ul, 0ul), (done.State, done.MessageLagSeconds, done.Counter(LoggerStatus.FirstCopy)));
    }

    [Theory]
    [InlineData(3, "live")]
    [InlineData(20, "catching up")]
    [InlineData(200, "catching up")]
    public void Under_a_steady_load_the_state_goes_by_the_time_of_the_lag(ulong seconds, string state)
    {
        Hear(end: 0);
        Report();
        for (ulong second = 1; second < 600; second++)
        {
            Hear(end: 100 * second);
            Reach(second <= seconds ? second / 3 : 100 * (second - seconds));
            LoggerStatus status = Report();
            Assert.Empty(LoggerFindings.Of(status));
            if (second <= seconds)
                continue;
            Assert.Equal(state, status.State);
            if (state != "live")
                Assert.InRange(status.MessageLagSeconds, seconds - 1, (3 * seconds / 2) + 1);
        }
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_minute_without_progress_is_a_finding_until_the_messages_come_or_are_given_up(bool hearsSource)
    {
        Hear(end: 0);
        Report();
        Hear(end: 5);
        Assert.Empty(LoggerFindings.Of(Pass(50, hearsSource)));
        Assert.Equal(FindingCatalogue.ArchiveStalled, Assert.Single(LoggerFindings.Of(Pass(25, hearsSource))).Kind);
        Hear(end: 5);
        Reach(5);
        Assert.Equal("live", Report().State);
        Assert.Empty(LoggerFindings.Of(Report()));
    }

    [Fact]
    public void Messages_that_wait_while_the_log_catches_up_are_not_stalled()
    {
        Hear(end: 0);
        Report();
        Hear(end: 5);

        Assert.Empty(LoggerFindings.Of(Pass(300, hearsSource: true, "catching up")));
    }

    [Fact]
    public void What_was_published_during_an_outage_gets_no_tolerance()
    {
        Hear(end: 0);
        Report();
        Pass(3_600, hearsSource: false, "searching");
        Hear(end: 9_000);
        LoggerStatus status = Report();
        Assert.Equal("catching up", status.State);
        Assert.InRange(status.MessageLagSeconds, 3_600ul, 3_610ul);
        Assert.Empty(LoggerFindings.Of(status));
    }

    [Fact]
    public void The_console_and_top_show_the_lag_of_the_messages()
    {
        Hear(end: 5);
        LoggerStatus logger = Pass(20, hearsSource: true);
        PictureNode node = ClusterPicture.Of(ClusterWith(logger), null, default).Nodes.Single(one => one.Id == "log0");
        Assert.Equal(("catching up", 0ul, 19.0), (node.State, node.LagEntries, node.LagSeconds));
    }

    [Theory]
    [InlineData(0ul, 0.0)]
    [InlineData(ReportedFindings.LacksMessagesBit, null)]
    public void A_logger_that_only_the_leader_hears_has_no_known_lag_while_it_lacks_messages(ulong bits, double? lag)
    {
        ClusterStatus cluster = ClusterWith(new LoggerStatus("log0", "", null));
        Status leader = cluster.Leader!.Status!;
        leader.Details = new ServerDetails { ObserverFindings = { ["log0"] = bits } }.ToByteString();

        Assert.Equal(lag, ClusterPicture.Of(cluster, null, default).Nodes.Single(one => one.Id == "log0").LagSeconds);
        Assert.Empty(ReportedFindings.Of(leader, "log0"));
    }

    [Fact]
    public void The_report_of_its_history_changes_with_what_it_lacks_and_not_with_a_trim()
    {
        Assert.Equal(default, _report.ReportHistory(Report()));
        Hear(end: 9, first: 6);
        Assert.Equal(HistoryTraits.Known, _report.ReportHistory(Report()).Traits);
        Reach(9);
        KeepFrom(0);
        var whole = new HistoryReport(HistoryTraits.Known | HistoryTraits.Sound, Lacking: 0, Deleted: 0);
        Assert.Equal(whole, _report.ReportHistory(Report()));

        KeepFrom(3);
        HistoryReport late = _report.ReportHistory(Report());
        Hear(end: 9, first: 8);
        Assert.NotEqual(0u, late.Lacking);
        Assert.Equal(late, _report.ReportHistory(Report()));

        _archive.Take(new TopicCatalog { LastId = Files });
        Assert.True(_report.ReportHistory(Report()) is { Lacking: 0, Deleted: not 0 });
    }

    private static ClusterStatus ClusterWith(params LoggerStatus[] loggers)
    {
        var leader = new Status
        {
            Id = "a",
            Role = "Leader",
            Leader = "a",
            CommitIndex = 9,
            LastIndex = 9,
            Topics = new TopicSummary { Topics = 1 }.ToByteString(),
            Members = { new MemberStatus { Member = new Member { Id = "a", Kind = Member.Types.Kind.Voter } } },
        };
        leader.Members.Add(loggers.Select(logger => new MemberStatus
        {
            Member = new Member { Id = logger.Id, Kind = Member.Types.Kind.Observer },
            MatchIndex = 9,
            RecentlyActive = true,
        }));
        return new ClusterStatus { Nodes = [new NodeStatus("a", "a:1", leader)], Loggers = loggers };
    }

    private void Hear(ulong end, ulong first = 0)
    {
        var topic = new TopicInfo { Name = "orders", Id = Files, Files = Files, Settings = new() { Partitions = 1 } };
        topic.Partitions.Add(new PartitionInfo { First = first, End = _end = end });
        _archive.Take(new TopicCatalog { LastId = Files, Topics = { topic } });
        _heardAtMicros = _nowMicros;
    }

    private void KeepFrom(ulong offset)
    {
        _archive.Find(Files, 0)!.KeptFrom = offset;
        _archive.NoteChange();
    }

    private void Reach(ulong offset)
    {
        ArchivedPartition partition = _archive.Find(Files, 0)!;
        if (offset != partition.Next)
            _archive.SkipTo(partition, offset);
    }

    private LoggerStatus Pass(int seconds, bool hearsSource, string stateOfLog = "live")
    {
        for (int second = 1; second < seconds; second++)
        {
            Report(stateOfLog);
            if (hearsSource)
                Hear(_end);
        }
        return Report(stateOfLog);
    }

    // Each report takes a second.
    private LoggerStatus Report(string stateOfLog = "live")
    {
        _nowMicros += 1_000_000;
        var following = new Following { State = stateOfLog };
        var freshness = new ArchiveFreshness { NowMicros = _nowMicros, SilenceMicros = _nowMicros - _heardAtMicros };
        following.Notice = _report.AddTo(following, freshness);
        return new LoggerStatus("log0", "", new LogDescription { Id = "log0", Following = following });
    }
}
