namespace Chorus.Kafka.Wire;

/// <summary>What a caller may do with a cluster, topic or group, with a bit for each of Kafka's operations.</summary>
[Flags]
internal enum AclOperations
{
    None = 0,
    Read = 1 << 3,
    Write = 1 << 4,
    Create = 1 << 5,
    Delete = 1 << 6,
    Alter = 1 << 7,
    Describe = 1 << 8,
    ClusterAction = 1 << 9,
    DescribeConfigs = 1 << 10,
    AlterConfigs = 1 << 11,
    IdempotentWrite = 1 << 12,
    NotAsked = int.MinValue,
}
