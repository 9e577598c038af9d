using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using static Chorus.Kafka.Groups.KafkaGroups;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Kafka.Groups;

/// <summary>Answers OffsetCommit, OffsetFetch and OffsetDelete.</summary>
internal sealed class KafkaOffsetRequests(IKafkaGroupStore store, KafkaCommits commits, TopicRequests topics)
{
    public async Task CommitAsync(KafkaRequest request)
    {
        (KafkaReader body, int version) = (request.Body, request.Version);
        (string group, KafkaCaller caller) = (body.Group(), KafkaMemberRequests.ReadCaller(body, version >= 7));
        // A time of retention, which Kafka has given up.
        _ = version <= 4 ? body.Int64() : 0;
        KafkaPartition[] partitions = ReadTopics(request, Rights.Write, () => body.Structs(() =>
        {
            var offset = new KafkaOffset { Partition = (uint)body.Int32(), Offset = body.Int64() };
            if (version >= 6 && body.Int32() is >= 0 and var epoch)
                offset.LeaderEpoch = epoch;
            offset.Metadata = ByteString.CopyFromUtf8(body.NullableString() ?? "");
            return offset;
        })) ?? [];
        KafkaCommits.Fail(
            partitions.Where(one => one.Offset.Metadata.Length > KafkaGroupRules.MetadataBytesMax),
            Error.OffsetMetadataTooLarge);
        if (Check(request, Rights.Write, group) is not Error.None and var refusal)
            Array.ForEach(partitions, one => one.Error = refusal);
        else
        {
            // A client may close its connection without waiting for its last commit.
            await commits.CommitAsync(group, caller, partitions, request.Connection.Port.Stop).ConfigureAwait(false);
        }
        request.Response.Throttle(version >= 3);
        WriteErrors(request, partitions);
    }

