using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Google.Protobuf;
using static Chorus.Tests.Access.AccessRow;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Access;

/// <summary>The operations of Chorus's own protocol.</summary>
internal static class ZeroMqRows
{
    private static readonly string[] TransferOperations =
    [
        .. Enum.GetValues<TransferMessageType>().Where(type => type < TransferMessageType.Chunk)
            .Select(type => $"transfer {type}"),
    ];

    // Administration names members that do not exist, so it changes nothing.
    public static AccessRow[] OfReplica =>
    [
        .. OfBoth,
        Port(PortKind.Clients, Trusted, Scope.None, ports => ports.Client),
        Port(PortKind.Joins, Nodes, Scope.All, ports => ports.Join),
        Port(PortKind.Peers, Members, Scope.All, ports => ports.Peer),

        Request("status", Trusted, Scope.None, _ => new() { Status = new() }),
        Request("read", Readers, Scope.Key, key => new() { Read = Bytes(Operation.Get, key) }),
        Request("watch", Readers, Scope.Key, key => new() { Watch = key }),
        Request("write", Writers, Scope.Key, key => new() { Write = Bytes(Operation.Get, key) }),
        Request("change_session", Consumers, Scope.None, _ => new() { ChangeSession = new() }),
        Request("remove_member", Administrators, Scope.All, _ => new() { RemoveMember = new() { Id = "x" } }),
        Request("change_members", Administrators, Scope.All, _ => new() { ChangeMembers = new() }),
        Request("accept_clocks", Administrators, Scope.All, _ => new() { AcceptClocks = new() }),
        Request("change_faults", Administrators, Scope.All, _ => new() { ChangeFaults = new() }),
        Request(
            "transfer_leadership", Administrators, Scope.All,
            _ => new() { TransferLeadership = new() { Target = "x" } }),

        Query(Operation.Get, Readers),
        Query(Operation.Read, Readers),
        Query(Operation.List, Readers),
        Query(Operation.ReadMany, Readers),
        Query(Operation.Changes, Readers),
        Query(Operation.Past, Readers),
        Request("read", Readers, Scope.None, key => new() { Read = Locate(key) }),
        Request("read", Readers, Scope.Key, key => new() { Read = Further(Operation.ReadMany, key) }),
        Command(Operation.Set, Writers),
        Command(Operation.Delete, Writers),
        Command(Operation.CompareAndSet, Writers),
        Command(Operation.Increment, Writers),
        Command(Operation.Edit, Writers),
        Command(Operation.ShardChange, Administrators, Scope.All),
        Command(Operation.ShardStep, Members, Scope.All),
        Query(Operation.ShardReport, Trusted, Scope.None),
        Query(Operation.ShardExport, Members, Scope.All),
        Request("write", Writers, Scope.Key, key => new() { Write = Further(Operation.Edit, key) }),
        Command(Operation.TopicWrite, Writers, Scope.Topic),
        Query(Operation.TopicQuery, Readers, Scope.Topic),
        Query(Operation.TopicFetch, Readers, Scope.Topic),
        Query(Operation.KafkaGroupQuery, Readers),
        Query(Operation.KafkaHeartbeat, Members, Scope.All),
        Command(Operation.KafkaGroupWrite, Members, Scope.All),
        Command(Operation.KafkaCommit, Members, Scope.All),
        Command(Operation.KafkaTransaction, Members, Scope.All),
        Query(Operation.KafkaTransactionQuery, Members, Scope.All),
        Query(Operation.KafkaTransactionList, Readers),
        Command(Operation.EnableVersion, Administrators, Scope.All),
        Request("write", Writers, Scope.Topic, key => new() { Write = FurtherTopic(Operation.TopicWrite, key) }),
        Request("write", Writers, Scope.Topic, key => new() { Write = FurtherTopic(Operation.Edit, key) }),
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
    ];

    public static AccessRow[] OfLogger =>
    [
        .. OfBoth,
        Query(Operation.Past, Readers),
        Request("read", Readers, Scope.None, key => new() { Read = Locate(key) }),
        .. Enum.GetValues<ArchiveAction>().Select(Archive),
    ];

    public static string[] OperationsOfReplica =>
    [
        .. Enum.GetValues<PortKind>().Select(port => $"port {port}"),
        .. Common.Protocol.Request.Descriptor.Oneofs.SelectMany(oneof => oneof.Fields)
            .Select(body => $"request {body.Name}"),
        .. Enum.GetValues<Operation>().Select(operation => $"command {operation}"),
        .. Enum.GetValues<Kind>().Select(kind => $"step {kind}"),
        .. Enum.GetValues<KvEdit>().Select(edit => $"edit {edit}"),
        .. Enum.GetValues<TextCommandKind>().Except([TextCommandKind.Invalid]).Select(kind => $"text {kind}"),
        .. TransferOperations,
    ];

