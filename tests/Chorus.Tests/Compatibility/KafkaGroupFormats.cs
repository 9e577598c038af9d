using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Tests.Compatibility;

/// <summary>The commands of a replica with Kafka's consumer groups, with every kind of step.</summary>
internal static class KafkaGroupFormats
{
    public const string Directory = "with-kafka-groups";

    private static readonly KafkaCaller Leader = new() { Id = "a", Generation = 1 };

    /// <summary>From index 3 on. The last two follow the snapshot.</summary>
    public static byte[][] Commands() =>
    [
        TopicCommand.Write(new TopicStep
        {
            Kind = TopicStep.Types.Kind.Create,
            Topic = "orders",
            Settings = new() { Partitions = 3 },
        }),
        Join(Kind.Invite, "a"),
        Join(Kind.Join, "a"),
        Join(Kind.Add, "b", instance: "till"),
        Join(Kind.Add, "d"),
        Write(new() { Kind = Kind.Expire, PhaseVersion = 5 }),
        Write(new() { Kind = Kind.Sync, Caller = new KafkaCaller { Id = "d", Generation = 1 } }),
        Write(new()
        {
            Kind = Kind.Sync,
            Caller = Leader,
            Members = { new KafkaMember { Id = "b", Assignment = ByteString.CopyFromUtf8("all") } },
        }),
        Commit(KafkaCommit.Types.Kind.Store, partition: 0, offset: 7),
        Commit(KafkaCommit.Types.Kind.Forget, partition: 1, offset: -1),
        Commit(KafkaCommit.Types.Kind.Keep),
        Commit(KafkaCommit.Types.Kind.Expire),
        Write(new() { Kind = Kind.Delete }),
        Join(Kind.Invite, "c"),
        Write(new() { Kind = Kind.Leave, Members = { new KafkaMember { Id = "a" } } }),
        Join(Kind.Join, "c"),
    ];

    private static byte[] Write(KafkaGroupStep step) => KafkaGroupCommand.Write("billing", step);

    private static byte[] Join(Kind kind, string id, string instance = "") => Write(new()
    {
        Kind = kind,
        ProtocolType = "consumer",
        DelayMs = 3_000,
        Member = new KafkaMember
        {
            Id = id,
            Instance = instance,
            ClientId = "shop",
            ClientHost = "/127.0.0.1",
            SessionMs = 45_000,
            RebalanceMs = 300_000,
            Protocols = { new KafkaProtocol { Name = "range", Metadata = ByteString.CopyFromUtf8("orders") } },
        },
    });

    private static byte[] Commit(KafkaCommit.Types.Kind kind, uint partition = 0, long offset = 0)
    {
        var one = new KafkaOffset { Partition = partition, Offset = offset, LeaderEpoch = 2 };
        one.Metadata = ByteString.CopyFromUtf8("note");
        return KafkaGroupCommand.Commit(
            "orders", new() { Kind = kind, Group = "billing", Caller = Leader, Fence = 10, Offsets = { one } });
    }
}
