using Chorus.Common.Protocol;
using Chorus.Common.Storage;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Wire;
using Chorus.Simulation.Checks;
using Chorus.Simulation.KafkaClients;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Simulation.GroupProtocol;

/// <summary>A classic member, eager or cooperative, whose subscriptions and assignments have Kafka's format.</summary>
internal sealed class ClassicMember(
    KafkaWorld world, OwnershipLedger ledger, string name, string instance, bool isCooperative)
    : ModelMember(world, ledger, name, instance)
{
    private const long BeatMicros = 150_000;

    // Null if it must join again.
    private string[]? _joinedTopics;
    private long _nextBeatMicros;
    private int _ids;

    public override bool IsSettled => _joinedTopics == Topics;

    protected override async Task WorkAsync(DoorConnection connection)
    {
        KafkaCaller caller = Caller;
        if (!IsSettled)
            React(await JoinAsync(connection));
        else if (World.Events.Now >= _nextBeatMicros)
        {
            _nextBeatMicros = World.Events.Now + BeatMicros;
            React(ErrorOf(await connection.AskAsync<KafkaGroupReply>(
                async () => new KafkaGroupReply { Error = await connection.Groups.HeartbeatAsync(Group, caller) })));
        }
        else if (World.IsRunning && Held.Count > 0 && Random.Chance(0.2))
        {
            Place place = Random.Pick(Held.Keys.ToArray());
            React(await CommitAsync(connection, caller, place, Held[place]));
        }
    }

    protected override Task LeaveAsync(DoorConnection connection) => Caller.Instance.Length > 0
        ? Task.CompletedTask
        : connection.AskAsync<KafkaGroupReply>(
            async () => await connection.Groups.LeaveAsync(Group, [new KafkaMember { Id = Caller.Id }]));

    private static Error ErrorOf(KafkaGroupReply? reply) => reply?.Error ?? Error.CoordinatorNotAvailable;

    private static void Write(KafkaWriter writer, IEnumerable<Place> places) => writer.Array(
        places.GroupBy(place => place.Topic).ToArray(),
        topic => writer.String(topic.Key).Array(topic.ToArray(), place => writer.Int32(place.Partition)));

    private static ByteString Encode(Action<KafkaWriter> write)
    {
        using var buffer = new PooledBuffer(new MemoryBudget(long.MaxValue));
        write(new KafkaWriter(buffer, isFlexible: false).Int16(1));
        return ByteString.CopyFrom(buffer.Written.Span);
    }

    private static Place[] Decode(ByteString assignment)
    {
        if (assignment.IsEmpty)
            return [];
        var reader = new KafkaReader(assignment.Memory[sizeof(short)..], isFlexible: false);
        return
        [
            .. reader.Array(() => (Topic: reader.String(), Partitions: reader.Array(reader.Int32)))
                .SelectMany(set => set.Partitions, (set, partition) => new Place(set.Topic, partition)),
        ];
    }

    private void React(Error error)
    {
        if (error != Error.None)
            World.Trace.Add(Name, $"gets {error}");
        switch (error)
        {
            case Error.None or Error.MemberIdRequired or Error.CoordinatorLoadInProgress:
            case Error.UnknownTopicOrPartition:
                break;
            case Error.CoordinatorNotAvailable:
                LeaveCoordinator();
                break;
            case Error.RebalanceInProgress:
                _joinedTopics = null;
                break;
            case Error.UnknownMemberId or Error.IllegalGeneration:
                Caller = new KafkaCaller(Caller) { Id = error == Error.UnknownMemberId ? "" : Caller.Id };
                Held.Clear();
                _joinedTopics = null;
                break;
            case Error.FencedInstanceId when Caller.Instance.Length > 0:
                IsRefused = true;
                break;
            default:
                throw new Violation("no consumer dies", $"{Name} gets {error}");
        }
    }

    private async Task<Error> JoinAsync(DoorConnection connection)
    {
        _joinedTopics = null;
        foreach (Place place in Held.Keys.Where(place => !isCooperative || !Topics.Contains(place.Topic)).ToArray())
            Held.Remove(place);
        ByteString metadata =
            Encode(writer => Write(writer.Array(Topics, topic => writer.String(topic)).Bytes([]), Held.Keys));
        Kind first = Caller.Instance.Length > 0 ? Kind.Add : Kind.Invite;
        var step = new KafkaGroupStep
        {
            Kind = Caller.Id.Length > 0 ? Kind.Join : first,
            ProtocolType = ConsumerSubscription.ProtocolType,
            Member = new KafkaMember
            {
                Id = Caller.Id.Length > 0 ? Caller.Id : $"{Name}-{++_ids}",
                Instance = Caller.Instance,
                SessionMs = SessionMs,
                RebalanceMs = RebalanceMs,
                Protocols = { new KafkaProtocol { Name = "sticky", Metadata = metadata } },
            },
        };
        KafkaGroupReply? joined = await connection.AskAsync<KafkaGroupReply>(
            async () => await connection.Groups.JoinAsync(Group, step), RebalanceMs * 1_000);
        if (joined?.Error is Error.None or Error.MemberIdRequired)
            Caller = new KafkaCaller(Caller) { Id = step.Member.Id };
        return joined?.Error == Error.None
            ? await SyncAsync(connection, joined.Groups[0], new JoinedTopics(step.Subscription.Topics))
            : ErrorOf(joined);
    }

    private async Task<Error> SyncAsync(DoorConnection connection, KafkaGroupInfo generation, JoinedTopics topics)
    {
        var caller = new KafkaCaller(Caller) { Generation = generation.Generation };
        KafkaMember[] assignments = Assign([.. generation.Members.Where(member => member.IsClassic())]);
        KafkaGroupReply? synced = await connection.AskAsync<KafkaGroupReply>(
            async () => await connection.Groups.SyncAsync(Group, caller, assignments), RebalanceMs * 1_000);
        if (synced?.Error != Error.None)
            return ErrorOf(synced);
        Place[] assigned = Decode(synced.Assignment);
        World.Seen.NoteIf(synced.Granted is not null && assigned.Any(Held.ContainsKey), Situation.ClaimKept);
        // In a generation that it has missed, the group may have taken any partition away.
        if (caller.Generation > Caller.Generation + 1)
            Held.Keys.Except(assigned).ToList().ForEach(place => Held.Remove(place));
        Caller = caller;
        foreach (Place place in assigned)
            Take(place, topics.EntryOf(place.Topic).Files);
        List<Place> revoked = [.. Held.Keys.Except(assigned)];
        if (revoked.Count > 0)
            await World.DelayAsync(Random.Pick([0, 200_000]));
        revoked.ForEach(place => Held.Remove(place));
        _joinedTopics = revoked.Count == 0 ? Topics : null;
        return Error.None;
    }

    // As the leader. It leaves a partition with a member that has kept it, and deals the others out.
    private KafkaMember[] Assign(KafkaMember[] members)
    {
        string? OwnerOf(Place place)
        {
            bool Claims(KafkaMember member) => ConsumerSubscription.OwnedOf(member.Protocols[0].Metadata.Memory)
                .Any(set => set.Topic == place.Topic && set.Partitions.Contains(place.Partition));
            KafkaMember[] able = [.. members.Where(one => JoinedTopics.SubscriptionOf(one).Contains(place.Topic))];
            return Array.FindAll(able, Claims) switch
            {
                [var only] => only.Id,
                [] when able.Length > 0 => able[place.Partition % able.Length].Id,
                _ => null,
            };
        }

        ILookup<string?, Place> places = Ledger.Places.ToLookup(OwnerOf);
        return Array.ConvertAll(members, member =>
            new KafkaMember { Id = member.Id, Assignment = Encode(writer => Write(writer, places[member.Id])) });
    }
}
