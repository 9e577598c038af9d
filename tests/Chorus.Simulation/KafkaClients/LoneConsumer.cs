using Chorus.Kafka.Topics;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;

namespace Chorus.Simulation.KafkaClients;

/// <summary>A consumer that assigns itself all partitions. It has no group, so only leader epochs protect it.</summary>
internal sealed class LoneConsumer
{
    private readonly KafkaWorld _world;
    private readonly SeededRandom _random;
    private readonly Holdings _holdings;
    private readonly Fetcher _fetcher;
    private bool _hasMissedRestore;

    public LoneConsumer(KafkaWorld world)
    {
        _world = world;
        _random = world.Store.World.Random.Fork();
        _holdings = new Holdings(world.Seen);
        Ledger = new ReadLedger(world, "lone");
        _fetcher = new Fetcher(world, Ledger, _random);
        world.Changed += Meet;
    }

    public ReadLedger Ledger { get; }

    /// <summary>Reads for ever, with pauses in which several changes may pass.</summary>
    public async Task RunAsync()
    {
        while (true)
        {
            bool stalls = _world.IsRunning && _random.Chance(_hasMissedRestore ? 0.3 : 0.03);
            await _world.DelayAsync(stalls ? 1_000_000 : 60_000);
            for (int added = _fetcher.Positions.Count; added < _fetcher.Topic?.Partitions.Count; added++)
                _fetcher.Seek(new Position(added, Offset: 0, KafkaEpochs.None));
            if (!await _fetcher.PollAsync())
                continue;
            _hasMissedRestore = false;
            _holdings.GoOn();
        }
    }

    private void Meet(Change change, SimulatedNode? paused)
    {
        if (_fetcher.Positions.Any(one => one.Offset > 0) && _fetcher.Connections.IsAffected(paused))
            _holdings.Hold(Holding.Position, change);
        if (change != Change.Restore)
            return;
        // A topic knows only its last restore, and cannot tell the epochs of a successor from its own.
        ulong? files = _world.Cluster.State.Topics.Find(KafkaWorld.Topic)?.Files;
        if (_hasMissedRestore || files < _fetcher.Topic?.Files)
            Ledger.Handle(_world.Messages.Contents.Partitions.SelectMany(messages => messages));
        _hasMissedRestore = true;
    }
}
