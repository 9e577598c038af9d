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

    private KafkaGroups(KafkaPort port, RoutedClient client) => (_port, _client) = (port, client);

    /// <inheritdoc/>
    public long NowMicros => DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() * 1_000;

    /// <summary>Adds the requests to a port, and removes dead groups until it is closed.</summary>
    public static void AddTo(KafkaPort port, RoutedClient client, int firstDelayMs)
    {
        var store = new KafkaGroups(port, client);
        (TopicRequests topics, KafkaCommits commits) = (new TopicRequests(client), new KafkaCommits(store));
        var members = new KafkaMemberRequests(new KafkaMembership(store, (uint)firstDelayMs));
        var offsets = new KafkaOffsetRequests(store, commits, topics);
        var admin = new KafkaGroupAdmin(store, port.Store, topics);
        port.Add(KafkaApi.FindCoordinator, admin.FindCoordinatorAsync);
        port.Add(KafkaApi.JoinGroup, members.JoinAsync);
        port.Add(KafkaApi.SyncGroup, members.SyncAsync);
        port.Add(KafkaApi.Heartbeat, HeartbeatRequest.Read, members.HeartbeatAsync);
        port.Add(KafkaApi.LeaveGroup, members.LeaveAsync);
        port.Add(KafkaApi.OffsetCommit, offsets.CommitAsync);
        port.Add(KafkaApi.OffsetFetch, offsets.FetchAsync);
        port.Add(KafkaApi.OffsetDelete, offsets.DeleteAsync);
        port.Add(KafkaApi.DescribeGroups, admin.DescribeAsync);
        port.Add(KafkaApi.ListGroups, admin.ListAsync);
        port.Add(KafkaApi.DeleteGroups, admin.DeleteAsync);
        _ = SweepAsync(port, commits, topics);
    }

    /// <summary>Whether the caller may use a group, and the group may have that name.</summary>
    /// <remarks>The id counts as well, or the prefix "app_" would cover "app@x", whose name is "app_x0040_x".</remarks>
    public static Error Check(KafkaCall request, Rights needed, string group) =>
        !request.Allows(needed, group) || !request.Allows(needed, KafkaGroupNames.IdOf(group))
            ? Error.GroupAuthorizationFailed
        : KafkaGroupRules.IsName(group) ? Error.None
        : Error.InvalidGroupId;

    /// <summary>The error for a response.</summary>
    public static KafkaError ErrorOf(KafkaCall request, Error error) =>
        error == Error.CoordinatorNotAvailable ? request.Unreachable((KafkaError)error) : (KafkaError)error;

    /// <summary>Lists all topics with one consumer, or without a name with all; null if the store fails.</summary>
    public static async Task<TopicInfo[]?> TryListAsync(KafkaCall request, TopicRequests topics, string consumer)
    {
        try
        {
            var query = new TopicQuery { Prefix = true, Consumers = true, Consumer = consumer };
            return
            [
                .. (await topics.ListAsync("", query, request.Closed).ConfigureAwait(false))
                    .Where(topic => request.Has(Rights.Read, topic.Name)),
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
    public ValueTask<ClientResult> ReadAsync(byte[] query, ReadMode reads, CancellationToken cancellation) =>
        _client.ReadAsync(query, reads, cancellation);

    /// <inheritdoc/>
    public Task DelayAsync(long ms, CancellationToken cancellation) =>
        Task.Delay(TimeSpan.FromMilliseconds(ms), cancellation);

    // The first sweep waits, too: after a long outage the members must have time to return.
    private static async Task SweepAsync(KafkaPort port, KafkaCommits commits, TopicRequests topics)
    {
        while (true)
        {
            try
            {
                await Task.Delay(SweepInterval, port.Stop).ConfigureAwait(false);
                await commits.SweepAsync(await topics.ListAsync("", port.Stop).ConfigureAwait(false), port.Stop)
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