    public async Task FetchAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        (string, KafkaPartition[]?) ReadGroup() =>
            (body.Group(), ReadTopics(request, Rights.Read, () => body.Array(() => NoOffset(body.Int32()))));
        (string Group, KafkaPartition[]? Partitions)[] asked =
            version >= 8 ? [.. body.Structs(ReadGroup).DistinctBy(one => one.Item1)] : [ReadGroup()];
        response.Throttle(version >= 3);
        if (version >= 8)
            response.Length(asked.Length);
        foreach ((string group, KafkaPartition[]? named) in asked)
        {
            (KafkaPartition[] partitions, Error error) = await FindAsync(request, group, named).ConfigureAwait(false);
            // Older Java clients give up at error 15 here.
            KafkaError shown = error == Error.CoordinatorNotAvailable
                ? request.Unreachable(KafkaError.NotCoordinator)
                : (KafkaError)error;
            if (version >= 8)
                response.Group(group);
            WriteTopics(response, error == Error.None || version < 2 ? partitions : [], one =>
            {
                response.Int64(one.Offset.Offset);
                if (version >= 5)
                    response.Int32(one.Offset.HasLeaderEpoch ? one.Offset.LeaderEpoch : -1);
                response.String(one.Offset.Metadata.ToStringUtf8())
                    .Error(error == Error.None ? (KafkaError)one.Error : shown);
            });
            if (version >= 2)
                response.Error(shown);
            if (version >= 8)
                response.Tags();
        }
    }

    public async Task DeleteAsync(KafkaRequest request)
    {
        KafkaReader body = request.Body;
        string group = body.Group();
        KafkaPartition[] partitions =
            ReadTopics(request, Rights.Write, () => body.Structs(() => NoOffset(body.Int32()))) ?? [];
        Error error = Check(request, Rights.Write, group);
        if (error == Error.None)
            error = await ForgetAsync(request, group, partitions).ConfigureAwait(false);
        request.Response.Error(ErrorOf(request, error)).Throttle();
        WriteErrors(request, error == Error.None ? partitions : []);
    }

    private static KafkaOffset NoOffset(int partition) => new() { Partition = (uint)partition, Offset = -1 };

    // Null stands for all topics.
    private static KafkaPartition[]? ReadTopics(KafkaRequest request, Rights needed, Func<KafkaOffset[]> readOffsets) =>
        request.Body.NullableStructs(() =>
        {
            string topic = request.Body.String();
            Error error = request.Allows(needed, topic) ? Error.None : Error.TopicAuthorizationFailed;
            return readOffsets().Select(offset => new KafkaPartition(topic, offset) { Error = error });
        })?.SelectMany(partitions => partitions).ToArray();

    private static void WriteTopics(KafkaWriter response, KafkaPartition[] partitions, Action<KafkaPartition> write) =>
        response.Structs(
            partitions.ToLookup(one => one.Topic).ToArray(),
            topic => response.String(topic.Key).Structs([.. topic], one =>
            {
                response.Int32((int)one.Offset.Partition);
                write(one);
            }));

    private static void WriteErrors(KafkaRequest request, KafkaPartition[] partitions) =>
        WriteTopics(request.Response, partitions, one => request.Response.Error(ErrorOf(request, one.Error)));

    // The topics that members subscribe to; null if their metadata is not in the form of Kafka's consumers.
    private static HashSet<string>? SubscriptionsOf(KafkaGroupInfo group)
    {
        try
        {
            return
            [
                .. group.Members.SelectMany(member => member.Protocols).SelectMany(protocol =>
                {
                    var metadata = new KafkaReader(protocol.Metadata.Memory, isFlexible: false);
                    // Every version begins with the topics.
                    metadata.Int16();
                    return metadata.Array(metadata.String);
                }),
            ];
        }
        catch (InvalidDataException)
        {
            return null;
        }
    }

    private async Task<(KafkaPartition[], Error)> FindAsync(KafkaRequest request, string group, KafkaPartition[]? named)
    {
        if (Check(request, Rights.Read, group) is not Error.None and var refusal)
            return (named ?? [], refusal);
        if (named is not null)
        {
            named = [.. named.DistinctBy(one => (one.Topic, one.Offset.Partition))];
            await commits.FetchAsync(group, named, request.Closed).ConfigureAwait(false);
            bool hasFailed = named.Any(one => one.Error == Error.CoordinatorNotAvailable);
            return (named, hasFailed ? Error.CoordinatorNotAvailable : Error.None);
        }
        if (await TryListAsync(request, topics, group).ConfigureAwait(false) is not { } all)
            return ([], Error.CoordinatorNotAvailable);
        IEnumerable<KafkaPartition> stored = all.SelectMany(
            topic => KafkaCommits.ConsumerOf(topic, group)?.Positions ?? [],
            (topic, position) => new KafkaPartition(topic.Name, KafkaCommits.OffsetOf(position)));
        return ([.. stored.Where(one => one.Offset.Offset >= 0)], Error.None);
    }

    private async Task<Error> ForgetAsync(KafkaRequest request, string group, KafkaPartition[] partitions)
    {
        (KafkaGroupReply reply, ulong fence) = await store
            .AskAsync(KafkaGroupCommand.Query(group, withMembers: true), request.Closed).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply.Error;
        if (reply.Groups is [{ Members.Count: > 0 } running])
        {
            if (running.ProtocolType != "consumer" || SubscriptionsOf(running) is not { } subscribed)
                return Error.NonEmptyGroup;
            KafkaCommits.Fail(partitions.Where(one => subscribed.Contains(one.Topic)), Error.GroupSubscribedToTopic);
        }
        else if (reply.Groups.Count == 0)
        {
            if (await TryListAsync(request, topics, group).ConfigureAwait(false) is not { } all)
                return Error.CoordinatorNotAvailable;
            if (all.All(topic => KafkaCommits.ConsumerOf(topic, group) is null))
                return Error.GroupIdNotFound;
        }
        await commits.ForgetAsync(group, fence, partitions, request.Closed).ConfigureAwait(false);
        return Error.None;
    }
}
