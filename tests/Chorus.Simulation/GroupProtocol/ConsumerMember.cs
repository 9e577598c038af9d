using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Request = Chorus.Kafka.Wire.ConsumerGroupHeartbeatRequest;
using Response = Chorus.Kafka.Wire.ConsumerGroupHeartbeatResponse;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>
/// A member of the consumer protocol. Like librdkafka, it lists its partitions only after they have changed. Like
/// Java's client, it keeps a position for as long as it has a partition of that name.
/// </summary>
internal sealed class ConsumerMember : ModelMember
{
    // As @platformatic/kafka does.
    private readonly bool _alwaysSendsAll;
    private readonly bool _usesPattern;
    private readonly string? _assignor;

    // Its caller when it took each partition that it holds, and each that it has given up since.
    private readonly Dictionary<Place, KafkaCaller> _takenAs = [];
    private readonly Dictionary<Place, KafkaCaller> _lostAs = [];
    private Place[] _revoked = [];
    private string[]? _sentTopics;
    private bool _mustSendAll;
    private bool _mustList;
    private long _nextBeatMicros;
    private long _releaseMicros;

    public ConsumerMember(KafkaWorld world, OwnershipLedger ledger, string name, string instance)
        : base(world, ledger, name, instance)
    {
        _alwaysSendsAll = Random.Chance(0.2);
        _usesPattern = Random.Chance(0.15);
        _assignor = Random.Chance(0.1) ? KafkaGroupRules.RangeAssignor : null;
        Caller = new KafkaCaller(Caller) { Id = name };
        HasHiddenCloses = Random.Chance(0.1);
    }

    public override bool IsSettled => _revoked.Length == 0 && !_mustList && !_mustSendAll && _sentTopics == Topics;

    protected override async Task WorkAsync(DoorConnection connection)
    {
        if (World.Events.Now >= _nextBeatMicros || _mustList || _sentTopics != Topics)
            await BeatAsync(connection);
        else if (_revoked.Length > 0 && World.Events.Now >= _releaseMicros)
            await ReleaseAsync(connection);
        else if (World.IsRunning && Held.Count > 0 && Random.Chance(0.25))
            await CommitOneAsync(connection, Random.Pick(Held.Keys.ToArray()));
    }

    protected override Task LeaveAsync(DoorConnection connection)
    {
        int epoch = Caller.Instance.Length > 0 ? Request.StaticLeaveEpoch : Request.LeaveEpoch;
        return SendAsync(connection, NewRequest() with { MemberEpoch = epoch });
    }

    private static Task<Response?> SendAsync(DoorConnection connection, Request request) =>
        connection.AskAsync<Response>(
            async () => await connection.Groups.BeatAsync(Group, request, () => new() { SessionMs = SessionMs }));

    private Request NewRequest()
    {
        bool sendsAll = _alwaysSendsAll || _mustSendAll || Caller.Generation == 0;
        bool sendsTopics = sendsAll || _sentTopics != Topics;
        IEnumerable<Request.Topic> held = Held.GroupBy(
            one => TopicUuid.Of(one.Key.Topic, one.Value), one => one.Key.Partition,
            (id, partitions) => new Request.Topic(id, [.. partitions]));
        return new Request(
            Group, Caller.Id, Caller.Generation,
            InstanceId: sendsAll && Caller.Instance.Length > 0 ? Caller.Instance : null,
            RackId: null,
            RebalanceTimeoutMs: sendsAll ? RebalanceMs : -1,
            SubscribedTopicNames: sendsTopics && !_usesPattern ? Topics : null,
            SubscribedTopicRegex: sendsTopics && _usesPattern ? string.Join('|', Topics) : null,
            ServerAssignor: sendsAll ? _assignor : null,
            TopicPartitions: sendsAll || _mustList ? [.. held] : null);
    }

