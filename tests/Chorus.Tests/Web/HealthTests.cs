using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Recovery;
using Chorus.Web;

namespace Chorus.Tests.Web;

public sealed class HealthTests
{
    private readonly ReplicaView _view = new();
    private readonly ManualClock _clock = new() { MonotonicMicros = 100_000_000 };

    [Fact]
    public void A_node_that_opens_its_data_lives_and_is_not_ready()
    {
        _view.Clear("it is opening its data");
        Assert.Empty(Troubles(Health().Live()));
        Assert.Equal(["[-]started not yet: it is opening its data"], Troubles(Health().Ready()));
    }

    [Fact]
    public void A_node_without_a_leader_and_with_a_full_disk_lives()
    {
        _view.Show(Figures() with { LeaderlessMicros = 3_600_000_000, HasCaughtUp = false, IsMember = false });
        _view.Newest!.Status.DiskFull = true;
        Assert.Empty(Troubles(Health().Live()));
    }

    [Fact]
    public void A_loop_that_hangs_is_dead_although_its_last_figures_were_good()
    {
        _view.Show(Figures());
        _clock.MonotonicMicros += 9_900_000;
        Assert.Empty(Troubles(Health().Live()));
        _clock.MonotonicMicros += 200_000;
        Assert.Equal(["[-]loop has been stalled for 10 s"], Troubles(Health().Live()));
    }

    [Fact]
    public void A_disk_that_does_not_answer_is_dead()
    {
        _view.Show(Figures() with { DiskBusyMicros = 12_000_000 });
        Assert.Equal(["[-]disk has not answered for 12 s"], Troubles(Health().Live()));
    }

    [Fact]
    public void A_node_whose_disk_hangs_is_not_ready_for_writes()
    {
        _view.Show(Figures());
        _view.Newest!.Status.DiskHangs = true;
        Assert.Equal(["[-]writes are not stored here: the disk does not respond"], Troubles(Health().Ready()));
    }

    [Fact]
    public void A_node_whose_commits_hang_is_not_ready_for_writes_but_lives()
    {
        _view.Show(Figures());
        _view.Newest!.Status.CommitsHang = true;
        Assert.Equal(["[-]writes wait: no majority stores them"], Troubles(Health().Ready()));
        Assert.Empty(Troubles(Health().Live()));
    }

    [Fact]
    public void A_node_stays_ready_through_an_election_and_not_without_a_leader()
    {
        _view.Show(Figures() with { LeaderlessMicros = 4_000_000 });
        Assert.Empty(Troubles(Health().Ready()));
        _view.Show(Figures() with { LeaderlessMicros = 7_000_000 });
        Assert.Equal(["[-]leader unknown for 7 s"], Troubles(Health().Ready()));
    }

    [Fact]
    public void A_node_is_not_ready_that_is_no_member_or_lacks_data_or_stops()
    {
        _view.Show(Figures() with { IsMember = false, HasCaughtUp = false });
        _view.Newest!.Status.Repair = "its log has lost entries";
        Assert.Equal(
            ["[-]running stops", "[-]member this node is not in the cluster's configuration",
                "[-]data its log has lost entries",
                "[-]applied still catching up with what was committed when the node started"],
            Troubles(Health(new CancellationToken(canceled: true)).Ready()));
    }

    [Fact]
    public void A_node_is_not_ready_where_reads_or_writes_would_fail()
    {
        _view.Show(Figures() with { ApplyStallMicros = 6_000_000 });
        Assert.Equal(["[-]reads wait here: nothing has been applied for 6 s"], Troubles(Health().Ready()));
        _view.Show(Figures());
        (_view.Newest!.Status.LogBlocked, _view.Newest.Status.WritesRefused) = (true, "the leader's disk is full");
        Assert.Equal(
            ["[-]reads fail here: the disk is full, so this node is out of date",
                "[-]writes are refused: the leader's disk is full"],
            Troubles(Health().Ready()));
    }

    [Fact]
    public void A_node_at_the_memory_quota_stays_ready_for_deletes_and_says_so()
    {
        _view.Show(Figures());
        (_view.Newest!.Status.StateBytes, _view.Newest.Status.ClusterQuotaBytes) = (99, 100);
        Assert.Empty(Troubles(Health().Ready()));
        Assert.Contains(Health().Ready(), check => check.Note.Contains("memory quota", StringComparison.Ordinal));
    }

    private ReplicaHealth Health(CancellationToken stop = default) => new(_view, _clock, stop);

    private ReplicaFigures Figures() => new()
    {
        Status = new Status { Id = "a", Leader = "b" },
        AtMicros = _clock.MonotonicMicros,
        HasCaughtUp = true,
        IsMember = true,
    };

    private static IEnumerable<string> Troubles(IEnumerable<HealthCheck> checks) =>
        checks.Where(check => check.Trouble is not null).Select(check => check.ToString());
}
