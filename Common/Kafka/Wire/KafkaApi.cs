namespace Chorus.Kafka.Wire;

/// <summary>A kind of request of Kafka's protocol, and the versions of it that Chorus serves.</summary>
/// <param name="Key">Its number in the header of a request.</param>
/// <param name="Name">Kafka's name for it.</param>
/// <param name="Oldest">The lowest version.</param>
/// <param name="Newest">The highest version.</param>
/// <param name="FlexibleFrom">The first version with compact lengths and tagged fields.</param>
internal sealed record KafkaApi(short Key, string Name, short Oldest, short Newest, short FlexibleFrom)
{
    private const short Never = short.MaxValue;

    // Versions below 3 are answered with an error. Old librdkafka compresses only if version 0 is listed.
    public static readonly KafkaApi Produce = new(0, nameof(Produce), 0, 9, 9);
    public static readonly KafkaApi Fetch = new(1, nameof(Fetch), 4, 13, 12);
    public static readonly KafkaApi ListOffsets = new(2, nameof(ListOffsets), 1, 7, 6);
    public static readonly KafkaApi Metadata = new(3, nameof(Metadata), 0, 12, 9);
    public static readonly KafkaApi OffsetCommit = new(8, nameof(OffsetCommit), 0, 9, 8);
    public static readonly KafkaApi OffsetFetch = new(9, nameof(OffsetFetch), 0, 9, 6);
    public static readonly KafkaApi FindCoordinator = new(10, nameof(FindCoordinator), 0, 4, 3);
    public static readonly KafkaApi JoinGroup = new(11, nameof(JoinGroup), 0, 9, 6);
    public static readonly KafkaApi Heartbeat = new(12, nameof(Heartbeat), 0, 4, 4);
    public static readonly KafkaApi LeaveGroup = new(13, nameof(LeaveGroup), 0, 5, 4);
    public static readonly KafkaApi SyncGroup = new(14, nameof(SyncGroup), 0, 5, 4);
    public static readonly KafkaApi DescribeGroups = new(15, nameof(DescribeGroups), 0, 5, 5);
    public static readonly KafkaApi ListGroups = new(16, nameof(ListGroups), 0, 5, 3);
    public static readonly KafkaApi SaslHandshake = new(17, nameof(SaslHandshake), 0, 1, Never);
    public static readonly KafkaApi ApiVersions = new(18, nameof(ApiVersions), 0, 4, 3);
    public static readonly KafkaApi CreateTopics = new(19, nameof(CreateTopics), 0, 7, 5);
    public static readonly KafkaApi DeleteTopics = new(20, nameof(DeleteTopics), 0, 6, 4);
    public static readonly KafkaApi DeleteRecords = new(21, nameof(DeleteRecords), 0, 2, 2);
    public static readonly KafkaApi InitProducerId = new(22, nameof(InitProducerId), 0, 4, 2);
    public static readonly KafkaApi OffsetForLeaderEpoch = new(23, nameof(OffsetForLeaderEpoch), 2, 4, 4);
    public static readonly KafkaApi AddPartitionsToTxn = new(24, nameof(AddPartitionsToTxn), 0, 3, 3);
    public static readonly KafkaApi AddOffsetsToTxn = new(25, nameof(AddOffsetsToTxn), 0, 3, 3);
    public static readonly KafkaApi EndTxn = new(26, nameof(EndTxn), 0, 3, 3);
    public static readonly KafkaApi TxnOffsetCommit = new(28, nameof(TxnOffsetCommit), 0, 3, 3);
    // Version 0 knows no prefixes.
    public static readonly KafkaApi DescribeAcls = new(29, nameof(DescribeAcls), 1, 3, 2);
    public static readonly KafkaApi DescribeConfigs = new(32, nameof(DescribeConfigs), 0, 4, 4);
    public static readonly KafkaApi AlterConfigs = new(33, nameof(AlterConfigs), 0, 2, 2);
    public static readonly KafkaApi DescribeLogDirs = new(35, nameof(DescribeLogDirs), 0, 4, 2);
    public static readonly KafkaApi SaslAuthenticate = new(36, nameof(SaslAuthenticate), 0, 2, 2);
    public static readonly KafkaApi CreatePartitions = new(37, nameof(CreatePartitions), 0, 3, 2);
    public static readonly KafkaApi DeleteGroups = new(42, nameof(DeleteGroups), 0, 2, 2);
    public static readonly KafkaApi IncrementalAlterConfigs = new(44, nameof(IncrementalAlterConfigs), 0, 1, 1);
    public static readonly KafkaApi OffsetDelete = new(47, nameof(OffsetDelete), 0, 0, Never);
    public static readonly KafkaApi DescribeCluster = new(60, nameof(DescribeCluster), 0, 1, 0);
    public static readonly KafkaApi DescribeProducers = new(61, nameof(DescribeProducers), 0, 0, 0);
    public static readonly KafkaApi DescribeTransactions = new(65, nameof(DescribeTransactions), 0, 0, 0);
    public static readonly KafkaApi ListTransactions = new(66, nameof(ListTransactions), 0, 1, 0);
    public static readonly KafkaApi ConsumerGroupHeartbeat = new(68, nameof(ConsumerGroupHeartbeat), 0, 1, 0);
    public static readonly KafkaApi ConsumerGroupDescribe = new(69, nameof(ConsumerGroupDescribe), 0, 1, 0);

    /// <summary>Whether a version is served.</summary>
    public bool Has(short version) => version >= Oldest && version <= Newest;

    /// <summary>Whether a version has compact lengths and tagged fields. One that is not served has none.</summary>
    public bool IsFlexible(short version) => Has(version) && version >= FlexibleFrom;
}
