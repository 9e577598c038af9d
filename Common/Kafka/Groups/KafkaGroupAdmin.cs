using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using static Chorus.Kafka.Groups.KafkaGroups;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Answers DescribeGroups, ConsumerGroupDescribe, ListGroups and DeleteGroups. A group exists while it has had members
/// in the last day, or some topic has a consumer of its name.
/// </summary>
internal sealed class KafkaGroupAdmin(IKafkaGroupStore store, IKafkaStore brokers, TopicRequests topics)
{
    // Kafka ends a session on time, and the leader up to this much later. Scripts wait for a session and then delete.
    private const long ExpiryDelayMs = 500;

    public async Task<DescribeGroupsResponse> DescribeAsync(DescribeGroupsRequest request, KafkaCall call)
    {
        Task<HashSet<string>?>? consumers = null;
        List<DescribeGroupsResponse.Group> groups = [];
        foreach (string id in request.Groups.Distinct())
        {
            string name = KafkaGroupNames.NameOf(id);
            KafkaGroupReply reply = await FindAsync(call, Rights.Read, name).ConfigureAwait(false);
            bool exists = reply.Groups.Count > 0;
            if (reply.Error == Error.None && !exists)
            {
                HashSet<string>? known = await (consumers ??= ConsumersAsync(call)).ConfigureAwait(false);
                reply.Error = known is null ? Error.CoordinatorNotAvailable : Error.None;
                exists = known?.Contains(name) == true;
            }
            if (reply.Error != Error.None)
            {
                groups.Add(DescribeGroupsResponse.Group.Refusal(ErrorOf(call, reply.Error), id));
                continue;
            }
            AclOperations rights = request.IncludeAuthorizedOperations ? RightsOf(call, name) : AclOperations.NotAsked;
            DescribeGroupsResponse.Group group =
                GroupDescriptions.AsClassic(id, reply.Groups.FirstOrDefault() ?? new(), rights);
            groups.Add(exists ? group : group with { GroupState = "Dead" });
        }
        return new([.. groups]);
    }

    public async Task<ConsumerGroupDescribeResponse> DescribeTablesAsync(
        ConsumerGroupDescribeRequest request, KafkaCall call)
    {
        List<ConsumerGroupDescribeResponse.Group> groups = [];
        foreach (string id in request.GroupIds.Distinct())
        {
            string name = KafkaGroupNames.NameOf(id);
            KafkaGroupReply reply = await FindAsync(call, Rights.Read, name).ConfigureAwait(false);
            AclOperations rights = request.IncludeAuthorizedOperations ? RightsOf(call, name) : AclOperations.NotAsked;
            Error error = reply switch
            {
                { Error: not Error.None } => reply.Error,
                // Clients then ask again with DescribeGroups.
                { Groups: not [{ Table: not null }] } => Error.GroupIdNotFound,
                _ when reply.Groups[0].Table.Rows.All(row => call.Allows(Rights.Read, row.Topic)) => Error.None,
                _ => Error.TopicAuthorizationFailed,
            };
            groups.Add(error == Error.None
                ? GroupDescriptions.WithTable(id, reply.Groups[0], rights)
                : ConsumerGroupDescribeResponse.Group.Refusal(ErrorOf(call, error), id));
        }
        return new([.. groups]);
    }

    public async Task<ListGroupsResponse> ListAsync(ListGroupsRequest request, KafkaCall call)
    {
        KafkaCluster cluster = await brokers.DescribeAsync(call.Closed).ConfigureAwait(false);
        // Tools add up the lists of all brokers, so only the one that is named as coordinator has any.
        if (cluster.Own.Id != cluster.Leader.Id)
            return new(KafkaError.None, []);
        if (await GroupsAsync(call).ConfigureAwait(false) is not { } groups)
            return new(ErrorOf(call, Error.CoordinatorNotAvailable), []);
        var states = request.StatesFilter.ToHashSet(StringComparer.OrdinalIgnoreCase);
        var types = request.TypesFilter.ToHashSet(StringComparer.OrdinalIgnoreCase);
        IEnumerable<ListGroupsResponse.Group> listed =
            from found in groups
            let entry = GroupDescriptions.ForList(found)
            where Passes(states, entry.GroupState) && Passes(types, entry.GroupType)
            where call.Has(Rights.Read, found.Name, AclResource.Group)
            select entry;
        return new(KafkaError.None, [.. listed]);
    }

