using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a Kafka group with members of both protocols, with every step of version 7.</summary>
internal static class ConsumerProtocolFormats
{
    public const string Directory = "with-consumer-protocol";

    private const string Topic = "orders";
    private const ulong Files = 77;

    /// <summary>From index 3 on. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
    [
        CommandVersions.Enable(CommandVersions.ConsumerProtocol),
        JoinClassic(Kind.Add),
        Write(Join("a", instance: "")),
        JoinClassic(Kind.Join),
        Assign(epoch: 2, targets: [1, 2, 2]),
        Write(new(Beat("a", instance: "", epoch: 6)) { Replaces = "a", Revision = 5 }),
        Write(Join("b", instance: "till")),
        Write(new() { Kind = Kind.Depart, Caller = new KafkaCaller { Id = "b" } }),
        Assign(epoch: 3, targets: [1, 2, 3]),
        Write(new(Beat("a", instance: "", epoch: 7)) { Replaces = "a", Revision = 8, Released = Partition(2) }),
        Write(new(Join("d", instance: "till")) { Replaces = "b", Revision = 10 }),
    ];

    private static byte[] Write(KafkaGroupStep step) => KafkaGroupCommand.Write("billing", step);

    private static KafkaAssignment Partition(int number) =>
        new() { Topics = { new KafkaPartitionSet { Topic = Topic, Files = Files, Partitions = { number } } } };

    private static KafkaSubscription Subscription() =>
        new() { Topics = { new KafkaTopic { Name = Topic, Files = Files, Partitions = 3 } } };

    private static KafkaMember Member(string id, string instance) =>
        new() { Id = id, Instance = instance, SessionMs = 45_000, RebalanceMs = 300_000 };

    private static KafkaGroupStep Beat(string id, string instance, int epoch) => new()
    {
        Kind = Kind.Beat,
        Caller = new KafkaCaller { Id = id, Instance = instance, Generation = epoch },
        Member = Member(id, instance),
    };

    private static KafkaGroupStep Join(string id, string instance) => new(Beat(id, instance, epoch: 0))
    {
        Subscription = new(Subscription()) { Names = { Topic }, Pattern = "o.*", Assignor = "range" },
    };

    private static byte[] JoinClassic(Kind kind) => Write(new()
    {
        Kind = kind,
        ProtocolType = "consumer",
        Member = new(Member("c", "")) { Protocols = { new KafkaProtocol { Name = "sticky" } }, Claimed = Partition(0) },
        Subscription = Subscription(),
    });

    private static byte[] Assign(int epoch, uint[] targets)
    {
        var row = new KafkaRow { Topic = Topic, Files = Files, Targets = { targets } };
        return Write(new() { Kind = Kind.Assign, Plan = new() { Epoch = epoch, Assignor = "range", Rows = { row } } });
    }
}
