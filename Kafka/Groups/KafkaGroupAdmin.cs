using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using static Chorus.Kafka.Groups.KafkaGroups;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Answers FindCoordinator, DescribeGroups, ListGroups and DeleteGroups. A group exists while it has had members in
/// the last day, or some topic has a consumer of its name.
/// </summary>
internal sealed class KafkaGroupAdmin(IKafkaGroupStore store, IKafkaStore brokers, TopicRequests topics)
{
    private const int GroupKeys = 0, TransactionKeys = 1;
    private const int NotAsked = int.MinValue;

    // Kafka ends a session on time, and the leader up to this much later. Scripts wait for a session and then delete.
    private const long ExpiryDelayMs = 500;

    // Bits of Kafka's AclOperation.
    private const int Read = 1 << 3, Delete = 1 << 6, Describe = 1 << 8;

    // Any broker serves any group.
    public async Task FindCoordinatorAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        string? only = version < 4 ? body.Group() : null;
        int type = version >= 1 ? body.Int8() : GroupKeys;
        string[] keys = only is null ? body.Array(body.Group) : [only];
        KafkaBroker leader = (await brokers.DescribeAsync(request.Closed).ConfigureAwait(false)).Leader;
        response.Throttle(version >= 1);
        if (version >= 4)
        {
            response.Structs(keys, key =>
            {
                (KafkaError error, string? message) = RefusalOf(request, type, key);
                WriteBroker(response.Group(key), error == KafkaError.None ? leader : null);
                response.Error(error).String(message);
            });
            return;
        }
        (KafkaError refusal, string? why) = RefusalOf(request, type, keys[0]);
        response.Error(refusal);
        if (version >= 1)
            response.String(why);
        WriteBroker(response, refusal == KafkaError.None ? leader : null);
    }

    public async Task DescribeAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        string[] names = [.. body.Array(body.Group).Distinct()];
        bool showsRights = version >= 3 && body.Boolean();
        Task<HashSet<string>?>? consumers = null;
        response.Throttle(version >= 1).Length(names.Length);
        foreach (string name in names)
        {
            KafkaGroupReply reply = await FindAsync(request, Rights.Read, name).ConfigureAwait(false);
            KafkaGroupInfo group = reply.Groups.FirstOrDefault() ?? new();
            string state = reply.Error == Error.None ? StateOf(group) : "";
            if (reply is { Error: Error.None, Groups.Count: 0 })
            {
                HashSet<string>? known = await (consumers ??= ConsumersAsync(request)).ConfigureAwait(false);
                reply.Error = known is null ? Error.CoordinatorNotAvailable : Error.None;
                state = known?.Contains(name) == true ? state : "Dead";
            }
            bool isStable = group.Phase == KafkaPhase.Stable;
            response.Error(ErrorOf(request, reply.Error)).Group(name).String(state).String(group.ProtocolType)
                .String(isStable ? group.Protocol : "");
            response.Structs(group.Members, member =>
            {
                response.String(member.Id);
                if (version >= 4)
                    response.String(KafkaMemberRequests.InstanceOf(member));
                response.String(member.ClientId).String(member.ClientHost)
                    .Bytes(isStable ? KafkaMemberRequests.MetadataOf(group, member) : default)
                    .Bytes(isStable ? member.Assignment.Span : default);
            });
            if (version >= 3)
            {
                response.Int32(!showsRights || reply.Error != Error.None ? NotAsked
                    : Describe | (request.Has(Rights.Write, name) ? Read | Delete : 0));
            }
            response.Tags();
        }
    }

    public async Task ListAsync(KafkaRequest request)
    {
        (KafkaReader body, KafkaWriter response, int version) = (request.Body, request.Response, request.Version);
        string[] states = version >= 4 ? body.Array(body.String) : [];
        string[] types = version >= 5 ? body.Array(body.String) : [];
        static bool Passes(string[] filter, string value) =>
            filter.Length == 0 || filter.Contains(value, StringComparer.OrdinalIgnoreCase);
        KafkaCluster cluster = await brokers.DescribeAsync(request.Closed).ConfigureAwait(false);
        // Tools add up the lists of all brokers, so only the one that is named as coordinator has any.
        KafkaGroupInfo[]? groups = cluster.Own.Id == cluster.Leader.Id && Passes(types, "classic")
            ? await GroupsAsync(request).ConfigureAwait(false)
            : [];
        response.Throttle(version >= 1)
            .Error(ErrorOf(request, groups is null ? Error.CoordinatorNotAvailable : Error.None));
        HashSet<KafkaPhase> phases =
            [.. Enum.GetValues<KafkaPhase>().Where(phase => Passes(states, StateOf(new() { Phase = phase })))];
        response.Structs(
            [
                .. (groups ?? []).Where(group => phases.Contains(group.Phase) && request.Has(Rights.Read, group.Name)
                    && request.Has(Rights.Read, KafkaGroupNames.IdOf(group.Name))),
            ],
            group =>
            {
                response.Group(group.Name).String(group.ProtocolType);
                if (version >= 4)
                    response.String(StateOf(group));
                if (version >= 5)
                    response.String("classic");
            });
    }

    public async Task DeleteAsync(KafkaRequest request)
    {
        string[] names = [.. request.Body.Array(request.Body.Group).Distinct()];
        bool hasWaited = false;
        request.Response.Throttle().Length(names.Length);
        foreach (string name in names)
        {
            Error error;
            try
            {
                error = await DeleteAsync(request, name).ConfigureAwait(false);
                if (error == Error.NonEmptyGroup && !hasWaited)
                {
                    hasWaited = true;
                    await store.DelayAsync(ExpiryDelayMs, request.Closed).ConfigureAwait(false);
                    error = await DeleteAsync(request, name).ConfigureAwait(false);
                }
            }
            catch (ChorusClientException)
            {
                error = Error.CoordinatorNotAvailable;
            }
            request.Response.Group(name).Error(ErrorOf(request, error)).Tags();
        }
    }

    private static string StateOf(KafkaGroupInfo group) => group.Phase switch
    {
        KafkaPhase.Joining => "PreparingRebalance",
        KafkaPhase.Syncing => "CompletingRebalance",
        KafkaPhase.Stable => "Stable",
        _ => "Empty",
    };

    private static KafkaWriter WriteBroker(KafkaWriter response, KafkaBroker? broker) =>
        response.Int32(broker?.Id ?? -1).String(broker?.Address.Host ?? "").Int32(broker?.Address.Port ?? -1);

    // librdkafka ends a transactional producer at error 53, whereas it waits at errors 35 and 42.
    private static (KafkaError, string?) RefusalOf(KafkaRequest request, int type, string key) =>
        type == TransactionKeys
            ? (KafkaError.TransactionalIdAuthorizationFailed,
                "Chorus has no Kafka transactions; remove transactional.id")
        : type != GroupKeys ? (KafkaError.InvalidRequest, "Chorus has only consumer groups")
        : (request.Refuse(Rights.Read, key) ?? request.Refuse(Rights.Read, KafkaGroupNames.IdOf(key))) is { } denial
            ? (KafkaError.GroupAuthorizationFailed, denial)
        : KafkaGroupRules.IsName(key) ? (KafkaError.None, null)
        : (KafkaError.InvalidGroupId,
            $"the id of a group must have 1 to {TopicLimits.NameLengthMax} characters, where all but ASCII's letters, "
                + "digits and ._-:/{} count as 7");

    private async Task<KafkaGroupReply> FindAsync(KafkaRequest request, Rights needed, string name) =>
        Check(request, needed, name) is not Error.None and var refusal
            ? new() { Error = refusal }
            : (await store.AskAsync(KafkaGroupCommand.Query(name, withMembers: true), request.Closed)
                .ConfigureAwait(false)).Reply;

    // Null if the store fails.
    private async Task<HashSet<string>?> ConsumersAsync(KafkaRequest request) =>
        (await TryListAsync(request, topics, "").ConfigureAwait(false))?.SelectMany(topic => topic.Consumers)
            .Select(consumer => consumer.Name).ToHashSet();

    private async Task<KafkaGroupInfo[]?> GroupsAsync(KafkaRequest request)
    {
        if (await ConsumersAsync(request).ConfigureAwait(false) is not { } consumers)
            return null;
        ClientResult[] results =
            await topics.ReadAllAsync(KafkaGroupCommand.Query(""), request.Closed).ConfigureAwait(false);
        return !results.All(result => result.IsOk) ? null :
        [
            .. results.SelectMany(result => KafkaGroupRequests.ReplyOf(result).Groups)
                .Concat(consumers.Select(name => new KafkaGroupInfo { Name = name }))
                .DistinctBy(group => group.Name).OrderBy(group => group.Name, StringComparer.Ordinal),
        ];
    }

    // The offsets go first, so that a deletion which is interrupted can be repeated.
    private async Task<Error> DeleteAsync(KafkaRequest request, string name)
    {
        KafkaGroupReply found = await FindAsync(request, Rights.Write, name).ConfigureAwait(false);
        if (found.Error != Error.None || found.Groups is [{ Members.Count: > 0 }])
            return found.Error == Error.None ? Error.NonEmptyGroup : found.Error;
        if (await TryListAsync(request, topics, name).ConfigureAwait(false) is not { } all)
            return Error.CoordinatorNotAvailable;
        TopicInfo[] consumed = [.. all.Where(topic => KafkaCommits.ConsumerOf(topic, name) is not null)];
        if (consumed.Any(topic => KafkaCommits.ConsumerOf(topic, name)!.Members.Count > 0))
            return Error.NonEmptyGroup;
        foreach (TopicInfo topic in consumed)
        {
            var step = new TopicStep { Kind = Kind.DeleteConsumer, Topic = topic.Name, Consumer = name };
            TopicReply reply = await topics.TryAsync(step, request.Closed).ConfigureAwait(false);
            if (reply.Failure == TopicReply.Types.Failure.Fenced)
                return Error.NonEmptyGroup;
        }
        if (found.Groups.Count == 0)
            return consumed.Length > 0 ? Error.None : Error.GroupIdNotFound;
        byte[] delete = KafkaGroupCommand.Write(name, new KafkaGroupStep { Kind = KafkaGroupStep.Types.Kind.Delete });
        return (await store.ChangeAsync(delete, request.Closed).ConfigureAwait(false)).Error;
    }
}
