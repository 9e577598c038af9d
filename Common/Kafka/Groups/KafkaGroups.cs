using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Kafka.Groups;

/// <summary>Serves consumer groups at a Kafka port, through the client of the front doors.</summary>
internal sealed class KafkaGroups : IKafkaGroupStore
{
    private static readonly TimeSpan SweepInterval = TimeSpan.FromMinutes(10);

    private readonly KafkaPort _port;
    private readonly RoutedClient _client;
    private readonly ShardLookups _lookups;

    private KafkaGroups(KafkaPort port, RoutedClient client, ShardLookups lookups) =>
        (_port, _client, _lookups) = (port, client, lookups);

    /// <inheritdoc/>
    public long NowMicros => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() * 1_000;

    /// <summary>Adds the requests to a port, and removes dead groups until it is closed.</summary>
    public static KafkaGroups AddTo(
        KafkaPort port, RoutedClient client, ShardLookups lookups, int firstDelayMs, int sessionMs)
    {
        var store = new KafkaGroups(port, client, lookups);
        var directory = new TopicDirectory(store);
        var topics = new TopicRequests(client);
        GroupConnection ConnectionOf(KafkaCall call) => call.Connection.State(() =>
            new GroupConnection(store, (uint)firstDelayMs, call.Closed, port.Stop)
            {
                Directory = directory,
                MayUse = topic => call.Has(Rights.Consume, topic),
                // Elsewhere the answer is wrong if the connection's reader takes a request meanwhile.
                IsSocketClosed = () => OperatingSystem.IsLinux() && call.Connection.Abandonment.HasClientClosed(),
            });
        var members = new KafkaMemberRequests(ConnectionOf, (uint)sessionMs);
        var offsets = new KafkaOffsetRequests(store, topics, ConnectionOf);
        var admin = new KafkaGroupAdmin(store, port.Store, topics);
        port.Add(KafkaApi.JoinGroup, JoinGroupRequest.Read, members.JoinAsync);
        port.Add(KafkaApi.SyncGroup, SyncGroupRequest.Read, members.SyncAsync);
        port.Add(KafkaApi.Heartbeat, HeartbeatRequest.Read, members.HeartbeatAsync);
        port.Add(KafkaApi.LeaveGroup, LeaveGroupRequest.Read, members.LeaveAsync);
        port.Add(KafkaApi.ConsumerGroupHeartbeat, ConsumerGroupHeartbeatRequest.Read, members.BeatAsync);
        port.AddPipelined<OffsetCommitRequest, OffsetCommitResponse>(
            KafkaApi.OffsetCommit, OffsetCommitRequest.Read,
            (request, call) => new(offsets.CommitAsync(request, call)));
        port.Add(KafkaApi.OffsetFetch, OffsetFetchRequest.Read, offsets.FetchAsync);
        port.Add(KafkaApi.OffsetDelete, OffsetDeleteRequest.Read, offsets.DeleteAsync);
        port.Add(KafkaApi.DescribeGroups, DescribeGroupsRequest.Read, admin.DescribeAsync);
        port.Add(KafkaApi.ConsumerGroupDescribe, ConsumerGroupDescribeRequest.Read, admin.DescribeTablesAsync);
        port.Add(KafkaApi.ListGroups, ListGroupsRequest.Read, admin.ListAsync);
        port.Add(KafkaApi.DeleteGroups, DeleteGroupsRequest.Read, admin.DeleteAsync);
        _ = SweepAsync(port, new IdleGroups(store), topics);
        return store;
    }

    /// <summary>Whether the caller may use a group, and the group may have that name.</summary>
    public static Error Check(KafkaCall call, Rights needed, string group)
    {
        if (!call.Allows(needed, group, AclResource.Group))
            return Error.GroupAuthorizationFailed;
        return KafkaGroupRules.IsName(group) ? Error.None : Error.InvalidGroupId;
    }

