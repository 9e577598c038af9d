using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>Connects a replica's loop with the services for keys, shards and topics that its state has.</summary>
internal sealed class StoreExtension : IReplicaExtension
{
    private readonly ReplicaContext _replica;
    private readonly ShardMachine? _shards;
    private readonly ShardGate? _gate;
    private readonly ShardStatus _shardStatus;
    private readonly TopicAdmission? _topicAdmission;
    private readonly PublishCompressor? _compressor;
    private readonly VersionSwitch? _versions;
    private readonly WriterNaming? _writers;
    private readonly JobErrorQuota? _jobErrors;
    private readonly ClientWatchers? _watchers;
    private readonly ChangeReads? _changes;
    private readonly PastReads? _past;
    private readonly TimeClosings _closings;
    private readonly LagGuard? _lagGuard;
    private readonly KafkaSessions? _kafkaSessions;
    private readonly LagReview? _lagReview;
    private readonly TopicMachine? _topicMachine;

    /// <summary>Starts the services.</summary>
    /// <param name="replica">No record has been applied yet.</param>
    /// <param name="topicPort">Stores the messages of topics; null: their commands are refused.</param>
    public StoreExtension(ReplicaContext replica, TopicPort? topicPort)
    {
        _replica = replica;
        Guard = StoreGuard.For(replica.Machine, new AccessLog(replica.Logger, replica.Clock));
        _shards = replica.Machine.Find<ShardMachine>();
        _gate = _shards is null ? null : new ShardGate(replica, _shards);
        _shardStatus = new ShardStatus(_shards, _gate);
        if (replica.Ports.Feed is { } feed)
        {
            _watchers = new ClientWatchers(feed, replica.Ports.Clients, replica.Responder, replica.Clock);
            Feed = new FeedPublisher(_watchers, replica.Options.ClusterId, replica.Outcomes.Recent)
            {
                Groups = () => Shards?.Layout.Groups,
            };
        }
        if (replica.Machine.Find<IKeyValueState>() is not null)
            _changes = new ChangeReads(replica);
        if (replica.Ports.Past is { } past)
            _past = new PastReads(past, replica.Responder);
        _closings = new TimeClosings(replica);
        _topicMachine = replica.Machine.Find<TopicMachine>();
        if (replica.Machine.Find<KeyMachine>() is { } keys)
        {
            _lagReview = new LagReview(replica, keys, _topicMachine?.State.Timers);
            _lagGuard = new LagGuard(replica, keys);
            replica.Applier.Reads.CheckAnswer = _lagGuard.CheckAnswer;
        }
        if (_topicMachine?.State is not { } topics)
            return;
        if (topicPort is null)
        {
            Unsupported = new(CommandVersions.Topics, "this server stores no messages", "Use Kvstore for topics");
            return;
        }
        if (replica.Machine.Find<KafkaGroupMachine>() is { } groups)
            _kafkaSessions = new KafkaSessions(replica, groups);
        _versions = new VersionSwitch(replica, topics);
        _writers = new WriterNaming(topics);
        _jobErrors = new JobErrorQuota(replica, topics);
        Topics = new TopicService(replica, topicPort, topics);
        if (_gate is not null)
        {
            Topics.Cleaner.Route.AddRoute = _gate.RouteOwn;
            Topics.Timers.AddRoute = _gate.RouteOwn;
        }
        _topicAdmission = new TopicAdmission(replica, topics, Topics);
        Topics.Cleaner.Route.IsOutdated = _topicAdmission.IsOutdated;
        Topics.Timers.AwaitsPass = _topicAdmission.AwaitsPass;
        _compressor = new PublishCompressor(topics, topicPort.Compressor ?? topicPort.Executor, replica.Responder);
        var backlog = new BacklogGuard(replica.Node, Topics, replica.Ports.Reports, replica.Clock);
        var history = new HistoryGuard(Topics, replica.Ports.Reports, replica.Clock);
        Removals = new RemovalGuard(
            replica.Options, replica.Node, Topics, backlog, history, replica.Clock, replica.Logger);
    }

    /// <summary>Which slots this replica serves; null unless the store is sharded.</summary>
    public ShardTable? Shards => _shards?.Table;

    /// <summary>Stores and serves the messages of topics; null if this replica does not.</summary>
    public TopicService? Topics { get; }

    public RequestGuard Guard { get; }

    public FeedPublisher? Feed { get; }

    public ISnapshotFiles? Files => Topics;

    public IRemovalCheck? Removals { get; }

    public UnsupportedCommands? Unsupported { get; }

    public bool DefersWrites => _gate is { IsOpen: false };

    public bool HoldsWrites => _versions is { HoldsWrites: true } || _lagReview is { HoldsWrites: true };