    private async Task BeatAsync(DoorConnection connection)
    {
        // A script may change the topics while the request is under way.
        string[] topics = Topics;
        Response? response = await SendAsync(connection, NewRequest());
        World.Trace.Add(Name, "hears", (ulong)(response?.MemberEpoch ?? 0), detail: $"{response?.ErrorCode}");
        switch (response?.ErrorCode)
        {
            case KafkaError.None:
                connection.LosesClose = HasHiddenCloses;
                _sentTopics = topics;
                Accept(response);
                CheckNothingUnread();
                break;
            case null or KafkaError.CoordinatorNotAvailable:
                // After a timeout, librdkafka repeats the same request.
                _mustSendAll |= response is not null || Random.Chance(0.5);
                LeaveCoordinator();
                break;
            case KafkaError.FencedMemberEpoch:
                Caller = new KafkaCaller(Caller) { Generation = 0 };
                _nextBeatMicros = 0;
                Drop([.. Held.Keys]);
                break;
            case KafkaError.UnreleasedInstanceId when Caller.Instance.Length > 0:
                IsRefused = true;
                break;
            default:
                throw new Violation("no consumer dies", $"{Name} gets {response.ErrorCode}: {response.ErrorMessage}");
        }
    }

    private void Accept(Response response)
    {
        Caller = new KafkaCaller(Caller) { Generation = response.MemberEpoch };
        _nextBeatMicros = World.Events.Now + (response.HeartbeatIntervalMs * 1_000L);
        _mustSendAll = _mustList = false;
        if (response.Assignment is null)
            return;
        List<Place> assigned = [];
        foreach (Request.Topic ofTopic in response.Assignment.TopicPartitions)
        {
            KafkaTopic topic = Ledger.TopicOf(ofTopic.TopicId);
            foreach (Place place in ofTopic.Partitions.Select(partition => new Place(topic.Name, partition)))
            {
                assigned.Add(place);
                _mustList |= _takenAs.TryAdd(place, Caller);
                Take(place, topic.Files);
            }
        }
        // Now and then its application is stuck, while the heartbeats go on.
        if (_revoked.Length == 0 && World.IsRunning && Random.Chance(0.04))
            _releaseMicros = long.MaxValue;
        else if (_revoked.Length == 0)
            _releaseMicros = World.Events.Now + (World.IsRunning ? Random.Pick([0, 0, 50_000, 350_000]) : 0);
        _revoked = [.. Held.Keys.Except(assigned)];
        // The group does not wait for the partitions of a deleted topic, and nothing can be read there.
        if (_revoked.Any(place => Ledger.FilesOf(place.Topic) != Held[place]))
            Drop(_revoked);
    }

    // It would not report such a partition, which would wait for the rebalance timeout.
    private void CheckNothingUnread()
    {
        bool isCurrent = Ledger.State.Members.Any(one => one.Id == Caller.Id && one.Epoch == Caller.Generation);
        if (isCurrent && IsSettled && !HasHiddenCloses && Ledger.OwnsUnread(this))
            throw new Violation("a member is told of each grant", $"{Name}: {TableChecks.Describe(Ledger.State)}");
    }

    private async Task ReleaseAsync(DoorConnection connection)
    {
        await CommitAsync(connection, Caller, _revoked[0], Held[_revoked[0]]);
        Drop(_revoked);
    }

    private void Drop(Place[] places)
    {
        foreach (Place place in places)
        {
            Held.Remove(place);
            _takenAs.Remove(place, out KafkaCaller? caller);
            _lostAs[place] = caller!;
        }
        _revoked = [];
        _mustList = true;
    }

    // A commit may name an earlier epoch, as one in a transaction often does.
    private async Task CommitOneAsync(DoorConnection connection, Place place)
    {
        if (!_lostAs.Remove(place, out KafkaCaller? caller))
            caller = Random.Chance(0.2) ? _takenAs[place] : Caller;
        Error error = await CommitAsync(connection, caller, place, Held[place]);
        World.Seen.NoteIf(
            error == Error.None && caller.Generation < Caller.Generation, Situation.EarlierEpochCommitted);
        World.Seen.NoteIf(error == Error.StaleMemberEpoch, Situation.EarlierEpochRefused);
        bool hasKept = caller.Generation >= _takenAs[place].Generation && caller.Generation <= Caller.Generation
            && Ledger.Counts(this) && Ledger.FilesOf(place.Topic) == Held[place];
        if (error == Error.StaleMemberEpoch && hasKept && !HasHiddenCloses)
            throw new Violation("a partition that stays never pauses", $"{Name} cannot commit {place} as {caller}");
    }
}
