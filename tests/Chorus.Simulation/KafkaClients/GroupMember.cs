using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Simulation.KafkaClients;

/// <summary>
/// A consumer in a group, which commits after each poll without waiting. Like Java's client and librdkafka, it drops
/// its positions when it has lost its generation, and keeps them when it only changes its connection.
/// </summary>
internal sealed class GroupMember
{
    private const string Group = OffsetLedger.Group;
    private const uint SessionMs = 1_200;
    private const uint RebalanceMs = 800;
    private const int CommitsMax = 4;

    private static readonly ByteString Subscription =
        ByteString.CopyFromUtf8($"\0\0\0\0\0\u0001\0{(char)KafkaWorld.Topic.Length}{KafkaWorld.Topic}");

    private readonly KafkaWorld _world;
    private readonly OffsetLedger _ledger;
    private readonly string _name;
    private readonly bool _isCooperative;
    private readonly bool _overtakesCommits;
    private readonly SeededRandom _random;
    private readonly Holdings _holdings;
    private readonly Fetcher _fetcher;
    private KafkaCaller _caller = new();
    private int[] _owned = [];

    // How many partitions it has assigned as the leader; null if it does not lead.
    private int? _assigned;
    private int _ids;
    private int _commits;
    private bool _isInDoubt;
    private bool _mustJoin = true;

    /// <param name="world">The cluster.</param>
    /// <param name="ledger">Of its group.</param>
    /// <param name="name">Begins its member ids.</param>
    /// <param name="isCooperative">Whether it keeps the positions of partitions that a rebalance leaves to it.</param>
    public GroupMember(KafkaWorld world, OffsetLedger ledger, string name, bool isCooperative)
    {
        _world = world;
        _ledger = ledger;
        _name = name;
        _isCooperative = isCooperative;
        _overtakesCommits = world.Store.World.Run.Has("overtaken commits", 0.15);
        _random = world.Store.World.Random.Fork();
        _holdings = new Holdings(world.Seen);
        _fetcher = new Fetcher(world, ledger.Reads, _random);
        Coordinator = new Connections(world, _random);
        world.Changing += Provoke;
        world.Changed += Meet;
    }

    /// <summary>Its connections for all requests but fetches.</summary>
    public Connections Coordinator { get; }

    /// <summary>Consumes for ever.</summary>
    public async Task RunAsync()
    {
        for (int round = 0; ; round++)
        {
            await _world.DelayAsync(_random.Between(10_000, 80_000));
            if (Coordinator.Find() is not { } connection)
                continue;
            if (_mustJoin)
                React(await JoinAsync(connection));
            else if (_owned.Length > _fetcher.Positions.Count)
                React(await FetchOffsetsAsync(connection));
            else if (round % 4 == 0)
                React(await BeatAsync(connection));
            else
                await PollAsync();
        }
    }

    private static Error ErrorOf(KafkaGroupReply? reply) => reply?.Error ?? Error.CoordinatorNotAvailable;

    private void React(Error error)
    {
        if (error != Error.None)
            _world.Trace.Add(_name, $"gets {error}");
        switch (error)
        {
            case Error.None or Error.MemberIdRequired or Error.CoordinatorLoadInProgress:
            case Error.UnknownTopicOrPartition:
                break;
            case Error.CoordinatorNotAvailable:
                LeaveCoordinator();
                break;
            case Error.RebalanceInProgress:
                _mustJoin = true;
                break;
            case Error.UnknownMemberId or Error.IllegalGeneration:
                _caller = new KafkaCaller { Id = error == Error.UnknownMemberId ? "" : _caller.Id };
                _fetcher.KeepOnly([]);
                _mustJoin = true;
                break;
            default:
                throw new Violation("no consumer dies", $"{_name} gets {error}");
        }
    }

    // Kafka's clients close their connection to a coordinator before they use the next.
    private void LeaveCoordinator()
    {
        Coordinator.Refresh();
        Coordinator.Break();
    }