    public bool HasRoom => Topics is not { HasRoom: false };

    public bool HasWork =>
        Topics is { HasWork: true } || _compressor is { HasResult: true } || _changes is { HasWork: true }
        || _past is { HasWork: true };

    // A write for another group is redirected even while this one is full.
    public IEnumerable<IAdmissionCheck> AdmissionChecks(IAdmissionCheck room) =>
        new[] { _gate, _lagGuard, Topics?.Timers.Admission, room, Topics?.Transactions, _topicAdmission }
            .OfType<IAdmissionCheck>();

    public bool TryAppendFirst(in ReplyTarget target, ReadOnlySpan<byte> command) =>
        _versions?.TrySwitchFor(target, command) ?? true;

    public bool Accepts(in ReplyTarget target, ReadOnlySpan<byte> command) =>
        _gate?.IsForThisCluster(target, command) ?? true;

    public bool TryDelay(
        in ReplyTarget target, in SessionEnvelope envelope, ReadOnlySpan<byte> command, byte version) =>
        _compressor?.TryTake(target, envelope, command, version) ?? false;

    public bool TryRelease(out WaitingWrite write)
    {
        write = default;
        return _compressor?.TryRelease(out write) ?? false;
    }

    public bool TryPrepare(in ReplyTarget target, ref ReadOnlySpan<byte> command, byte version)
    {
        if (_versions?.Admits(target, command, version) == false)
            return false;
        if (_kafkaSessions is not null && !KafkaOffsetGrace.Admits(_replica, target, command))
            return false;
        if (_jobErrors is not null)
            command = _jobErrors.Fit(command, version);
        if (Topics is not null)
            command = Topics.Timers.Admission.Complete(command, version);
        if (target.Text is not null && _gate is not null)
            command = _gate.WithRoute(command);
        return true;
    }

    public byte NameWriter(in ReplyTarget target, ref ReadOnlySpan<byte> command, byte version) =>
        _writers?.AddName(target.Connection.Caller, ref command, version) ?? version;

    public bool TryServe(in ReplyTarget target, int field, ReadOnlySpan<byte> body)
    {
        if (field == Request.WatchFieldNumber)
        {
            _watchers?.Take(target, body);
            return _watchers is not null;
        }
        if (_changes is null)
            return false;
        KvCommand.Types.Operation operation = KvCommandView.OperationOf(body);
        if (operation == KvCommand.Types.Operation.Past)
        {
            _past?.Take(target, body);
            return _past is not null;
        }
        if (operation == KvCommand.Types.Operation.ShardReport)
            return _closings.TryTake(target, body);
        if (operation != KvCommand.Types.Operation.TopicFetch)
        {
            if (operation == KvCommand.Types.Operation.KafkaHeartbeat)
                return _kafkaSessions?.TryHear(target, body) == false;
            if (operation != KvCommand.Types.Operation.Changes)
                return false;
            _changes.Take(target, new StoreCommand(body));
            return true;
        }
        if (Topics is null)
            return false;
        var fetch = new StoreCommand(body);
        if (_gate?.AdmitsFetch(target, fetch) ?? true)
            Topics.Fetch(target, fetch);
        return true;
    }

    public void BeginDue(LogIndex applied)
    {
        _topicAdmission?.BeginDue(applied);
        _kafkaSessions?.BeginDue();
        Topics?.BeginDue();
        _topicMachine?.PauseGrace = new(_replica.Log.Jumps, _replica.Time.LastJump);
        _lagReview?.BeginDue(applied);
        _topicMachine?.LagSkippedAtMicros = _replica.Log.LagSkippedAtMicros;
    }

    public bool IsOutdated(byte[] due) => new StoreCommand(due) is { Part: StorePart.KafkaGroups } command
        ? _gate?.WouldRefuse(command) ?? false
        : _topicAdmission?.IsOutdated(due) ?? false;

    public void Propose()
    {
        Topics?.Propose();
        _closings.Work();
    }

    public void NoteGrant(in ReadGrant grant) => Topics?.NoteGrant(grant);

    public void NoteStoredCommit(LogIndex commit) => Topics?.StoredCommit = commit;

    public void Use(Configuration members) => Topics?.Use(members);

    public bool Work(LogIndex applied)
    {
        _changes?.Work(applied);
        _past?.Work();
        _lagReview?.Work();
        _jobErrors?.Work();
        return (Topics?.Work(applied) ?? false) | (_versions?.Work() ?? false);
    }

    public void Describe(Status status)
    {
        _shardStatus.AddTo(status);
        status.EnabledCommandVersion = _versions?.Enabled ?? 0;
        Topics?.AddTo(status);
        _lagReview?.AddTo(status);
    }
}
