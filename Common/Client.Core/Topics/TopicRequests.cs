using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>Sends the commands and queries of topics. A failure of the cluster throws as it does for keys.</summary>
internal sealed class TopicRequests(ICommandClient client)
{
    private static readonly TimeSpan MovePause = TimeSpan.FromMilliseconds(200);

    private readonly TracedRequests _traced = new(client);

    /// <summary>Runs one group's part of a listing.</summary>
    public delegate ValueTask<ClientResult> GroupRead(
        ShardGroup group, Func<CancellationToken, ValueTask<ClientResult>> read, CancellationToken cancellation);

    /// <summary>The client.</summary>
    public ICommandClient Client => client;

    /// <summary>The client's time and logger.</summary>
    public ClientContext Context { get; } = ClientContext.Of(client);

    /// <summary>The clock of all code that sends its requests here.</summary>
    public TimeProvider Time => Context.Time;

    /// <summary>The time that one operation may take.</summary>
    public TimeSpan Timeout => Context.Timeout > TimeSpan.Zero ? Context.Timeout : TimeSpan.FromSeconds(5);

    /// <summary>Finds moments among the messages.</summary>
    public PastServers Past => field ??= new PastServers(client);

    /// <summary>Sends a step. The reply may be a failure.</summary>
    public async ValueTask<TopicReply> TryAsync(TopicStep step, CancellationToken cancellation) =>
        await KafkaGroupCheck.RunAsync(client, step, cancellation).ConfigureAwait(false)
        ?? (await TryAsync(OperationOf(step.Kind), TopicCommand.Write(step), cancellation).ConfigureAwait(false))
            .Reply!;

    /// <summary>Sends a step, and throws if it is refused.</summary>
    public async ValueTask<TopicResult> ApplyAsync(TopicStep step, CancellationToken cancellation) =>
        await TryAsync(step, cancellation).ConfigureAwait(false) is var reply && reply.Failure == Failure.None
            ? reply.Results[0]
            : throw TopicException.Of(reply, step.Topic);

    /// <summary>Sends steps with any number of edits.</summary>
    /// <returns>The reply, or null if the condition of a key has failed; and the version of what was written.</returns>
    public async ValueTask<(TopicReply? Reply, ulong Version)> TryAsync(
        KeyEdit[] edits, TopicStep[] steps, CancellationToken cancellation)
    {
        (TopicReply? reply, ClientResult result) =
            await TransactAsync(edits, steps, cancellation).ConfigureAwait(false);
        return (reply, result.Index);
    }

    /// <summary>The same with the whole result, which names the key whose condition has failed.</summary>
    public async ValueTask<(TopicReply? Reply, ClientResult Result)> TransactAsync(
        KeyEdit[] edits, TopicStep[] steps, CancellationToken cancellation)
    {
        byte[] command =
            edits.Length == 0 ? TopicCommand.Write(steps) : TopicCommand.Write(KeyEdit.ToCommand(edits), steps);
        return await TryAsync("commit", command, cancellation).ConfigureAwait(false);
    }

    /// <summary>Describes a topic, linearizably; null if it does not exist.</summary>
    public ValueTask<TopicInfo?> FindAsync(string name, bool withConsumers, CancellationToken cancellation) =>
        FindAsync(name, new TopicQuery { Consumers = withConsumers }, cancellation);

    /// <summary>The same with any query.</summary>
    public async ValueTask<TopicInfo?> FindAsync(string name, TopicQuery asked, CancellationToken cancellation)
    {
        byte[] query = TopicCommand.Query(name, asked);
        ClientResult result = await _traced.SendAsync("describe", query, false, cancellation).ConfigureAwait(false);
        return TopicResponses.ListOf(result).FirstOrDefault();
    }

    /// <summary>The same without a span, for a caller that polls.</summary>
    public ValueTask<TopicInfo?> PollAsync(string name, CancellationToken cancellation) =>
        PollAsync(name, new TopicQuery(), cancellation);

    /// <summary>The same with any query.</summary>
    public async ValueTask<TopicInfo?> PollAsync(string name, TopicQuery query, CancellationToken cancellation)
    {
        ClientResult result =
            await client.ReadAsync(TopicCommand.Query(name, query), cancellation).ConfigureAwait(false);
        cancellation.ThrowIfCancellationRequested();
        return TopicResponses.ListOf(result).FirstOrDefault();
    }

    /// <summary>The same for people: with its consumers, and their members in all groups of the store.</summary>
    public async ValueTask<TopicInfo?> DescribeAsync(string name, CancellationToken cancellation)
    {
        TopicInfo? topic = await FindAsync(name, true, cancellation).ConfigureAwait(false);
        if (topic is not null)
            await KafkaGroupCheck.CountMembersAsync(client, topic.Consumers, cancellation).ConfigureAwait(false);
        return topic;
    }

    /// <summary>What the result of every step says about a topic.</summary>
    public static TopicResult ResultOf(TopicInfo topic) => new()
    {
        TopicId = topic.Id,
        Partitions = topic.Settings.Partitions,
        Partitioner = topic.Settings.Partitioner,
        Compact = topic.Settings.Compact,
    };

