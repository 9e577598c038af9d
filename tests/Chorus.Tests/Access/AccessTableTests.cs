using System.Collections;
using System.Net;
using System.Reflection;
using System.Text;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Doors;
using Chorus.Kvstore;
using Chorus.Tests.Doors;
using Google.Protobuf;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.Logging.Abstractions;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Access;

/// <summary>
/// Every role, with and without a prefix limit, tries every operation at every port of a running server. A new request,
/// command, route or memcached command needs a row here, and a line in <see cref="Permissions"/>.
/// </summary>
[Collection(GuardedServer.Collection)]
[Trait("Needs", "libzmq")]
public sealed class AccessTableTests(GuardedServer server)
{
    private const string Members = "member";
    private const string Nodes = "member observer";
    private const string Administrators = "member client";
    private const string Writers = "member client writer";
    private const string Consumers = Writers + " consumer";
    private const string Readers = Consumers + " reader observer";
    private const string Trusted = Readers + " monitor";
    private const string Anyone = Trusted + " stranger";

    /// <summary>What a prefix limit means for an operation.</summary>
    private enum Limit
    {
        Irrelevant,
        OwnKeys,
        Excludes,
    }

    // Administration names members that do not exist, so it changes nothing.
    private Row[] Table =>
    [
        Port(ZapDomain.Clients, Trusted, Limit.Irrelevant, server.Process.Client),
        Port(ZapDomain.Transfer, Trusted, Limit.Irrelevant, server.Process.Transfer),
        Port(ZapDomain.Log, Readers, Limit.Excludes, server.Process.Feed),
        Port(ZapDomain.Joins, Nodes, Limit.Excludes, server.Process.Join),
        Port(ZapDomain.Peers, Members, Limit.Excludes, server.Process.Peer),

        Request("status", Trusted, Limit.Irrelevant, _ => new() { Status = new() }),
        Request("read", Readers, Limit.OwnKeys, key => new() { Read = Bytes(Operation.Get, key) }),
        Request("watch", Readers, Limit.OwnKeys, key => new() { Watch = key }),
        Request("write", Writers, Limit.OwnKeys, key => new() { Write = Bytes(Operation.Get, key) }),
        Request("change_session", Consumers, Limit.Irrelevant, _ => new() { ChangeSession = new() }),
        Request("remove_member", Administrators, Limit.Excludes, _ => new() { RemoveMember = new() { Id = "x" } }),
        Request("change_members", Administrators, Limit.Excludes, _ => new() { ChangeMembers = new() }),
        Request("change_faults", Administrators, Limit.Excludes, _ => new() { ChangeFaults = new() }),
        Request(
            "transfer_leadership", Administrators, Limit.Excludes,
            _ => new() { TransferLeadership = new() { Target = "x" } }),

        Query(Operation.Get, Readers),
        Query(Operation.Read, Readers),
        Query(Operation.List, Readers),
        Query(Operation.ReadMany, Readers),
        Query(Operation.Changes, Readers),
        Query(Operation.Past, Readers),
        Request("read", Readers, Limit.OwnKeys, key => new() { Read = Further(Operation.ReadMany, key) }),
        Command(Operation.Set, Writers),
        Command(Operation.Delete, Writers),
        Command(Operation.CompareAndSet, Writers),
        Command(Operation.Increment, Writers),
        Command(Operation.Edit, Writers),
        Command(Operation.ShardChange, Administrators, Limit.Excludes),
        Command(Operation.ShardStep, Members, Limit.Excludes),
        Query(Operation.ShardReport, Trusted, Limit.Irrelevant),
        Query(Operation.ShardExport, Members, Limit.Excludes),
        Request("write", Writers, Limit.OwnKeys, key => new() { Write = Further(Operation.Edit, key) }),
        Command(Operation.TopicWrite, Writers),
        Query(Operation.TopicQuery, Readers),
        Query(Operation.TopicFetch, Readers),
        Query(Operation.KafkaGroupQuery, Readers),
        Query(Operation.KafkaHeartbeat, Members, Limit.Excludes),
        Command(Operation.KafkaGroupWrite, Members, Limit.Excludes),
        Command(Operation.KafkaCommit, Members, Limit.Excludes),
        Command(Operation.KafkaTransaction, Members, Limit.Excludes),
        Query(Operation.KafkaTransactionQuery, Members, Limit.Excludes),
        Query(Operation.KafkaTransactionList, Readers),
        Command(Operation.EnableVersion, Administrators, Limit.Excludes),
        Request("write", Writers, Limit.OwnKeys, key => new() { Write = FurtherTopic(Operation.TopicWrite, key) }),
        Request("write", Writers, Limit.OwnKeys, key => new() { Write = FurtherTopic(Operation.Edit, key) }),
        .. Enum.GetValues<Kind>().Select(Step),
        Edit(KvEdit.Put, Writers),
        Edit(KvEdit.Delete, Writers),
        Edit(KvEdit.Check, Writers),
        Edit(KvEdit.Append, Writers),
        Edit(KvEdit.Prepend, Writers),
        Edit(KvEdit.Add, Writers),
        Edit(KvEdit.Subtract, Writers),
        Edit(KvEdit.Touch, Writers),
        Edit(KvEdit.Expire, Writers),
        Text(TextCommandKind.Read, Readers, "get-KEY"),
        Text(TextCommandKind.Write, Writers, "set-KEY-1"),

        Transfer(TransferMessageType.Describe, Trusted, Limit.Irrelevant),
        Transfer(TransferMessageType.Open, Readers, Limit.Excludes),
        Transfer(TransferMessageType.Credit, Readers, Limit.Excludes),
        Transfer(TransferMessageType.Follow, Readers, Limit.Excludes),
        Transfer(TransferMessageType.Close, Readers, Limit.Excludes),
        Transfer(TransferMessageType.Report, Readers, Limit.Excludes),
        Transfer(TransferMessageType.Topic, Readers, Limit.Excludes),

        .. Http("GET HEAD", "/livez", Anyone, Limit.Irrelevant),
        .. Http("GET HEAD", "/readyz", Anyone, Limit.Irrelevant),
        .. Http("GET HEAD", "/", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/console/{**file}", Anyone, Limit.Irrelevant),
        .. Http("GET HEAD", "/access", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/trend?consumer=c&topic=KEY", Trusted, Limit.OwnKeys),
        .. Http("GET HEAD", "/events", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/status", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/metrics", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/slots", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/openapi.json", Trusted, Limit.Irrelevant),
        .. Http("GET HEAD", "/key/KEY", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/key/own/k?key=KEY", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/key?prefix=KEY", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/key?after=own/", Readers, Limit.Excludes),
        .. Http("GET HEAD", "/keys?key=own/k&key=KEY", Readers, Limit.OwnKeys),
        .. Http("POST", "/keys", Readers, Limit.OwnKeys, """["own/k", "KEY"]"""),
        .. Http("GET HEAD", "/watch?prefix=KEY", Readers, Limit.OwnKeys),
        .. Http("GET", "/watch", Readers, Limit.Excludes),
        .. Http("GET HEAD", "/history?key=KEY", Readers, Limit.OwnKeys),
        .. Http("GET", "/history?prefix=", Readers, Limit.Excludes),
        .. Http("PUT DELETE", "/key/KEY", Writers, Limit.OwnKeys, "1"),
        .. Http("POST PATCH", "/key/KEY", Trusted, Limit.Irrelevant, "405"),
        .. Http("POST", "/key", Writers, Limit.OwnKeys, """{"own/k": "1", "KEY": "1"}"""),
        .. Http("GET HEAD", "/topics?prefix=KEY", Readers, Limit.OwnKeys),
        .. Http("GET", "/topics", Readers, Limit.Excludes),
        .. Http("GET HEAD", "/consumers?prefix=KEY", Readers, Limit.OwnKeys),
        .. Http("GET", "/consumers", Readers, Limit.Excludes),
        .. Http("GET HEAD", "/topic/{topic}/subscribers", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/topic/{topic}/offsets", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/topic/{topic}/timers", Readers, Limit.OwnKeys),
        .. Http("DELETE", "/topic/{topic}/timer/{**timer}", Writers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/messages?after=1h", Writers, Limit.OwnKeys, "1"),
        .. Http("POST", "/topic/{topic}/trim", Writers, Limit.OwnKeys, "{}"),
        .. Http("GET HEAD", "/topic/{topic}", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/topic/{topic}/messages", Readers, Limit.OwnKeys),
        .. Http("GET HEAD", "/topic/{topic}/consumer/{consumer}", Readers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/messages", Writers, Limit.OwnKeys, "1"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/take", Consumers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/consumer/replay~x/take", Writers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/take?dead_letters=own/dead", Writers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/ack", Consumers, Limit.OwnKeys, "{}"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/release", Consumers, Limit.OwnKeys, "{}"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/extend", Consumers, Limit.OwnKeys, "{}"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/reject", Consumers, Limit.OwnKeys, "{}"),
        .. Http("GET HEAD", "/topic/{topic}/consumer/{consumer}/jobs?dead_letters=own/dead", Readers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/pause", Writers, Limit.OwnKeys, "[]"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/resume", Writers, Limit.OwnKeys, "[]"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/retry", Writers, Limit.OwnKeys, "[]"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/give-up", Writers, Limit.OwnKeys, "[]"),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/replay", Writers, Limit.OwnKeys, "[]"),
        .. Http("PUT", "/topic/{topic}/consumer/{consumer}", Consumers, Limit.OwnKeys),
        .. Http("PUT", "/topic/{topic}/consumer/replay~x", Writers, Limit.OwnKeys),
        .. Http("DELETE", "/topic/{topic}/consumer/{consumer}", Writers, Limit.OwnKeys),
        .. Http("PUT DELETE", "/topic/{topic}", Writers, Limit.OwnKeys),
        .. Http("POST", "/topic/{topic}/consumer/{consumer}/discard", Writers, Limit.OwnKeys, "[]"),
        .. Http("POST", "/txn", Writers, Limit.OwnKeys, """{"set": {"own/k": "1", "KEY": "1"}}"""),
        .. Http("POST", "/txn", Writers, Limit.OwnKeys, """{"if": [{"key": "KEY", "exists": true}]}"""),
        .. Http("POST", "/txn", Writers, Limit.OwnKeys, """{"publish": [{"topic": "KEY", "value": "1"}]}"""),
        .. Http("GET POST", "/topic/no/such/route", Trusted, Limit.Irrelevant),
        .. Http("POST", "/join", Administrators, Limit.Excludes, "{}"),

        .. Memcached(Anyone, Limit.Irrelevant, "quit"),
        .. Memcached(Trusted, Limit.Irrelevant, "version", "verbosity 1", "stats", "mn"),
        .. Memcached(Readers, Limit.OwnKeys, "get own/k KEY", "gets KEY", "mg KEY v", "mg BASE64 b v", "me KEY"),
        .. Memcached(
            Writers, Limit.OwnKeys, "set KEY 0 0 1\r\n1", "add KEY 0 0 1\r\n1", "replace KEY 0 0 1\r\n1",
            "append KEY 0 0 1\r\n1", "prepend KEY 0 0 1\r\n1", "cas KEY 0 0 1 1\r\n1", "incr KEY 1", "decr KEY 1",
            "touch KEY 0", "gat 0 own/k KEY", "gats 0 KEY", "mg KEY T0", "ms KEY 1\r\n1", "ms BASE64 1 b\r\n1",
            "ma KEY", "md KEY", "delete KEY"),
        .. Memcached(Administrators, Limit.Excludes, "flush_all", "stats reset"),
    ];

    [Fact]
    public void Every_operation_has_a_row()
    {
        string[] operations =
        [
            .. Enum.GetValues<ZapDomain>().Select(port => $"port {port}"),
            .. Common.Protocol.Request.Descriptor.Oneofs.SelectMany(body => body.Fields)
                .Select(field => $"request {field.Name}"),
            .. Enum.GetValues<Operation>().Select(operation => $"command {operation}"),
            .. Enum.GetValues<KvEdit>().Select(edit => $"edit {edit}"),
            .. Enum.GetValues<TextCommandKind>().Except([TextCommandKind.Invalid]).Select(kind => $"text {kind}"),
            .. Enum.GetValues<TransferMessageType>().Where(type => type < TransferMessageType.Chunk)
                .Select(type => $"transfer {type}"),
            .. Routes().Select(route => $"http {route}"),
            .. MemcachedSession.Commands.Keys.Select(command => $"memcached {command}"),
        ];
        Assert.Contains("http PUT /key/KEY", operations);
        Assert.Empty(operations.Except(Table.Select(row => row.Operation)));
    }

    [Fact]
    public async Task Every_role_may_do_what_the_table_says_and_nothing_else()
    {
        List<string> wrong = [];
        foreach ((Row row, User user) in Table.SelectMany(row => server.Everyone.Select(user => (row, user))))
        {
            bool usesToken = row.Operation.Split(' ')[0] is "http" or "memcached";
            Grant? grant = usesToken && user.Grant is { } own && !TokenFile.Allows(own.Role) ? null : user.Grant;
            // A stranger's CURVE key does not get past the handshake.
            if (grant is null && !usesToken && !row.Operation.StartsWith("port", StringComparison.Ordinal))
                continue;
            bool isLimited = grant?.Prefixes.Count > 0;
            foreach (string key in isLimited && row.Limit == Limit.OwnKeys ? ["own/k", "own"] : (string[])["other/k"])
            {
                bool expected = row.Roles.Split(' ').Contains(grant?.RoleName ?? "stranger")
                    && (!isLimited || row.Limit == Limit.Irrelevant || key == "own/k");
                if (await row.IsAllowed(user, key) != expected)
                    wrong.Add($"{user.Name} {(expected ? "may not" : "may")} use {row.Operation} {row.Detail} ({key})");
            }
        }
        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    [Fact]
    public async Task On_a_topic_that_it_consumes_a_writer_is_a_consumer_and_the_keys_of_that_name_are_closed()
    {
        List<string> wrong = [];
        foreach (Row row in Table.Where(row => row.Limit == Limit.OwnKeys))
        {
            bool namesTopic = Array.Exists(
                ["step ", "command Topic", " /topic", " /consumers", " /trend"], row.Operation.Contains);
            // Unlike a consumer, it may keep its dead letters in a topic of its own.
            bool expected = (namesTopic && row.Roles.Contains("consumer")) || row.Detail.Contains("dead_letters=own");
            if (await row.IsAllowed(server["service"], "theirs/k") != expected)
                wrong.Add($"it {(expected ? "may not" : "may")} use {row.Operation} {row.Detail}");
        }
        Assert.True(wrong.Count == 0, string.Join('\n', wrong));
    }

    private static Row Port(ZapDomain port, string roles, Limit limit, string address) =>
        new($"port {port}", roles, limit, (user, _) => Task.FromResult(user.CanConnect(address)));

    private static Row Request(string name, string roles, Limit limit, Func<ByteString, Request> request) =>
        AtClientPort($"request {name}", roles, limit, request);

    private static Row AtClientPort(string name, string roles, Limit limit, Func<ByteString, Request> request) => new(
        name, roles, limit,
        (user, key) => Task.FromResult(!IsDenial(user.Ask(request(ByteString.CopyFromUtf8(key))).Message)));

    private static Row Query(Operation operation, string roles, Limit limit = Limit.OwnKeys) =>
        AtClientPort($"command {operation}", roles, limit, key => new() { Read = Bytes(operation, key) });

    private static Row Command(Operation operation, string roles, Limit limit = Limit.OwnKeys) =>
        AtClientPort($"command {operation}", roles, limit, key => new() { Write = Bytes(operation, key) });

    // No topic can have a name with a space, so a step that is allowed changes nothing.
    private static Row Step(Kind kind)
    {
        string roles = kind switch
        {
            Kind.Join or Kind.Leave or Kind.Commit or Kind.Reset or Kind.Mark => Consumers,
            Kind.Share or Kind.ShareFifo or Kind.Take or Kind.TakeFifo or Kind.Settle => Consumers,
            Kind.ShareByKey or Kind.TakeByKey => Consumers,
            _ => kind.Row()?.Sender == StepSender.Members ? Members : Writers,
        };
        return AtClientPort($"step {kind}", roles, Limit.OwnKeys, topic =>
        {
            var step = new TopicStep { Kind = kind, Topic = $"{topic.ToStringUtf8()} ", Consumer = "c" };
            return new() { Write = ByteString.CopyFrom(TopicCommand.Write(step)) };
        });
    }

    private static Row Edit(KvEdit edit, string roles) =>
        AtClientPort(
            $"edit {edit}", roles, Limit.OwnKeys, key => new() { Write = Bytes(Operation.Edit, key, edit) });

    private static Row Text(TextCommandKind kind, string roles, string line) => new(
        $"text {kind}", roles, Limit.OwnKeys,
        (user, key) => Task.FromResult(!IsDenial(user.Ask(line.Replace("KEY", key)))));

    private static Row Transfer(TransferMessageType type, string roles, Limit limit) =>
        new($"transfer {type}", roles, limit, (user, _) => Task.FromResult(user.Transfers(type)));

    private static IEnumerable<Row> Http(string methods, string path, string roles, Limit limit, string? body = null) =>
        methods.Split(' ').Select(method => new Row(
            $"http {method} {path.Split('?')[0]}", roles, limit, async (user, key) =>
            {
                string url = path.Replace("KEY", key).Replace("{topic}", Uri.EscapeDataString(key))
                    .Replace("{**timer}", "t");
                using HttpResponseMessage response = await user.SendAsync(method, url, body?.Replace("KEY", key));
                return response.StatusCode is not (HttpStatusCode.Unauthorized or HttpStatusCode.Forbidden);
            }, path));

    private static IEnumerable<Row> Memcached(string roles, Limit limit, params string[] lines) =>
        lines.Select(text => new Row($"memcached {text.Split(' ')[0]}", roles, limit, (user, key) =>
        {
            using TextLine line = user.Memcached();
            string response = line.Ask(
                text.Replace("KEY", key).Replace("BASE64", Convert.ToBase64String(Encoding.UTF8.GetBytes(key)))
                    + "\r\n");
            return Task.FromResult(!IsDenial(response) && response != "ERROR" && !response.Contains("authenticat"));
        }, text));

    private static bool IsDenial(string message) => message.Contains("the CURVE key of")
        || message.Contains("the token of") || message.Contains("only the members");

    private static ByteString Bytes(Operation operation, ByteString key, KvEdit edit = KvEdit.Put) =>
        new KvCommand { Operation = operation, Key = key, Edit = edit }.ToByteString();

    // The key comes after one that the caller may use.
    private static ByteString Further(Operation operation, ByteString key) => new KvCommand
    {
        Operation = operation,
        Key = ByteString.CopyFromUtf8("also/k"),
        MoreKeys = { operation == Operation.Edit ? [] : new[] { key } },
        Also = { operation == Operation.Edit ? new[] { Bytes(Operation.Get, key, KvEdit.Check) } : [] },
    }.ToByteString();

    private static ByteString FurtherTopic(Operation operation, ByteString topic) => new KvCommand
    {
        Operation = operation,
        Key = ByteString.CopyFromUtf8("also/k"),
        Topic = new TopicSteps
        {
            Steps = { new TopicStep { Topic = "also/k" }, new TopicStep { Topic = topic.ToStringUtf8() } },
        }.ToByteString(),
    }.ToByteString();

    // Opens Kvstore's HTTP port without a replica, and finds the application among the objects that it owns.
    internal static string[] Routes()
    {
        int[] ports = FreePorts.Take(2);
        KvstoreOptions options = null!;
        KvstoreCommand.Create((read, _) =>
        {
            options = read;
            return 0;
        }).Parse(["-id", "a", "-port", $":{ports[0]}", "-http", $":{ports[1]}"]).Invoke();
        var replica = new ReplicaSurroundings
        {
            Options = options.Process,
            View = new ReplicaView(),
            Loggers = NullLoggerFactory.Instance,
            Stop = default,
        };
        using FrontDoors doors = FrontDoors.Open(options, replica, () => 0)!;
        return
        [
            .. from source in Owned(doors, depth: 5).OfType<IEndpointRouteBuilder>().First().DataSources
               from route in source.Endpoints.OfType<RouteEndpoint>()
               from method in route.Metadata.GetMetadata<IHttpMethodMetadata>()?.HttpMethods ?? ["ANY"]
               select $"{method} {route.RoutePattern.RawText!.Replace("{**key}", "KEY")}",
        ];
    }

    private static IEnumerable<object> Owned(object? owner, int depth) => owner is null || depth == 0 ? []
        : (owner is IEnumerable<IDisposable> list
                ? ((IEnumerable)list).Cast<object?>()
                : owner.GetType().GetFields(BindingFlags.Instance | BindingFlags.NonPublic)
                    .Where(field => !field.FieldType.IsValueType).Select(field => field.GetValue(owner)))
            .SelectMany(part => Owned(part, depth - 1)).Prepend(owner);

    private sealed record Row(
        string Operation, string Roles, Limit Limit, Func<User, string, Task<bool>> IsAllowed, string Detail = "");
}