    private async Task<Error> JoinAsync(DoorConnection connection)
    {
        if (!_isCooperative)
            _fetcher.KeepOnly([]);
        var step = new KafkaGroupStep
        {
            Kind = _caller.Id.Length > 0 ? Kind.Join : Kind.Invite,
            ProtocolType = ConsumerSubscription.ProtocolType,
            Member = new KafkaMember
            {
                Id = _caller.Id.Length > 0 ? _caller.Id : $"{_name}-{++_ids}",
                SessionMs = SessionMs,
                RebalanceMs = RebalanceMs,
                Protocols = { new KafkaProtocol { Name = "range", Metadata = Subscription } },
            },
        };
        connection.LosesClose = false;
        KafkaGroupReply? joined = await connection.AskAsync<KafkaGroupReply>(
            async () => await connection.Groups.JoinAsync(Group, step.Clone()), RebalanceMs * 1_000);
        if (joined?.Error == Error.MemberIdRequired)
            _caller = new KafkaCaller { Id = step.Member.Id };
        if (joined?.Error != Error.None)
            return ErrorOf(joined);
        _caller = new KafkaCaller { Id = step.Member.Id, Generation = joined.Groups[0].Generation };
        return await SyncAsync(connection, joined.Groups[0]);
    }

    private async Task<Error> SyncAsync(DoorConnection connection, KafkaGroupInfo generation)
    {
        int partitions = _world.Messages.Partitions;
        _assigned = generation.Leader == _caller.Id ? partitions : null;
        string[] ids = [.. generation.Members.Select(member => member.Id).Order(StringComparer.Ordinal)];
        KafkaMember[] assignments = [.. ids.Select((id, rank) => new KafkaMember
        {
            Id = id,
            Assignment = ByteString.CopyFrom(
                [.. Enumerable.Range(0, partitions).Where(one => one % ids.Length == rank).Select(one => (byte)one)]),
        })];
        KafkaCaller caller = _caller;
        KafkaGroupReply? synced = await connection.AskAsync<KafkaGroupReply>(
            async () => await connection.Groups.SyncAsync(Group, caller, assignments), RebalanceMs * 1_000);
        if (synced?.Error != Error.None)
            return ErrorOf(synced);
        _owned = [.. synced.Assignment.Select(partition => (int)partition)];
        _world.Trace.Add(_name, "owns", (ulong)caller.Generation, detail: string.Join(',', _owned));
        _fetcher.KeepOnly(_owned);
        _mustJoin = false;
        return Error.None;
    }

    private async Task<Error> FetchOffsetsAsync(DoorConnection connection)
    {
        KafkaPartition[] added = [.. _owned.Except(_fetcher.Positions.Select(position => position.Partition)).Select(
            partition => new KafkaPartition(KafkaWorld.Topic, new() { Partition = (uint)partition, Offset = -1 }))];
        KafkaGroupReply? reply = await connection.AskAsync<KafkaGroupReply>(async () =>
        {
            await new KafkaCommits(connection.Door).FetchAsync(Group, added, default);
            return new KafkaGroupReply { Error = added[0].Error };
        });
        if (reply?.Error != Error.None || _mustJoin)
            return ErrorOf(reply);
        foreach (KafkaOffset stored in added.Select(one => one.Offset))
        {
            int epoch = stored.HasLeaderEpoch ? stored.LeaderEpoch : KafkaEpochs.None;
            _fetcher.Seek(new Position((int)stored.Partition, Math.Max(stored.Offset, 0), epoch));
        }
        return Error.None;
    }