    /// <summary>The id and the partitions of a topic, which is created if it is missing.</summary>
    public async ValueTask<TopicResult> OpenAsync(string name) =>
        ResultOf(await FindOrCreateAsync(name).ConfigureAwait(false));

    /// <summary>The same as a description, with the <see cref="TopicInfo.FormerPublishes"/> of a producer.</summary>
    public async ValueTask<TopicInfo> FindOrCreateAsync(string name, string producer = "")
    {
        if (await FindAsync(name, new TopicQuery { Producer = producer }, default).ConfigureAwait(false) is { } found)
            return found;
        TopicReply reply = await TryAsync(new TopicStep { Kind = Kind.Create, Topic = name }, default)
            .ConfigureAwait(false);
        if (reply.Failure is not (Failure.None or Failure.Exists))
            throw TopicException.Of(reply);
        TopicResult created = reply.Results[0];
        return new TopicInfo
        {
            Name = name,
            Id = created.TopicId,
            Files = created.TopicId,
            Settings = new()
            {
                Partitions = created.Partitions,
                Partitioner = created.Partitioner,
                Compact = created.Compact,
            },
        };
    }

    /// <summary>Describes the topics of all groups that begin with a prefix, by name.</summary>
    public async ValueTask<IReadOnlyList<TopicInfo>> ListAsync(string prefix, CancellationToken cancellation)
    {
        var query = new TopicQuery { Prefix = true, Consumers = true };
        IReadOnlyList<TopicInfo> topics = await ListAsync(prefix, query, cancellation).ConfigureAwait(false);
        if (client is RoutedClient { IsSharded: true })
        {
            await KafkaGroupCheck.CountMembersAsync(client, topics.SelectMany(topic => topic.Consumers), cancellation)
                .ConfigureAwait(false);
        }
        return topics;
    }

    /// <summary>The same with a query that says which consumers are wanted.</summary>
    public async ValueTask<IReadOnlyList<TopicInfo>> ListAsync(
        string prefix, TopicQuery query, CancellationToken cancellation) =>
    [
        .. (await ReadAllAsync(TopicCommand.Query(prefix, query), cancellation).ConfigureAwait(false))
            .SelectMany(result => TopicResponses.ListOf(result)).OrderBy(topic => topic.Name, StringComparer.Ordinal),
    ];

    /// <summary>Sends a listing to every group of the store.</summary>
    public ValueTask<ClientResult[]> ReadAllAsync(byte[] query, CancellationToken cancellation) =>
        ReadAllAsync(query, static (_, read, token) => read(token), cancellation);

    /// <summary>The same, where the caller decides how long each group is waited for.</summary>
    public async ValueTask<ClientResult[]> ReadAllAsync(byte[] query, GroupRead run, CancellationToken cancellation)
    {
        var routed = client as RoutedClient;
        if (routed is not { IsSharded: true })
        {
            ClientResult result = await _traced.SendAsync("list", query, false, cancellation).ConfigureAwait(false);
            if (routed is null || !RefusalReason.IsMoved(result.Code, result.Payload.Span))
                return [result];
        }
        await routed.Router.Routes.RefreshAsync().WaitAsync(cancellation).ConfigureAwait(false);
        // A renewal may have begun that refresh, and the caller must not continue on the thread of leases.
        await Task.CompletedTask.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        ShardLayout layout = routed.Router.Routes.Layout
            ?? throw new TopicException(TopicError.Unavailable, "no group has sent the shard map; try again");
        return await Task.WhenAll(layout.Present.Select(ReadAtAsync)).ConfigureAwait(false);

        Task<ClientResult> ReadAtAsync(ShardGroup group)
        {
            byte[] stamped = RouteStamp.Of(group).AddTo(query);
            return run(
                group, token => routed.Groups.ReadAsync(group, stamped, new ShardCall(Cancellation: token)),
                cancellation).AsTask();
        }
    }

    private static string OperationOf(Kind kind) => kind switch
    {
        Kind.Publish => "publish",
        Kind.CreateConfigured or Kind.CreateCompacted => "create",
        Kind.Configure or Kind.ConfigureCompaction => "set",
        _ => kind.ToString().ToLowerInvariant(),
    };

    private async ValueTask<(TopicReply? Reply, ClientResult Result)> TryAsync(
        string operation, byte[] command, CancellationToken cancellation)
    {
        for (long end = Time.NowMs() + (long)Timeout.TotalMilliseconds; ;)
        {
            ClientResult result = await _traced.SendAsync(operation, command, true, cancellation).ConfigureAwait(false);
            TopicReply? reply = TopicResponses.ReplyOf(result);
            if (reply?.Failure != Failure.Moving || Time.NowMs() >= end)
                return (reply, result);
            await LeaseScheduler.DelayAsync(MovePause, Time, cancellation).ConfigureAwait(false);
        }
    }
}
