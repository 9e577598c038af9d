using Chorus.Common.Feed;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Tests.Transfer;

namespace Chorus.Tests.Feed;

/// <summary>What the recorder log0 concludes from the answers of its upstream log1.</summary>
public sealed class LoggerChainTests : IDisposable
{
    private const long Second = 1_000_000;

    private readonly RecorderWorld _world;
    private readonly FakeSource _replica;
    private readonly FakeSource _other;
    private readonly FakeSource _upstream;

    public LoggerChainTests()
    {
        _world = new RecorderWorld(new TestRecords(100)) { Upstream = "log1" };
        _replica = _world.Add("a", FeedRole.Leader, 10);
        _other = _world.Add("b", FeedRole.Follower, 10);
        _other.IsUp = false;
        _upstream = _world.Add("log1", FeedRole.Logger, 10);
        _upstream.Following = new Following { ContactAgeMicros = 0 };
        _world.Start(new Configuration(
        [
            .. RecorderWorld.Cluster(true, "a", "b").Members,
            new(new NodeId("log1"), 1, MemberKind.Observer, "log1:12000", ""),
        ]));
        _world.Pass(2 * Second);
    }

    private (string State, string Source) Status => (_world.Following.Newest!.State, _world.Following.Newest.Source);

    [Fact]
    public void A_logger_that_cannot_reach_the_replicas_is_live_for_as_long_as_its_upstream_can()
    {
        _replica.IsUp = false;
        for (int second = 0; second < 30; second++)
        {
            _world.Pass(Second);
            Assert.Equal(("live", "log1"), Status);
        }

        StandStill(seconds: 8);
        Assert.Equal(("searching", "log1"), Status);
        Assert.InRange(_world.Following.Newest!.ContactAgeMicros!.Value, 7 * Second, 9 * Second);

        _upstream.Following!.ContactAgeMicros = 0;
        _world.Pass(2 * Second);
        Assert.Equal(("live", "log1"), Status);
    }

    [Fact]
    public void A_logger_that_hears_only_a_minority_without_a_leader_does_not_claim_to_have_all_writes()
    {
        Assert.False(_world.Following.Newest!.HearsOnlyFollowers);

        _replica.IsUp = false;
        _world.Pass(10 * Second);
        Assert.False(_world.Following.Newest!.HearsOnlyFollowers);

        _upstream.Following!.HearsOnlyFollowers = true;
        _world.Pass(10 * Second);
        Assert.True(_world.Following.Newest!.HearsOnlyFollowers);

        (_upstream.IsUp, _other.IsUp) = (false, true);
        _world.Pass(10 * Second);
        Assert.True(_world.Following.Newest!.HearsOnlyFollowers);
    }

    [Fact]
    public void A_logger_waits_without_a_complaint_while_a_long_record_reaches_its_upstream()
    {
        _upstream.Following!.ReceiptAgeMicros = 0;
        _replica.Commit = 20;
        _world.Pass(60 * Second);
        Assert.Equal(("live", "log1"), Status);

        StandStill(seconds: 7);
        Assert.Equal(("live", "a"), Status);
        Assert.Equal(20ul, _world.Durable);
    }

    [Fact]
    public void An_upstream_that_only_believes_that_it_is_level_is_left_as_soon_as_any_other()
    {
        _replica.Commit = 20;
        _world.Pass(8 * Second);

        Assert.Equal(("live", "a"), Status);
    }

    [Fact]
    public void A_logger_that_starts_without_its_cluster_claims_no_contact()
    {
        _replica.IsUp = false;
        _upstream.IsUp = false;

        _world.Start(known: _world.Recorder.Members);
        _world.Pass(Second);

        Assert.True(_world.Following.Newest!.ContactAgeMicros >= RecorderProgress.IsolationMicros);
    }

    [Fact]
    public void A_pause_of_the_process_is_not_taken_for_a_loss_of_the_cluster()
    {
        _replica.IsUp = false;
        _world.Pass(5 * Second);

        _world.Freeze(20 * Second);
        _world.Work();

        Assert.Equal(("live", "log1"), Status);
    }

    [Fact]
    public void An_upstream_that_has_lost_its_own_source_is_not_chosen_when_a_replica_fails()
    {
        _upstream.Following = new Following { IsDetoured = true };
        _replica.Commit = _other.Commit = 20;
        _other.IsUp = true;
        _world.Pass(8 * Second);
        _upstream.Commit = 20;
        Assert.Equal(("live", "b"), Status);

        _other.IsUp = false;
        _world.Pass(2 * Second);

        Assert.Equal(("live", "a"), Status);
    }

    [Fact]
    public void A_logger_does_not_return_to_an_upstream_that_has_lost_its_own_source()
    {
        _upstream.Following = new Following { IsDetoured = true };
        _replica.Commit = 20;
        _world.Pass(8 * Second);
        _upstream.Commit = 20;
        _world.Pass(30 * Second);
        Assert.Equal(("live", "a"), Status);
        Assert.StartsWith("-upstream log1 is not followed", _world.Following.Newest!.Notice);

        _upstream.Following.IsDetoured = false;
        _world.Pass(6 * Second);
        Assert.Equal(("live", "log1"), Status);
    }

    [Fact]
    public void A_logger_passes_on_that_its_upstream_has_lost_its_own_source()
    {
        Assert.False(_world.Following.Newest!.IsDetoured);

        _upstream.Following!.IsDetoured = true;
        _world.Pass(6 * Second);

        Assert.True(_world.Following.Newest!.IsDetoured);
    }

    [Fact]
    public void The_connection_to_a_source_that_is_left_is_closed_with_what_is_queued_on_it()
    {
        _replica.Commit = 20;
        StandStill(seconds: 8);

        Assert.Equal(
            [FeedInterest.Everything, FeedInterest.None, FeedInterest.Heartbeats],
            _world.Wanted.Where(one => one.Address == _upstream.FeedAddress).Select(one => one.Interest).TakeLast(3));
    }

    public void Dispose() => _world.Dispose();

    private void StandStill(int seconds)
    {
        for (long micros = 0; micros < seconds * Second; micros += Second / 10)
        {
            _upstream.Following!.ContactAgeMicros = _upstream.Following.ReceiptAgeMicros = micros;
            _world.Pass(Second / 10);
        }
    }
}