    private async Task<Error> BeatAsync(DoorConnection connection)
    {
        KafkaCaller caller = _caller;
        Error error = ErrorOf(await connection.AskAsync<KafkaGroupReply>(
            async () => new KafkaGroupReply { Error = await connection.Groups.HeartbeatAsync(Group, caller) }));
        // From now on the door does not depend on noticing the close.
        connection.LosesClose |= error == Error.None && _random.Chance(0.1);
        // A leader that sees other partitions in its metadata starts a rebalance.
        bool isOutdated = _assigned is { } assigned && assigned != _world.Messages.Partitions && _random.Chance(0.5);
        return error == Error.None && isOutdated ? Error.RebalanceInProgress : error;
    }

    private async Task PollAsync()
    {
        Position[] before = [.. _fetcher.Positions];
        await _fetcher.PollAsync();
        if (_world.HasRaces && _world.IsRunning && _random.Chance(0.1))
            CommitAndLeave(before);
        if (_overtakesCommits && _world.IsRunning && _world.Writes.HasStruck && _random.Chance(0.3))
            await SendLateCommitAsync();
        Commit(_fetcher.Positions);
    }

    // The door gives up on this commit while the next one, with higher offsets, already waits on the same connection.
    // If the door stored that one, the late commit would set the offsets back.
    private async Task SendLateCommitAsync()
    {
        KafkaCaller caller = _caller;
        Position[] earlier = [.. _fetcher.Positions];
        await _world.DelayAsync(50_000);
        await _fetcher.PollAsync();
        if (caller != _caller)
            return;
        _world.Writes.DelayRequest(
            command => new StoreCommand(command).Operation == KvCommand.Types.Operation.KafkaCommit, micros: 15_000);
        Commit(earlier);
    }

    // A commit that has waited for the coordinator goes out on a new connection, which breaks at once.
    private void CommitAndLeave(Position[] positions)
    {
        Coordinator.Break();
        Commit(positions);
        if (_random.Chance(0.5) && Coordinator.Find() is { } connection)
        {
            _world.Store.Watch(BeatAsync(connection));
            Commit(positions);
        }
        Coordinator.Break();
    }

    private void Commit(IReadOnlyCollection<Position> positions)
    {
        if (_mustJoin || _commits >= CommitsMax || positions.Count == 0 || Coordinator.Find() is not { } connection)
            return;
        KafkaCaller caller = _caller;
        KafkaPartition[] partitions = [.. positions.Select(position => _ledger.Ask(caller, position))];
        TopicContents? topic = _world.Messages.Partitions > 0 ? _world.Messages.Contents : null;
        _world.Seen.NoteIf(++_commits > 1, Situation.CommitsPipelined);
        connection.Send(() => CommitAtDoorAsync(connection, caller, partitions), error =>
        {
            _commits--;
            _isInDoubt = error is null;
            if (error == Error.None)
                _holdings.GoOn();
            if (error == Error.None && topic == _world.Messages.Contents)
                _ledger.CheckRead(topic, partitions);
            // Clients ignore what concerns a generation that they have left.
            if (error is not null && caller == _caller && !_mustJoin)
                React(error.Value);
            else if (error is null)
                LeaveCoordinator();
        });
    }

    private static async Task<Error> CommitAtDoorAsync(
        DoorConnection connection, KafkaCaller caller, KafkaPartition[] partitions)
    {
        await connection.Groups.CommitAsync(Group, caller, partitions);
        return partitions.Select(one => one.Error).FirstOrDefault(error => error != Error.None);
    }

    private void Provoke()
    {
        if (!_random.Chance(0.4))
            return;
        Coordinator.Find()?.IsMute |= _random.Chance(0.5);
        Commit(_fetcher.Positions);
    }

    private void Meet(Change change, SimulatedNode? paused)
    {
        if (_caller.Generation == 0 || !Coordinator.IsAffected(paused))
            return;
        _holdings.Hold(Holding.Generation, change);
        if (_commits > 0 || _isInDoubt)
            _holdings.Hold(Holding.Commit, change);
        if (_fetcher.Positions.Any(position => position.Offset > 0))
            _holdings.Hold(Holding.Offset, change);
    }
}
