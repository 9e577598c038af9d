namespace Chorus.Kafka.Wire;

/// <summary>Asks for messages. Topics have names before version 13, and only ids from then on.</summary>
internal sealed record FetchRequest(
    int ReplicaId, int MaxWaitMs, int MinBytes, int MaxBytes, sbyte IsolationLevel, int SessionId, int SessionEpoch,
    FetchRequest.TopicData[] Topics, FetchRequest.ForgottenTopic[] ForgottenTopicsData, string RackId)
{
    public bool HasTopicIds { get; private init; }

    /// <summary>Whether the client retries after KAFKA_STORAGE_ERROR.</summary>
    public bool KnowsStorageError { get; private init; }

    /// <summary>Whether the client may be sent batches that are compressed with zstd.</summary>
    public bool KnowsZstd { get; private init; }

    public static FetchRequest Read(KafkaReader reader, short version) => new(
        ReplicaId: reader.Int32(),
        MaxWaitMs: reader.Int32(),
        MinBytes: reader.Int32(),
        MaxBytes: reader.Int32(),
        IsolationLevel: reader.Int8(),
        SessionId: version >= 7 ? reader.Int32() : 0,
        SessionEpoch: version >= 7 ? reader.Int32() : -1,
        Topics: reader.Structs(() => ReadTopic(reader, version)),
        ForgottenTopicsData: version >= 7 ? reader.Structs(() => ReadForgottenTopic(reader, version)) : [],
        RackId: version >= 11 ? reader.NullableString() ?? "" : "")
    {
        HasTopicIds = version >= 13,
        KnowsStorageError = version >= 6,
        KnowsZstd = version >= 10,
    };

    private static TopicData ReadTopic(KafkaReader reader, short version) => new(
        Topic: version <= 12 ? reader.String() : "",
        TopicId: version >= 13 ? reader.Uuid() : Guid.Empty,
        Partitions: reader.Structs(() => new PartitionData(
            Partition: reader.Int32(),
            CurrentLeaderEpoch: version >= 9 ? reader.Int32() : -1,
            FetchOffset: reader.Int64(),
            LastFetchedEpoch: version >= 12 ? reader.Int32() : -1,
            LogStartOffset: version >= 5 ? reader.Int64() : -1,
            PartitionMaxBytes: reader.Int32())));

    private static ForgottenTopic ReadForgottenTopic(KafkaReader reader, short version) => new(
        Topic: version <= 12 ? reader.String() : "",
        TopicId: version >= 13 ? reader.Uuid() : Guid.Empty,
        Partitions: reader.Array(reader.Int32));

    internal sealed record TopicData(string Topic, Guid TopicId, PartitionData[] Partitions);

    internal readonly record struct PartitionData(
        int Partition, int CurrentLeaderEpoch, long FetchOffset, int LastFetchedEpoch, long LogStartOffset,
        int PartitionMaxBytes);

    internal sealed record ForgottenTopic(string Topic, Guid TopicId, int[] Partitions);
}

/// <summary>
/// Writes the response to a Fetch piece by piece, so that each page of messages can be dropped before the next one is
/// read. The caller begins the response, and then for each topic begins it, writes its partitions and ends it.
/// </summary>
internal sealed class FetchResponseWriter(KafkaWriter writer, short version)
{
    // Every request must name all its partitions.
    private const int NoSession = 0;
    private const int NoPreferredReadReplica = -1;

    public void Begin(int topicCount)
    {
        writer.Throttle();
        if (version >= 7)
            writer.Error(KafkaError.None).Int32(NoSession);
        writer.Length(topicCount);
    }

    public void BeginTopic(string topic, Guid topicId, int partitionCount)
    {
        if (version >= 13)
            writer.Uuid(topicId);
        else
            writer.String(topic);
        writer.Length(partitionCount);
    }

    /// <summary>Writes a partition without messages.</summary>
    public void WritePartition(Partition partition) => WriteFields(partition).Length(0).Tags();

    /// <summary>Writes a partition with messages.</summary>
    /// <param name="partition">Its other fields.</param>
    /// <param name="expectedBytes">If it is about right, the records need not be moved afterwards.</param>
    /// <param name="writeRecords">Appends record batches to the buffer.</param>
    public void WritePartition(Partition partition, int expectedBytes, Action<PooledBuffer> writeRecords) =>
        WriteFields(partition).Bytes(expectedBytes, () => writeRecords(writer.Output)).Tags();

    public void EndTopic() => writer.Tags();

    private KafkaWriter WriteFields(Partition partition)
    {
        writer.Int32(partition.PartitionIndex).Error(partition.ErrorCode);
        writer.Int64(partition.HighWatermark).Int64(partition.LastStableOffset);
        if (version >= 5)
            writer.Int64(partition.LogStartOffset);
        // AbortedTransactions is empty.
        writer.Length(0);
        if (version >= 11)
            writer.Int32(NoPreferredReadReplica);
        return writer;
    }

    internal readonly record struct Partition(
        int PartitionIndex, KafkaError ErrorCode, long HighWatermark = -1, long LastStableOffset = -1,
        long LogStartOffset = -1);
}
