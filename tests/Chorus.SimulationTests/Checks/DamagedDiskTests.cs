using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Clients;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;

namespace Chorus.SimulationTests.Checks;

/// <summary>
/// A leader and one follower decide, the third voter hears nobody; the follower's disk loses its log between its
/// acknowledgement and the commit.
/// </summary>
public sealed class DamagedDiskTests
{
    private const long PatienceMicros = 10_000_000;

    private readonly SimulationContext _context;
    private readonly Cluster _cluster;
    private readonly SimulatedNode _leader;
    private readonly SimulatedNode _follower;
    private readonly SimulatedNode _deaf;

    public DamagedDiskTests()
    {
        // Any plan does in which several messages pass within an election timeout.
        IEnumerable<RunId> runs = Enumerable.Range(1, 1_000).Select(seed => new RunId(RunKind.Cluster, (ulong)seed));
        _context = runs.Select(run => new SimulationContext(run, null)).First(context =>
            context.Plan is { Voters: 3, StartsFixed: true, FoundersMeet: false, ElectionMicros: >= 100_000 });
        _context.Plan.Workload.IsRunning = false;
        _cluster = new Cluster(_context);
        _cluster.Begin();
        SimulatedNode[] voters = [.. _cluster.Nodes.Take(3)];
        Await(() => _cluster.Leader is { } leader && Core(leader).LastIndex > LogIndex.Zero
            && voters.All(voter => Core(voter).Commit == Core(leader).LastIndex));
        _leader = _cluster.Leader!;
        _follower = voters.First(voter => voter != _leader);
        _deaf = voters.Last(voter => voter != _leader);
        _context.Network.Block(_leader.Name, _deaf.Name);
        _context.Network.Block(_deaf.Name, _leader.Name);
    }

    [Fact]
    public void A_leader_may_count_an_acknowledgement_whose_entry_has_been_lost_since()
    {
        LogIndex written = CommitByLostAcknowledgement();

        Assert.True(Core(_follower).HasLostEntries);
        Assert.True(Core(_follower).LastIndex < written);
    }

    [Fact]
    public void What_was_committed_by_a_lost_acknowledgement_outlives_its_leader()
    {
        LogIndex written = CommitByLostAcknowledgement();
        _leader.Kill();
        _context.Network.HealAll();
        _context.Network.Release(_follower.Name, _leader.Name);

        long later = _context.Events.Now + 20 * _context.Plan.ElectionMicros;
        while (_context.Events.RunNext(later))
            Assert.Null(_cluster.Leader);
        _leader.Start();

        Await(() => Core(_follower).Commit > written && Core(_deaf).Commit > written);
        // It votes again only when those entries are durable, too.
        Await(() => !Core(_follower).HasLostEntries);
    }

    [Fact]
    public void A_leader_may_not_count_an_entry_that_a_damaged_disk_never_had()
    {
        _context.Network.Block(_leader.Name, _follower.Name);
        LogIndex written = Write();
        DamageFollower();

        _leader.Process!.Hear(Acknowledgement(written));
        Violation violation = Assert.Throws<Violation>(() => Await(() => Core(_leader).Commit == written));

        Assert.Equal("committed means durable on a quorum", violation.Invariant);
    }

    private static RaftNode Core(SimulatedNode node) => node.Process!.Replica.Node;

    private LogIndex CommitByLostAcknowledgement()
    {
        _context.Network.Hold(_follower.Name, _leader.Name);
        LogIndex written = Write();
        Await(() => Core(_follower).DurableIndex == written);
        DamageFollower();
        _context.Network.Release(_follower.Name, _leader.Name);
        // What the follower says after the loss would depose the leader.
        _context.Network.Hold(_follower.Name, _leader.Name);
        Await(() => Core(_leader).Commit == written);
        return written;
    }

    private LogIndex Write()
    {
        LogIndex before = Core(_leader).LastIndex;
        _cluster.Clients[0].Ask(OperationKind.Set, 0, _leader.ClientAddress);
        Await(() => Core(_leader).LastIndex > before && Core(_leader).DurableIndex == Core(_leader).LastIndex);
        return Core(_leader).LastIndex;
    }

    private void DamageFollower()
    {
        _follower.LosePower();
        _follower.DamageLog(LogDamageKind.LostSuffix);
        _follower.Start();
        Assert.True(Core(_follower).HasLostEntries);
    }

    private byte[] Acknowledgement(LogIndex match)
    {
        var message = new AppendAccepted(
            new NodeId(_follower.Name), _follower.Incarnation, new NodeId(_leader.Name), Core(_leader).Term, match);
        var envelope = new PeerEnvelope(
            _context.ClusterId, message.From, message.FromIncarnation, message.To, _follower.PeerAddress,
            _follower.ClientAddress);
        byte[] header = new byte[PeerCodec.HeaderBytesMax];
        return header[..PeerCodec.Encode(envelope, message, header)];
    }

    private void Await(Func<bool> condition)
    {
        long deadline = _context.Events.Now + PatienceMicros;
        while (!condition())
        {
            Assert.True(_context.Events.Now < deadline, "it never comes");
            _context.Events.RunNext(deadline);
        }
    }
}
