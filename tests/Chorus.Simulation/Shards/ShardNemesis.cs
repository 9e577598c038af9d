using Chorus.Simulation.Disk;
using Chorus.Simulation.Network;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Simulation.Shards;

/// <summary>Runs the movers, and strikes them and the groups: at random times, and at the steps of moves.</summary>
internal sealed class ShardNemesis
{
    private readonly SimulatedStore _store;
    private readonly SeededRandom _random;
    private readonly IReadOnlyList<string> _clients;
    private readonly Fault[] _faults;
    private readonly ClientProcess?[] _movers = new ClientProcess?[2];
    private readonly HashSet<SimulatedGroup> _wrongClocks = [];
    private bool _isOver;

    public ShardNemesis(SimulatedStore store, IReadOnlyList<string> clients)
    {
        (_store, _clients, _random) = (store, clients, store.World.Random.Fork());
        double share = _random.Pick([0.2, 0.5, 1.0]);
        _faults = [.. Enum.GetValues<Fault>().Where(_ => _random.Chance(share)).DefaultIfEmpty()];
        _movers[0] = store.StartMover("m0");
        store.HomeReplaced = () => Replace(0, 0);
        Schedule(_random.Pick([300_000.0, 1_000_000, 3_000_000]));
        // Each run dwells on one kind of step, and strikes at the others now and then.
        Kind favorite = _random.Pick([Kind.Arrive, Kind.Piece, Kind.Release, Kind.Release, Kind.Serve, Kind.SetMap]);
        void Aim(SimulatedGroup group, Kind kind, long delayMicrosMax)
        {
            if (_random.Chance(kind != favorite ? 0.01 : kind is Kind.Piece or Kind.SetMap ? 0.06 : 0.25))
                Events.After(_random.Between(0, delayMicrosMax), () => Strike(group, group.Leader));
        }
        store.StepSent = (group, kind) => Aim(group, kind, 2_000);
        store.StepApplied = (group, kind) => Aim(_random.Chance(0.7) ? group : _random.Pick(store.Groups), kind, 200);
    }

    private enum Fault
    {
        Kill,
        PowerLoss,
        Blackout,
        Pause,
        SlowDisk,
        SlowFailOver,
        IsolateNode,
        IsolateGroup,
        LoseResponses,
        DelayRequests,
        Weather,
        ClockJump,
        KillMover,
        SecondMover,
    }

    /// <summary>Faults that struck.</summary>
    public int Strikes { get; private set; }

    private EventQueue Events => _store.World.Events;

    private SimulatedNetwork Network => _store.World.Network;

    private IEnumerable<string> Callers => [.. _clients, "op", "m0", "m1"];

    /// <summary>Nothing more goes wrong; all groups and one mover run.</summary>
    public void Stop()
    {
        _isOver = true;
        Network.HealAll();
        Network.Rules = new LinkRules();
        _movers[1]?.HasEnded = true;
        foreach (SimulatedGroup group in _store.Groups)
            group.SwitchOn();
    }

    public override string ToString() => string.Join(", ", _faults);

    private long Some() => 1_000 + _random.Exponential(_random.Pick([10_000.0, 150_000, 400_000]));

    private void Schedule(double meanMicros) => Events.After(_random.Exponential(meanMicros), () =>
    {
        SimulatedGroup group = _random.Pick(_store.Groups);
        Strike(group, _random.Chance(0.5) ? group.Leader : null);
        if (!_isOver)
            Schedule(meanMicros);
    });

    private void Strike(SimulatedGroup group, SimulatedNode? victim)
    {
        if (_isOver)
            return;
        Strikes++;
        victim ??= _random.Pick(group.Nodes);
        Fault fault = _random.Pick(_faults);
        long micros = Some();
        _store.World.Trace.Add(victim.Name, $"fault {fault}", (ulong)micros);
        string[] members = [.. group.Nodes.Select(node => node.Name)];
        switch (fault)
        {
            case Fault.Kill:
                victim.Kill();
                Events.After(micros, victim.Start);
                break;
            case Fault.PowerLoss or Fault.Blackout:
                foreach (SimulatedNode node in fault == Fault.Blackout ? group.Nodes : [victim])
                {
                    node.LosePower();
                    Events.After(micros + _random.Between(0, 20_000), node.Start);
                }
                break;
            case Fault.Pause:
                victim.Pause(micros);
                break;
            case Fault.SlowDisk:
                foreach (SimulatedNode node in group.Nodes)
                    node.HangDisk(micros / 4);
                break;
            case Fault.SlowFailOver:
                FailOverSlowly(group, victim);
                break;
            case Fault.IsolateNode:
                Block([victim.Name], members, micros);
                Block(members, [victim.Name], micros);
                break;
            case Fault.IsolateGroup:
                Block(Callers, members, 2 * micros);
                Block(members, Callers, 2 * micros);
                break;
            case Fault.LoseResponses:
                Block(members, _random.Chance(0.5) ? _clients : Callers, micros);
                break;
            case Fault.DelayRequests:
                string caller = _random.Pick(["m0", "m0", _random.Pick(_clients)]);
                Network.Hold(caller, victim.Name);
                Events.After(2 * micros, () => Network.Release(caller, victim.Name));
                break;
            case Fault.Weather:
                ChangeWeather();
                break;
            case Fault.ClockJump:
                JumpClocks(group, 2 * micros);
                break;
            default:
                Replace(fault == Fault.KillMover ? 0 : 1, micros);
                break;
        }
    }

    // The next leader needs long to commit what its predecessor has left, and gets requests meanwhile.
    private void FailOverSlowly(SimulatedGroup group, SimulatedNode victim)
    {
        victim.Kill();
        Events.After(5_000, victim.Start);
        foreach (SimulatedNode node in group.Nodes)
        {
            node.Pace.SyncMicros = 20_000;
            Events.After(400_000, () => node.Pace.SyncMicros = new DiskPace().SyncMicros);
        }
    }

    private void Block(IEnumerable<string> senders, IEnumerable<string> receivers, long micros)
    {
        (string From, string To)[] links = [.. senders.SelectMany(from => receivers.Select(to => (from, to)))];
        Array.ForEach(links, link => Network.Block(link.From, link.To));
        Events.After(micros, () => Array.ForEach(links, link => Network.Unblock(link.From, link.To)));
    }

    private void ChangeWeather() => Network.Rules = new LinkRules
    {
        PeerLoss = _random.Pick([0, 0.01, 0.1]),
        PeerDuplication = _random.Pick([0, 0.05]),
        ClientLoss = _random.Pick([0, 0.02, 0.1]),
        DelayMicros = _random.Pick([150.0, 1_000, 3_000]),
        StragglerChance = _random.Pick([0, 0.02]),
        StragglerMicros = 200_000,
    };

    private void JumpClocks(SimulatedGroup group, long micros)
    {
        if (!_wrongClocks.Add(group))
            return;
        long jump = _random.Pick([-1, 1]) * SimulatedStore.ClockJumpMicros;
        foreach (SimulatedNode node in group.Nodes)
        {
            node.Clock.JumpWall(jump);
            Events.After(micros, () => node.Clock.JumpWall(-jump));
        }
        Events.After(micros, () => _wrongClocks.Remove(group));
    }

    // The second mover is a deposed leader's, which has not noticed yet: it ends after a while.
    private void Replace(int mover, long micros)
    {
        _movers[mover]?.HasEnded = true;
        ClientProcess next = _movers[mover] = _store.StartMover($"m{mover}");
        if (mover == 1)
            Events.After(4 * micros, () => next.HasEnded = true);
    }
}
