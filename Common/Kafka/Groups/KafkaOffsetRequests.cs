using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using static Chorus.Kafka.Groups.KafkaGroups;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Kafka.Groups;

/// <summary>Answers OffsetCommit, OffsetFetch and OffsetDelete.</summary>
internal sealed class KafkaOffsetRequests(
    IKafkaGroupStore store, TopicRequests topics, Func<KafkaCall, GroupConnection> connectionOf)
{
    private readonly KafkaCommits _commits = new(store);

    /// <summary>Queues the commit before it returns, so the commits of a connection stay in order.</summary>
    public async Task<OffsetCommitResponse> CommitAsync(OffsetCommitRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        KafkaPartition[] partitions =
        [
            .. request.Topics.SelectMany(
                topic => PartitionsOf(call, Rights.Consume, topic.Name, topic.Partitions.Select(OffsetOf))),
        ];
        call.ReleaseBody();
        KafkaCommits.Fail(
            partitions.Where(one => one.Offset.Metadata.Length > KafkaGroupRules.MetadataBytesMax),
            Error.OffsetMetadataTooLarge);
        Error access = Check(call, Rights.Consume, group);
        if (access != Error.None)
        {
            Array.ForEach(partitions, one => one.Error = access);
            return new(ErrorsOf(call, partitions));
        }
        GroupConnection connection = connectionOf(call);
        KafkaCaller caller = KafkaMemberRequests.CallerOf(
            request.GenerationIdOrMemberEpoch, request.MemberId, request.GroupInstanceId);
        await connection.CommitAsync(group, caller, partitions).ConfigureAwait(false);
        call.HangsUp |= connection.IsBroken;
        return new(ErrorsOf(call, partitions));
    }

    public async Task<OffsetFetchResponse> FetchAsync(OffsetFetchRequest request, KafkaCall call)
    {
        List<OffsetFetchResponse.Group> groups = [];
        foreach (OffsetFetchRequest.Group asked in request.Groups.DistinctBy(group => group.GroupId))
        {
            (KafkaPartition[] partitions, Error error) = await FindAsync(call, asked).ConfigureAwait(false);
            foreach (KafkaPartition held in partitions.Where(one => one.IsHeld && request.RequireStable))
            {
                held.Offset = NoOffset((int)held.Offset.Partition);
                held.Error = Error.UnstableOffsetCommit;
            }
            if (asked.Topics is null)
                partitions = Array.FindAll(partitions, one => one.Offset.Offset >= 0 || one.Error != Error.None);
            // Older Java clients give up at error 15 here.
            KafkaError shown = error == Error.CoordinatorNotAvailable
                ? call.Unreachable(KafkaError.NotCoordinator)
                : (KafkaError)error;
            bool hasTopics = shown == KafkaError.None || !request.HasGroupErrors;
            groups.Add(new(asked.GroupId, hasTopics ? OffsetsOf(partitions, shown) : [], shown));
        }
        return new([.. groups]);
    }

    public async Task<OffsetDeleteResponse> DeleteAsync(OffsetDeleteRequest request, KafkaCall call)
    {
        string group = KafkaGroupNames.NameOf(request.GroupId);
        KafkaPartition[] partitions =
        [
            .. request.Topics.SelectMany(topic => PartitionsOf(
                call, Rights.Consume, topic.Name, topic.Partitions.Select(one => NoOffset(one.PartitionIndex)))),
        ];
        Error error = Check(call, Rights.Write, group);
        if (error == Error.None)
            error = await ForgetAsync(call, group, partitions).ConfigureAwait(false);
        return new(ErrorOf(call, error), error == Error.None ? ErrorsOf(call, partitions) : []);
    }

    private static KafkaOffset NoOffset(int partition) => new() { Partition = (uint)partition, Offset = -1 };

    public static KafkaOffset OffsetOf(OffsetCommitRequest.Partition partition)
    {
        var offset = new KafkaOffset
        {
            Partition = (uint)partition.PartitionIndex,
            Offset = partition.CommittedOffset,
            Metadata = ByteString.CopyFromUtf8(partition.CommittedMetadata ?? ""),
        };
        if (partition.CommittedLeaderEpoch >= 0)
            offset.LeaderEpoch = partition.CommittedLeaderEpoch;
        return offset;
    }

    private static IEnumerable<KafkaPartition> PartitionsOf(
        KafkaCall call, Rights needed, string topic, IEnumerable<KafkaOffset> offsets)
    {
        Error error = call.Allows(needed, topic) ? Error.None : Error.TopicAuthorizationFailed;
        return offsets.Select(offset => new KafkaPartition(topic, offset) { Error = error });
    }

    private static OffsetCommitResponse.Topic[] ErrorsOf(KafkaCall call, KafkaPartition[] partitions)
    {
        OffsetCommitResponse.Partition ResultOf(KafkaPartition one) =>
            new((int)one.Offset.Partition, ErrorOf(call, one.Error));

        return
        [
            .. partitions.GroupBy(one => one.Topic)
                .Select(topic => new OffsetCommitResponse.Topic(topic.Key, [.. topic.Select(ResultOf)])),
        ];
    }

    private static OffsetFetchResponse.Topic[] OffsetsOf(KafkaPartition[] partitions, KafkaError groupError)
    {
        OffsetFetchResponse.Partition ResultOf(KafkaPartition one) => new(
            (int)one.Offset.Partition,
            one.Offset.Offset,
            one.Offset.HasLeaderEpoch ? one.Offset.LeaderEpoch : -1,
            one.Offset.Metadata.ToStringUtf8(),
            groupError == KafkaError.None ? (KafkaError)one.Error : groupError);

        return
        [
            .. partitions.GroupBy(one => one.Topic)
                .Select(topic => new OffsetFetchResponse.Topic(topic.Key, [.. topic.Select(ResultOf)])),
        ];
    }

    private async Task<(KafkaPartition[], Error)> FindAsync(KafkaCall call, OffsetFetchRequest.Group asked)
    {
        string group = KafkaGroupNames.NameOf(asked.GroupId);
        KafkaPartition[] named =
        [
            .. (asked.Topics ?? [])
                .SelectMany(one => PartitionsOf(call, Rights.Read, one.Name, one.PartitionIndexes.Select(NoOffset)))
                .DistinctBy(one => (one.Topic, one.Offset.Partition)),
        ];
        Error access = Check(call, Rights.Read, group);
        if (access != Error.None)
            return (named, access);
        if (asked.Topics is not null)
        {
            await _commits.FetchAsync(group, named, call.Closed).ConfigureAwait(false);
            bool hasFailed = named.Any(one => one.Error == Error.CoordinatorNotAvailable);
            return (named, hasFailed ? Error.CoordinatorNotAvailable : Error.None);
        }
        if (await TryListAsync(call, topics, group).ConfigureAwait(false) is not { } all)
            return ([], Error.CoordinatorNotAvailable);
        IEnumerable<KafkaPartition> stored = all.SelectMany(
            topic => KafkaCommits.ConsumerOf(topic, group)?.Positions ?? [],
            (topic, one) => new KafkaPartition(topic.Name, KafkaCommits.OffsetOf(one)) { IsHeld = one.Held });
        return ([.. stored], Error.None);
    }

    private async Task<Error> ForgetAsync(KafkaCall call, string group, KafkaPartition[] partitions)
    {
        (KafkaGroupReply reply, ulong fence) = await store
            .AskAsync(KafkaGroupCommand.Query(group, withMembers: true), call.Closed).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply.Error;
        if (reply.Groups is [{ Members.Count: > 0 } running])
        {
            if (SubscribedTopics.NamesOf(running) is not { } subscribed)
                return Error.NonEmptyGroup;
            KafkaCommits.Fail(partitions.Where(one => subscribed.Contains(one.Topic)), Error.GroupSubscribedToTopic);
        }
        else if (reply.Groups.Count == 0)
        {
            if (await TryListAsync(call, topics, group).ConfigureAwait(false) is not { } all)
                return Error.CoordinatorNotAvailable;
            if (all.All(topic => KafkaCommits.ConsumerOf(topic, group) is null))
                return Error.GroupIdNotFound;
        }
        await _commits.ForgetAsync(group, fence, partitions, call.Closed).ConfigureAwait(false);
        return Error.None;
    }
}
