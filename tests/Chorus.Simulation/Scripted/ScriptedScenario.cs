using Chorus.Simulation.Clients;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Faults;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Scripted;

/// <summary>
/// Plays one exact sequence of faults and requests on three otherwise healthy voters. Among random faults, each of
/// these sequences is rare. The usual checks judge the outcome.
/// </summary>
internal sealed class ScriptedScenario(Cluster cluster, Operator @operator)
{
    // Long enough for a message and its response, and far shorter than any timeout.
    private const long MomentMicros = 10_000;
    private const long PatienceMicros = 30_000_000;

    private readonly SimulationContext _context = cluster.Context;
    private readonly SeededRandom _random = cluster.Context.Run.Random("details of the script");

    private Action Script => cluster.Observers.Count > 0 ? CutLogsPastObservers : _context.Run.Pick<Action>(
        "script",
        [DelayAnswerToFollowerRead, StopLeaderAfterClockRead, RestartOldCopy, LoseUnpinnedFounder, DamageLogsInTurn]);

    private long ElectionMicros => _context.Plan.ElectionMicros;

    /// <summary>Runs the sequence, and leaves a healed network.</summary>
    public void Run()
    {
        _context.Network.Rules = new LinkRules { KeepsOrder = true };
        cluster.Begin();
        Await("a leader", () => cluster.Leader is not null);
        Script();
        _context.Network.HealAll();
    }

    public override string ToString() => Script.Method.Name;

    // The leader's answer to a follower's first read arrives after a later write. It must not serve a second read.
    private void DelayAnswerToFollowerRead()
    {
        SimulatedNode leader = Settle();
        SimulatedNode follower = _random.Pick(Followers());
        _context.Network.Hold(leader.Name, follower.Name);
        cluster.Clients[1].Ask(OperationKind.Get, 0, follower.ClientAddress);
        Pass(MomentMicros);
        _context.Network.Block(leader.Name, follower.Name);
        Write();
        cluster.Clients[0].Ask(OperationKind.Get, 0, follower.ClientAddress);
        Pass(MomentMicros);
        _context.Network.Release(leader.Name, follower.Name);
        Pass(MomentMicros);
    }

    // The leader reads its clock, stands still while a successor commits, and then finds a read in its socket.
    private void StopLeaderAfterClockRead()
    {
        SimulatedNode leader = Settle();
        long pauseMicros = 8 * ElectionMicros;
        leader.StopInRound(pauseMicros);
        CutOff(leader, Followers());
        // The whole pause passes within one event, so the requests must be scheduled before it.
        _context.Events.After(pauseMicros / 2, () =>
            cluster.Clients[0].Ask(OperationKind.Set, 0, (cluster.Leader ?? leader).ClientAddress));
        _context.Events.After(pauseMicros - MomentMicros, () =>
            cluster.Clients[1].Ask(OperationKind.Get, 0, leader.ClientAddress));
        Pass(pauseMicros + ElectionMicros);
    }

    // Each start raises the number of the copy's hard state, until that passes the one that the others have heard.
    private void RestartOldCopy()
    {
        Settle();
        SimulatedNode victim = _random.Pick(Followers());
        var copies = new CopyFaults(cluster, @operator, _random, isOver: () => false);
        copies.Strike(victim);
        victim.Kill();
        victim.Start();
        for (int i = 0; i < 10 && !victim.IsImpaired; i++)
        {
            Settle();
            copies.Strike(victim);
        }
        Await("the copy is back", () => victim.IsImpaired);
        Pass(20 * ElectionMicros);
        Await("the restarts end", () => cluster.Leader is not null);
    }

    // One founder gets no entries, so it cannot tell that another one has lost its data. The two must elect nobody.
    private void LoseUnpinnedFounder()
    {
        SimulatedNode leader = cluster.Leader!;
        SimulatedNode[] followers = Followers();
        (SimulatedNode ignorant, SimulatedNode lost) = (followers[0], followers[1]);
        ignorant.HangDisk(ElectionMicros);
        Write();
        Await("the leader has pinned all founders", () => @operator.MayLose(lost));
        CutOff(leader, followers);
        ignorant.LosePower();
        ignorant.Start();
        @operator.TryReplace(lost);
        Pass(10 * ElectionMicros);
    }

    // A log may be damaged only while all other nodes are sound, which other faults seldom allow.
    private void DamageLogsInTurn()
    {
        for (int round = 0; round < 8; round++)
        {
            for (int i = 0; i < 10; i++)
                Write();
            Settle();
            SimulatedNode victim = _random.Pick([cluster.Leader!, .. Followers()]);
            victim.LosePower();
            victim.DamageLog(_random.Pick([LogDamageKind.FlippedBit, LogDamageKind.LostSectors]));
            victim.Start();
            Await("the log is repaired", () => !victim.IsImpaired);
        }
    }

    // All disks run short while the observers are away, so no replica keeps the records that they need next.
    private void CutLogsPastObservers()
    {
        Settle();
        Await("the observers follow", () => cluster.Observers.All(observer => observer.Reached > 0));
        foreach (SimulatedObserver observer in cluster.Observers)
            observer.Kill();
        for (int i = 0; i < 150; i++)
            Write();
        SimulatedStorage[] disks = [cluster.Leader!.Storage, .. Followers().Select(node => node.Storage)];
        foreach (SimulatedStorage disk in disks)
            disk.ShrinkTo(disk.CapacityBytes - disk.FreeBytes + _context.Plan.Log.SegmentSizeBytes);
        Pass(6 * ElectionMicros);
        foreach (SimulatedStorage disk in disks)
            disk.CapacityBytes = SimulatedStorage.UsualCapacityBytes;
        foreach (SimulatedObserver observer in cluster.Observers)
            observer.Start();
    }

    private SimulatedNode[] Followers() => [.. cluster.Nodes.Where(node => !node.IsRetired && node != cluster.Leader)];

    private SimulatedNode Settle()
    {
        Write();
        Pass(2 * ElectionMicros);
        return cluster.Leader!;
    }

    private void Write()
    {
        Await("a leader", () => cluster.Leader is not null);
        cluster.Clients[0].Ask(OperationKind.Set, 0, cluster.Leader!.ClientAddress);
        Await("a write", () => !cluster.Clients[0].IsBusy);
    }

    private void CutOff(SimulatedNode node, SimulatedNode[] others)
    {
        foreach (SimulatedNode other in others)
        {
            _context.Network.Block(node.Name, other.Name);
            _context.Network.Block(other.Name, node.Name);
        }
    }

    private void Pass(long micros)
    {
        bool hasPassed = false;
        _context.Events.After(micros, () => hasPassed = true);
        Await("time passes", () => hasPassed);
    }

    private void Await(string what, Func<bool> condition)
    {
        long deadline = _context.Events.Now + PatienceMicros;
        while (!condition())
        {
            if (!_context.Events.RunNext(deadline))
                throw new TimeoutException($"not within {PatienceMicros / 1_000_000} s: {what}");
        }
    }
}
