using Chorus.Common.Messaging;

namespace Chorus.Tests.Access;

/// <summary>
/// Every role, with and without prefixes, tries every operation at every port of a running replica and its Logger. A
/// new request, command, route, memcached command or Kafka request needs a row.
/// </summary>
/// <remarks>The server is this class's own, because a Logger changes what other tests would see.</remarks>
[Trait("Needs", "direct-driver")]
public sealed class AccessTableTests(GuardedServer server) : IClassFixture<GuardedServer>
{
    private const string Own = "own/k";
    private const string Consumed = "theirs/k";
    private const string Foreign = "own";

    private static readonly Lazy<string[]> LoggerRoutes =
        new(() => [.. HttpRows.RoutesOfLogger().Select(route => $"http {route}")]);

    private static AccessRow[] ReplicaRows =>
        [.. ZeroMqRows.OfReplica, .. HttpRows.All, .. MemcachedRows.All, .. KafkaRows.OfReplica];

    private static AccessRow[] LoggerRows =>
    [
        .. ZeroMqRows.OfLogger, .. HttpRows.All.Where(row => LoggerRoutes.Value.Contains(row.Operation)),
        .. KafkaRows.OfLogger,
    ];

    [Fact]
    public void Every_operation_of_a_replica_has_a_row()
    {
        string[] operations =
        [
            .. ZeroMqRows.OperationsOfReplica, .. HttpRows.RoutesOfReplica().Select(route => $"http {route}"),
            .. MemcachedRows.Operations, .. KafkaRows.OperationsAt(server.Ports, isLogger: false),
        ];

        Assert.Empty(((string[])["http PUT /key/KEY", "kafka EndTxn"]).Except(operations));
        Assert.Empty(operations.Except(ReplicaRows.Select(row => row.Operation)));
    }

    [Fact]
    public void Every_operation_of_a_logger_has_a_row()
    {
        string[] operations =
        [
            .. ZeroMqRows.OperationsOfLogger, .. LoggerRoutes.Value,
            .. KafkaRows.OperationsAt(server.LoggerPorts, isLogger: true),
        ];

        Assert.Empty(((string[])["http GET /history", "kafka Fetch"]).Except(operations));
        Assert.Empty(operations.Except(LoggerRows.Select(row => row.Operation)));
    }

    [Fact]
    public Task At_a_replica_every_caller_may_do_what_the_rows_say_and_nothing_else() =>
        TryAllAsync(ReplicaRows, server.Ports);

    [Fact]
    public Task At_a_logger_every_caller_may_do_what_the_rows_say_and_nothing_else() =>
        TryAllAsync(LoggerRows, server.LoggerPorts);

    [Theory]
    [InlineData("own/g", Consumed, true)]
    [InlineData("own/g", Foreign, false)]
    [InlineData("replay/theirs/t/c", "{theirs/t}.c.dead", false)]
    public void A_kafka_transaction_commits_for_the_callers_groups_in_a_consumed_topic(
        string group, string topic, bool isAllowed) => Assert.Equal(
        isAllowed, KafkaRows.MayCommitInTransaction(new Attempt(server["service"], server.Ports, topic, group)));

    private async Task TryAllAsync(AccessRow[] rows, GuardedPorts ports)
    {
        List<string> wrong = [];
        foreach ((AccessRow row, User user) in rows.SelectMany(row => server.Everyone.Select(user => (row, user))))
        {
            // The servers do not accept a token with the role of a node.
            Grant? grant = row.UsesToken && user.Grant is { } own && !TokenFile.Allows(own.Role) ? null : user.Grant;
            if (grant is null && !row.MeetsStrangers)
                continue;
            foreach ((string name, string consumer) in NamesToTry(row.Scope, grant))
            {
                bool expected = IsExpected(row, grant, name, consumer);
                if (await row.IsAllowed(new Attempt(user, ports, name, consumer)) == expected)
                    continue;
                string verb = expected ? "may not use" : "may use";
                wrong.Add($"{user.Name} {verb} {row.Operation} {row.Detail} ({name}, {consumer})");
            }
        }
        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    private static IEnumerable<(string Name, string Consumer)> NamesToTry(Scope scope, Grant? grant)
    {
        if (grant is not { Prefixes.Count: > 0 } || scope is Scope.None or Scope.All)
            return [("other/k", "other")];
        string[] names = scope == Scope.KafkaGroup
            ? [Own, Consumed, Foreign, GuardedServer.NamedConsumer]
            : [Own, Consumed, Foreign];
        string[] consumers = scope == Scope.Consumer ? ["own/c", GuardedServer.NamedConsumer, "other"] : ["other"];
        return names.SelectMany(name => consumers.Select(consumer => (name, consumer)));
    }

    private static bool IsExpected(AccessRow row, Grant? grant, string name, string consumer)
    {
        if (!row.Admits(grant?.RoleName ?? "stranger"))
            return false;
        if (grant is not { Prefixes.Count: > 0 })
            return true;
        bool writesTopic = name == Own && grant.Role is (KeyRole.Writer or KeyRole.Client);
        bool reachesTopic = name == Own || (name == Consumed && grant.Consumed.Count > 0 && row.Admits("consumer"));
        return row.Scope switch
        {
            Scope.None => true,
            Scope.Key => name == Own,
            Scope.Topic => reachesTopic,
            Scope.Consumer => reachesTopic && (writesTopic || consumer != "other"),
            Scope.KafkaGroup => name == Own || grant.Consumers.Contains(name),
            _ => false,
        };
    }
}