    /// <summary>The error for a response.</summary>
    public static KafkaError ErrorOf(KafkaCall call, Error error)
    {
        if (error == Error.GroupMaxSizeReached)
            call.Connection.Port.NoteLimit(KafkaLimit.Groups, $"a {call.Api.Name} was refused");
        return error == Error.CoordinatorNotAvailable ? call.Unreachable((KafkaError)error) : (KafkaError)error;
    }

    /// <summary>Lists all topics with one consumer, or without a name with all; null if the store fails.</summary>
    public static async Task<TopicInfo[]?> TryListAsync(KafkaCall call, TopicRequests topics, string consumer)
    {
        try
        {
            var query = new TopicQuery { Prefix = true, Consumers = true, Consumer = consumer };
            return
            [
                .. (await topics.ListAsync("", query, call.Closed).ConfigureAwait(false))
                    .Where(topic => call.Has(Rights.Read, topic.Name)),
            ];
        }
        catch (ChorusClientException)
        {
            return null;
        }
    }

    /// <inheritdoc/>
    public async ValueTask<ClientResult> WriteAsync(byte[] command, CancellationToken cancellation)
    {
        ClientResult result = await _client.WriteAsync(command, cancellation).ConfigureAwait(false);
        // These need an operator, and Kafka's responses have no room for the cause.
        if (result.Code is Code.Refused or Code.DiskFull or Code.TooLarge or Code.BadRequest)
            _port.Refusals.Refused(null, null, "a change of a Kafka group", $"{result.Message}. {result.Cure}");
        return result;
    }

    /// <inheritdoc/>
    public ValueTask<ClientResult> ReadAsync(byte[] query, ReadMode reads, CancellationToken cancellation)
    {
        // A member can do without one of its topics, but not without its group. Stale reads need no leader, so their
        // responses do not show that a group works.
        var command = new StoreCommand(query);
        ShardGroup? group =
            command.Part == StorePart.Topics && reads != ReadMode.Stale ? _lookups.GroupOf(command.Slot) : null;
        return _lookups.ReadAsync(group, token => _client.ReadAsync(query, reads, token), cancellation);
    }

    /// <inheritdoc/>
    public Task DelayAsync(long ms, CancellationToken cancellation) =>
        Task.Delay(TimeSpan.FromMilliseconds(ms), cancellation);

    /// <inheritdoc/>
    public async ValueTask<IReadOnlyList<TopicInfo>> ListTopicsAsync(CancellationToken cancellation)
    {
        try
        {
            return (await _port.Store.ListAsync(cancellation).ConfigureAwait(false)).Topics;
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            return [];
        }
    }

    /// <inheritdoc/>
    public async ValueTask<long?> FindFirstAsync(TopicInfo topic, int partition, CancellationToken cancellation)
    {
        try
        {
            return (long)await _port.Store.FirstOffsetAsync(topic, partition, cancellation).ConfigureAwait(false);
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            return null;
        }
    }

    /// <inheritdoc/>
    public void Warn(string message) => _port.Refusals.Warn(message);

    /// <inheritdoc/>
    public void NoteFullGroup(string consequence) => _port.NoteLimit(KafkaLimit.Groups, consequence);

    /// <inheritdoc/>
    public void NoteFullTopic(string consequence) => _port.NoteLimit(KafkaLimit.Offsets, consequence);

    // The first sweep waits, too: after a long outage the members must have time to return.
    private static async Task SweepAsync(KafkaPort port, IdleGroups groups, TopicRequests topics)
    {
        while (true)
        {
            try
            {
                await Task.Delay(SweepInterval, port.Stop).ConfigureAwait(false);
                await groups.SweepAsync(await topics.ListAsync("", port.Stop).ConfigureAwait(false), port.Stop)
                    .ConfigureAwait(false);
            }
            catch (Exception) when (port.Stop.IsCancellationRequested)
            {
                return;
            }
            catch (ChorusClientException)
            {
                // The next sweep does the same.
            }
        }
    }
}
