using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Shards;
using Chorus.Simulation.World;
using Google.Protobuf;
using static Chorus.Simulation.KafkaGroups.KafkaGroupLedger;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Simulation.KafkaGroups;

/// <summary>
/// One life of a Kafka consumer, with the production code of its door. While the workload allows it, it crashes,
/// stalls, leaves, and breaks the protocol in the ways that could hold up its group.
/// </summary>
internal sealed class KafkaGroupClient(
    KafkaGroupWorkload workload, KafkaGroupLedger group, string machine, string instance)
{
    private readonly SeededRandom _random = workload.Store.World.Random.Fork();
    private readonly Dictionary<int, long> _offsets = [];
    private Door _door = null!;
    private KafkaGroupStep _joined = null!;
    private KafkaCaller _caller = new() { Instance = instance };
    private string _lastId = "";
    private (string Id, int Generation) _syncedIn;
    private int[] _owned = [];
    private bool _isReplaced;
    private bool _hasCommitted;

    /// <summary>Whether it has its assignment in the present generation, and has committed all that it will.</summary>
    public bool IsSettled => _hasCommitted && _caller.Generation == group.Info.Generation;

    private SimulatedStore Store => workload.Store;

    // A late copy of an earlier join may have replaced its metadata. Other metadata starts a rebalance, as in Kafka.
    private bool JoinChangesNothing => _caller.Id != group.Info.Leader
        && group.Info.Members.Any(one => one.Id == _caller.Id && one.Protocols.Equals(_joined.Member.Protocols));

    /// <summary>Starts it, and later its successor.</summary>
    public void Start()
    {
        _door = new Door(workload, machine, _random);
        workload.Running[(group.Name, machine)] = this;
        Store.Watch(RunAsync());
        Store.World.Events.After(_random.Exponential(3_000_000), () =>
        {
            if (workload.HasMischief && !_isReplaced)
                Replace(isKilled: true);
        });
    }

    private bool Dares(double chance) => workload.HasMischief && !_isReplaced && _random.Chance(chance);

    private void Replace(bool isKilled)
    {
        group.Excuse(_lastId);
        (_isReplaced, _hasCommitted, _door.Process.HasEnded) = (true, false, isKilled);
        Store.World.Events.After(
            _random.Exponential(30_000), new KafkaGroupClient(workload, group, machine, instance).Start);
    }

    private async Task RunAsync()
    {
        // A static member that was replaced ends at its first error, as Kafka's clients do when they are fenced.
        while (!_isReplaced)
        {
            _hasCommitted = false;
            Error error = await JoinAsync();
            if (error == Error.None)
                error = await ConsumeAsync();
            _hasCommitted = false;
            if (error is Error.UnknownMemberId or Error.FencedInstanceId)
                (_caller.Id, _owned) = ("", []);
            await RecoverAsync(error);
        }
    }

    private Task RecoverAsync(Error error)
    {
        if (error == Error.CoordinatorNotAvailable)
            (_door.Process.HasEnded, _door) = (true, new Door(workload, machine, _random));
        return _door.Process.DelayAsync(_random.Between(1, 10));
    }

    private KafkaGroupStep JoinStep() => new()
    {
        Kind = _caller.Id.Length > 0 ? Kind.Join : instance.Length == 0 && _random.Chance(0.8) ? Kind.Invite : Kind.Add,
        ProtocolType = "consumer",
        Member = new KafkaMember
        {
            Id = _lastId = _caller.Id.Length > 0 ? _caller.Id : group.NewId(),
            Instance = instance,
            SessionMs = SessionMs,
            RebalanceMs = RebalanceMs,
            // As in the cooperative protocol, the metadata names what the member has.
            Protocols = { new KafkaProtocol { Metadata = ByteString.CopyFromUtf8(string.Join(',', _owned)) } },
        },
    };

    private async Task<Error> JoinAsync()
    {
        KafkaGroupStep step = _joined = JoinStep();
        Task<KafkaGroupReply> joining = _door.Members.JoinAsync(group.Name, step.Clone(), default);
        if (step.Kind == Kind.Join && Dares(0.3))
            Store.Watch(RepeatAsync(step, joining));
        KafkaGroupReply reply = await joining;
        if (reply.Error is Error.None or Error.MemberIdRequired)
            _caller.Id = step.Member.Id;
        if (reply.Error != Error.None)
        {
            // The join may have made a member that nobody knows of.
            if (_caller.Id.Length == 0)
                group.Excuse(step.Member.Id);
            return reply.Error;
        }
        KafkaGroupInfo generation = reply.Groups[0];
        _caller = new KafkaCaller(_caller) { Generation = generation.Generation };
        if (Dares(0.2))
            await CommitAsync(isNew: true);
        if (instance.Length == 0 && _syncedIn != (_caller.Id, _caller.Generation)
            && Dares(generation.Leader == _caller.Id ? 0.25 : 0.1))
        {
            group.NeverSyncs(_caller);
            return await OnlyBeatAsync(Error.None);
        }
        _syncedIn = (_caller.Id, _caller.Generation);
        return await SyncAsync(generation);
    }

    // A client whose request times out sends it again.
    private async Task RepeatAsync(KafkaGroupStep step, Task first)
    {
        Door door = _door;
        while (await Task.WhenAny(first, door.Process.DelayAsync(250)) != first)
            await door.WriteAsync(KafkaGroupCommand.Write(group.Name, step), default);
    }

    private async Task<Error> SyncAsync(KafkaGroupInfo generation)
    {
        static string Label(int generation, string id, string instance) =>
            $"{generation} {(instance.Length > 0 ? instance : id)}:";
        (int shift, int count) = (_random.Next(100), generation.Members.Count);
        IEnumerable<KafkaMember> assignments = generation.Members.Select((member, rank) => new KafkaMember
        {
            Id = member.Id,
            Assignment = ByteString.CopyFromUtf8(Label(generation.Generation, member.Id, member.Instance)
                + string.Concat(KafkaGroupWorkload.Assigned.Where(i => (i + shift) % count == rank))),
        });
        KafkaGroupReply reply = await _door.Members.SyncAsync(group.Name, _caller, assignments, default);
        if (reply.Error != Error.None)
            return reply.Error;
        (string assignment, string label) =
            (reply.Assignment.ToStringUtf8(), Label(_caller.Generation, _caller.Id, instance));
        if (!assignment.StartsWith(label, StringComparison.Ordinal))
            throw new Violation("a member gets what its leader assigns", $"{_caller} of {group.Name} has {assignment}");
        _owned = [.. assignment[label.Length..].Select(digit => digit - '0')];
        return Error.None;
    }

    private async Task<Error> ConsumeAsync()
    {
        // A cooperative member that has given partitions up joins again at once.
        if (Dares(0.1))
            return Error.RebalanceInProgress;
        for (_offsets.Clear(); ; await _door.Process.DelayAsync(_random.Between(10, 100)))
        {
            if (_offsets.Count == 0 || Dares(0.3))
                await FetchAsync();
            if (workload.HasFaults && Dares(0.02))
                await _door.Process.DelayAsync(_random.Between(SessionMs / 2, 2 * SessionMs));
            else if (Dares(0.01))
                return await LeaveAsync();
            else if (instance.Length > 0 && Dares(0.03))
                Replace(isKilled: false);
            else if (group.IsIdle && JoinChangesNothing && _random.Chance(0.1))
                await _door.Members.JoinAsync(group.Name, new KafkaGroupStep(_joined) { Kind = Kind.Join }, default);
            Error error = await BeatAsync();
            if (error == Error.RebalanceInProgress && instance.Length == 0 && Dares(0.1))
                return await OnlyBeatAsync(Error.RebalanceInProgress);
            if (error is Error.None or Error.RebalanceInProgress)
                await CommitAsync(isNew: workload.HasMischief && _random.Chance(0.7));
            if (error == Error.CoordinatorNotAvailable)
                await RecoverAsync(error);
            else if (error != Error.None)
                return error;
        }
    }

    private async Task<Error> BeatAsync()
    {
        long sentMicros = Store.World.Events.Now;
        Error error = (await _door.Members.HeartbeatAsync(group.Name, _caller, default)).Reply.Error;
        if (error is Error.None or Error.RebalanceInProgress)
            group.Heard(_caller.Id, sentMicros);
        return error;
    }

    // The application hangs, and another thread goes on with the heartbeats.
    private async Task<Error> OnlyBeatAsync(Error expected)
    {
        group.Excuse(_caller.Id);
        while (await BeatAsync() == expected)
            await _door.Process.DelayAsync(100);
        return Error.RebalanceInProgress;
    }

    private async Task<Error> LeaveAsync()
    {
        group.Excuse(_caller.Id);
        await _door.Members.LeaveAsync(group.Name, [new KafkaMember { Id = _caller.Id, Instance = instance }], default);
        return Error.UnknownMemberId;
    }

    private async Task FetchAsync()
    {
        KafkaPartition[] all = [.. KafkaGroupWorkload.All.Select(number => workload.PartitionOf(number, -1))];
        Action[] checks = [.. all.Select(group.BeginFetch)];
        await _door.Commits.FetchAsync(group.Name, all, default);
        Array.ForEach(checks, check => check());
        foreach (int number in _owned.Where(number => all[number].Offset.Offset >= 0))
            _offsets.TryAdd(number, all[number].Offset.Offset);
    }

    private async Task CommitAsync(bool isNew)
    {
        foreach (int number in _owned.Where(number => isNew || !_offsets.ContainsKey(number)))
            _offsets[number] = workload.NextOffset();
        KafkaPartition[] owned = [.. _owned.Select(number => workload.PartitionOf(number, _offsets[number]))];
        KafkaCaller caller = _caller.Clone();
        bool hasRight = group.HasBeenAssigned(caller);
        await _door.Commits.CommitAsync(new KafkaSession(group.Name, caller), owned, default);
        if (hasRight && owned.Any(one => one.Error == Error.RebalanceInProgress))
            throw new Violation("members commit during a rebalance", $"{caller} of {group.Name} is refused");
        foreach (KafkaPartition one in owned.Where(one => one.Error == Error.None))
            group.Acknowledged(caller, one, isNew);
        _hasCommitted = !workload.HasMischief && (_hasCommitted || owned.All(one => one.Error == Error.None));
    }

    private sealed class Door : IKafkaGroupStore
    {
        private const uint FirstDelayMs = 50;

        private readonly ShardRouter _router;
        private readonly KafkaGroupWorkload _workload;
        private readonly SeededRandom _random;

        public Door(KafkaGroupWorkload workload, string machine, SeededRandom random)
        {
            (_workload, _random, SimulatedStore store) = (workload, random, workload.Store);
            Process = new ClientProcess(store, machine, store.Home)
            {
                UsesSessions = random.Chance(0.7),
                ReadsAnywhere = random.Pick([0, 0.5]),
                StrayShare = 0.05,
            };
            _router = new ShardRouter(Process, ClientProcess.TimeoutMs);
            NowMicros = store.Home.Nodes[0].Clock.UnixMicros;
            (Members, Commits) = (new KafkaMembership(this, FirstDelayMs), new KafkaCommits(this));
        }

        public ClientProcess Process { get; }

        public KafkaMembership Members { get; }

        public KafkaCommits Commits { get; }

        public long NowMicros { get; }

        // A door may stand still before a write, and its client may give up on it meanwhile.
        public async ValueTask<ClientResult> WriteAsync(byte[] command, CancellationToken cancellation)
        {
            if (!_workload.HasFaults || !_random.Chance(0.1))
                return await _router.WriteAsync(command, cancellation);
            Task<ClientResult> late = WriteLateAsync(command);
            if (_random.Chance(0.7))
                return new ClientResult(Code.OutcomeUnknown, default, 0, "the door does not respond", "");
            await late;
            // Never ends if this process has been killed.
            await Process.DelayAsync(0, cancellation);
            return await late;
        }

        public ValueTask<ClientResult> ReadAsync(byte[] query, ReadMode reads, CancellationToken cancellation) =>
            _router.ReadAsync(query, reads, cancellation);

        public Task DelayAsync(long ms, CancellationToken cancellation) => Process.DelayAsync(ms, cancellation);

        private async Task<ClientResult> WriteLateAsync(byte[] command)
        {
            var process = new ClientProcess(_workload.Store, Process.Machine, _workload.Store.Home);
            await process.DelayAsync(_random.Between(10, 1_000));
            return await new ShardRouter(process, ClientProcess.TimeoutMs).WriteAsync(command, default);
        }
    }
}