    public static string[] OperationsOfLogger =>
        [.. Enum.GetValues<ArchiveAction>().Select(action => $"archive {action}"), .. TransferOperations];

    private static AccessRow[] OfBoth =>
    [
        Port(PortKind.Transfer, Trusted, Scope.None, ports => ports.Transfer),
        Port(PortKind.Log, Readers, Scope.All, ports => ports.Feed),
        Transfer(TransferMessageType.Describe, Trusted, Scope.None),
        Transfer(TransferMessageType.Open, Readers, Scope.All),
        Transfer(TransferMessageType.Credit, Readers, Scope.All),
        Transfer(TransferMessageType.Follow, Readers, Scope.All),
        Transfer(TransferMessageType.Close, Readers, Scope.All),
        Transfer(TransferMessageType.Report, Readers, Scope.All),
        Transfer(TransferMessageType.Topic, Readers, Scope.All),
    ];

    public static bool IsDenial(string message) => message.Contains("the CURVE key of")
        || message.Contains("the token of") || message.Contains("only the members");

    private static AccessRow Port(PortKind port, string roles, Scope scope, Func<GuardedPorts, string> address) => new(
        $"port {port}", roles, scope,
        attempt => Task.FromResult(attempt.User.CanConnect(address(attempt.Ports), port == PortKind.Log)));

    private static AccessRow Request(string name, string roles, Scope scope, Func<ByteString, Request> request) =>
        Asked($"request {name}", roles, scope, attempt => request(KeyOf(attempt)));

    private static AccessRow Asked(string name, string roles, Scope scope, Func<Attempt, Request> request) => new(
        name, roles, scope,
        attempt => Task.FromResult(!IsDenial(attempt.User.Ask(request(attempt), attempt.Ports.Client).Message)));

    private static AccessRow Query(Operation operation, string roles, Scope scope = Scope.Key) =>
        Asked($"command {operation}", roles, scope, attempt => new() { Read = Bytes(operation, KeyOf(attempt)) });

    private static AccessRow Command(Operation operation, string roles, Scope scope = Scope.Key) =>
        Asked($"command {operation}", roles, scope, attempt => new() { Write = Bytes(operation, KeyOf(attempt)) });

    // No topic can have a name with a space, so a step that is allowed changes nothing.
    private static AccessRow Step(Kind kind)
    {
        bool consumes = kind is Kind.Join or Kind.Leave or Kind.Commit or Kind.Reset or Kind.Mark or Kind.Settle
            or Kind.Share or Kind.ShareFifo or Kind.ShareByKey or Kind.Take or Kind.TakeFifo or Kind.TakeByKey;
        string others = kind.Row()?.Sender == StepSender.Members ? Members : Writers;
        return Asked($"step {kind}", consumes ? Consumers : others, Scope.Consumer, attempt =>
        {
            var step = new TopicStep { Kind = kind, Topic = $"{attempt.Name} ", Consumer = attempt.Consumer };
            return new() { Write = ByteString.CopyFrom(TopicCommand.Write(step)) };
        });
    }

    private static AccessRow Archive(ArchiveAction action)
    {
        bool reads = action == ArchiveAction.NoAction;
        return Asked($"archive {action}", reads ? Readers : Administrators, reads ? Scope.Topic : Scope.All, attempt =>
        {
            byte[] fetch = TopicCommand.Fetch($"{attempt.Name}-absent", new() { Action = action });
            return new() { Read = ByteString.CopyFrom(fetch) };
        });
    }

    private static AccessRow Edit(KvEdit edit, string roles) => Asked(
        $"edit {edit}", roles, Scope.Key, attempt => new() { Write = Bytes(Operation.Edit, KeyOf(attempt), edit) });

    private static AccessRow Text(TextCommandKind kind, string roles, string line) => new(
        $"text {kind}", roles, Scope.Key,
        attempt => Task.FromResult(!IsDenial(attempt.User.Ask(line.Replace("KEY", attempt.Name)))));

    private static AccessRow Transfer(TransferMessageType type, string roles, Scope scope) => new(
        $"transfer {type}", roles, scope,
        attempt => Task.FromResult(attempt.User.Transfers(type, attempt.Ports.Transfer)));

    private static ByteString KeyOf(Attempt attempt) => ByteString.CopyFromUtf8(attempt.Name);

    private static ByteString Bytes(Operation operation, ByteString key, KvEdit edit = KvEdit.Put) =>
        new KvCommand { Operation = operation, Key = key, Edit = edit }.ToByteString();

    private static ByteString Locate(ByteString key) => new KvCommand
    {
        Operation = Operation.Past,
        Key = key,
        Topic = new PastQuery { Kind = PastQuery.Types.Kind.Locate, LastIndex = 1 }.ToByteString(),
    }.ToByteString();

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
}
