using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.Store;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Chorus.Simulation.Network;
using Microsoft.Extensions.Logging;

namespace Chorus.Testing;

/// <summary>One life of a node's process: the production loop, as <c>ReplicaHost</c> puts it together, in one world.
/// </summary>
internal sealed class TestProcess
{
    private const long TickMicros = 50_000;

    // A tick is five of the usual ones, so that minutes of simulated time take little real time.
    private static readonly RaftOptions Raft = new() { ElectionTimeoutTicks = 6, HeartbeatTicks = 1 };

    private readonly TestWorld _world;
    private readonly TestNode _node;
    private readonly MemoryStorage _storage;
    private readonly Func<IStateMachine> _make;
    private readonly ILogger _logger;
    private readonly TestThread _loop;
    private readonly TestThread _serving;
    private readonly TestDisk _disk;
    private readonly TestDisk _snapshots;
    private readonly PeerPort _peers;
    private readonly ClientPort _clients;
    private readonly TransferServerPort _transfer;
    private readonly TransferClientPort _fetch;
    private readonly TransferClientPort _extents;
    private readonly LogView _view = new();
    private readonly SnapshotView _shown = new();
    private TransferServer? _server;

    public TestProcess(TestWorld world, TestNode node, MemoryStorage storage, Func<IStateMachine> make)
    {
        (_world, _node, _storage, _make) = (world, node, storage, make);
        _logger = world.Loggers.CreateLogger(node.Name);
        _loop = new TestThread(world, () => Guard(Work));
        _serving = new TestThread(world, () => Guard(Serve));
        _disk = new TestDisk(world, _loop.Wake);
        _snapshots = new TestDisk(world, _loop.Wake);
        _peers = new PeerPort(world.Network, node.Name, _loop.Wake, (_, _) => { }, _ => { });
        _clients = new ClientPort(world.Network, node.ClientAddress, _loop.Wake);
        _transfer = new TransferServerPort(world.Network, world.Random.Fork(), _serving.Wake);
        _fetch = new TransferClientPort(world.Events, world.Network, world.Random.Fork(), node.Name, _loop.Wake)
        {
            Tap = (_, _) => { },
        };
        _extents = new TransferClientPort(world.Events, world.Network, new(node.Incarnation), node.Name, _loop.Wake)
        {
            Tap = (_, _) => { },
        };
    }

    public Replica Replica { get; private set; } = null!;

    public IStateMachine StateMachine { get; private set; } = null!;

    /// <summary>Recovers log and state, and opens the sockets.</summary>
    public void Boot()
    {
        SnapshotStore store = SnapshotStore.Open(_storage, _world.ClusterId);
        _shown.Show(store.Newest);
        var opening = new LogOpening
        {
            ClusterId = _world.ClusterId,
            CompleteFrom = new LogIndex(1),
            Snapshot = store.Newest?.Header.Last,
        };
        RecordLog log = RecordLog.TryOpen(
            _storage, _disk, new LogOptions { SegmentSizeBytes = 4 << 20 }, opening, out DamagedLog? damaged)
            ?? throw damaged!.Holes[0].Damage;
        StateMachine = _make();
        StateRestoring.Run(StateMachine, store, log);
        if (store.Newest is not null)
            SnapshotStore.RemoveUseless(_storage, store.Kept);
        var source = new TransferSource { Id = _node.Name, View = _view, Storage = _storage, Snapshots = _shown };
        _server = new TransferServer(source, _transfer, _world.Clock, null, _logger);
        Replica = new Replica(
            Options(), log, StateMachine,
            new ReplicaPorts
            {
                Peers = _peers,
                Clients = _clients,
                Fetch = _fetch,
                View = _view,
                Past = new PastPort(new PastLog(_storage, _view, () => "").Answer, new InlineDiskExecutor()),
                Snapshots = new SnapshotPort
                {
                    Store = store,
                    Executor = _snapshots,
                    View = _shown,
                    LowestPinned = () => _server.LowestPinned,
                },
                Clock = _world.Clock,
            },
            new TopicPort { Storage = _node.Messages, Executor = _snapshots, Fetch = _extents }, _logger);
        source.Topics = Replica.Store.Topics;
        _world.Network.Open(_node.PeerAddress, _peers);
        _world.Network.Open(_node.ClientAddress, _clients);
        _world.Network.Listen(_node.TransferAddress, _transfer);
        _loop.Wake();
    }

    /// <summary>The process is gone.</summary>
    public void End()
    {
        _loop.End();
        _serving.End();
        _disk.End();
        _snapshots.End();
        _world.Network.Close(_node.PeerAddress, _peers);
        _world.Network.Close(_node.ClientAddress, _clients);
        _world.Network.StopListening(_node.TransferAddress, _transfer);
        _transfer.End();
        _fetch.End();
        _extents.End();
    }

    private ReplicaOptions Options() => new()
    {
        Id = new NodeId(_node.Name),
        Incarnation = _node.Incarnation,
        ClusterId = _world.ClusterId,
        PeerAddress = _node.PeerAddress,
        ClientAddress = _node.ClientAddress,
        Bootstrap = _node.Bootstrap,
        Raft = Raft,
        TickMicros = TickMicros,
        Snapshots = _world.Options.Snapshots,
        Seed = _world.Random.NextBits(),
    };

    private void Work()
    {
        // The test decides how long a node was off, and its clock is never wrong.
        if (Replica.Context.Time.UnconfirmedLagMicros is > 0 and long lagMicros)
            Replica.Context.Time.TryAcceptLag(lagMicros);
        Replica.DoWork();
        if (Replica.Installed is not null)
            _node.BeginAnew();
        else
            _loop.WakeAt(_world.Clock.TrueTimeOf(Replica.NextWorkMicros));
    }

    private void Serve()
    {
        _server!.DoWork();
        if (_server.NextWorkMicros < long.MaxValue)
            _serving.WakeAt(_world.Clock.TrueTimeOf(_server.NextWorkMicros));
    }

    // What stops a node here is a defect, of the state machine most likely: the test is to hear of it.
    private void Guard(Action action)
    {
        try
        {
            action();
        }
#pragma warning disable CA1031 // whatever it is, the test gets it
        catch (Exception error)
#pragma warning restore CA1031
        {
            _world.Fail(error);
        }
    }
}