    public async Task<DeleteGroupsResponse> DeleteAsync(DeleteGroupsRequest request, KafkaCall call)
    {
        bool hasWaited = false;
        List<DeleteGroupsResponse.Result> results = [];
        foreach (string id in request.GroupsNames.Distinct())
        {
            string name = KafkaGroupNames.NameOf(id);
            Error error;
            try
            {
                error = await DeleteOneAsync(call, name).ConfigureAwait(false);
                if (error == Error.NonEmptyGroup && !hasWaited)
                {
                    hasWaited = true;
                    await store.DelayAsync(ExpiryDelayMs, call.Closed).ConfigureAwait(false);
                    error = await DeleteOneAsync(call, name).ConfigureAwait(false);
                }
            }
            catch (ChorusClientException)
            {
                error = Error.CoordinatorNotAvailable;
            }
            results.Add(new(id, ErrorOf(call, error)));
        }
        return new([.. results]);
    }

    private static bool Passes(HashSet<string> filter, string value) => filter.Count == 0 || filter.Contains(value);

    private static AclOperations RightsOf(KafkaCall call, string group) => call.OperationsOn(AclResource.Group, group);

    private async Task<KafkaGroupReply> FindAsync(KafkaCall call, Rights needed, string name) =>
        Check(call, needed, name) is not Error.None and var refusal
            ? new() { Error = refusal }
            : (await store.AskAsync(KafkaGroupCommand.Query(name, withMembers: true), call.Closed)
                .ConfigureAwait(false)).Reply;

    // Null if the store fails.
    private async Task<HashSet<string>?> ConsumersAsync(KafkaCall call) =>
        (await TryListAsync(call, topics, "").ConfigureAwait(false))?.SelectMany(topic => topic.Consumers)
            .Select(consumer => consumer.Name).ToHashSet();

    private async Task<KafkaGroupInfo[]?> GroupsAsync(KafkaCall call)
    {
        if (await ConsumersAsync(call).ConfigureAwait(false) is not { } consumers)
            return null;
        ClientResult[] results =
            await topics.ReadAllAsync(KafkaGroupCommand.Query(""), call.Closed).ConfigureAwait(false);
        return !results.All(result => result.IsOk) ? null :
        [
            .. results.SelectMany(result => KafkaGroupRequests.ReplyOf(result).Groups)
                .Concat(consumers.Select(name => new KafkaGroupInfo { Name = name }))
                .DistinctBy(group => group.Name).OrderBy(group => group.Name, StringComparer.Ordinal),
        ];
    }

    // The offsets go first, so that a deletion which is interrupted can be repeated.
    private async Task<Error> DeleteOneAsync(KafkaCall call, string name)
    {
        KafkaGroupReply found = await FindAsync(call, Rights.Write, name).ConfigureAwait(false);
        if (found.Error != Error.None || found.Groups is [{ Members.Count: > 0 }])
            return found.Error == Error.None ? Error.NonEmptyGroup : found.Error;
        if (await TryListAsync(call, topics, name).ConfigureAwait(false) is not { } all)
            return Error.CoordinatorNotAvailable;
        TopicInfo[] consumed = [.. all.Where(topic => KafkaCommits.ConsumerOf(topic, name) is not null)];
        if (consumed.Any(topic => KafkaCommits.ConsumerOf(topic, name)
            is { Members.Count: > 0 } or { Shared: not null }))
            return Error.NonEmptyGroup;
        foreach (TopicInfo topic in consumed)
        {
            var step = new TopicStep { Kind = Kind.DeleteConsumer, Topic = topic.Name, Consumer = name };
            TopicReply reply = await topics.TryAsync(step, call.Closed).ConfigureAwait(false);
            if (reply.Failure == TopicReply.Types.Failure.Fenced)
                return Error.NonEmptyGroup;
        }
        if (found.Groups.Count == 0)
            return consumed.Length > 0 ? Error.None : Error.GroupIdNotFound;
        byte[] delete = KafkaGroupCommand.Write(name, new KafkaGroupStep { Kind = KafkaGroupStep.Types.Kind.Delete });
        return (await store.ChangeAsync(delete, call.Closed).ConfigureAwait(false)).Error;
    }
}
