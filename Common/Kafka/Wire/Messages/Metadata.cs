namespace Chorus.Kafka.Wire;

/// <summary>Asks for the brokers, and for the partitions of topics.</summary>
internal sealed record MetadataRequest(
    MetadataRequest.Topic[]? Topics, bool AllowAutoTopicCreation, bool IncludeClusterAuthorizedOperations,
    bool IncludeTopicAuthorizedOperations)
{
    /// <summary>Whether it asks for all topics: by null, or in version 0 by an empty list.</summary>
    public bool IsForAllTopics { get; private init; }

    public static MetadataRequest Read(KafkaReader reader, short version)
    {
        Topic[]? topics = reader.NullableStructs(() => new Topic(
            TopicId: version >= 10 ? reader.Uuid() : Guid.Empty,
            Name: reader.NullableString()));
        return new(
            Topics: topics,
            AllowAutoTopicCreation: version < 4 || reader.Boolean(),
            IncludeClusterAuthorizedOperations: version is >= 8 and <= 10 && reader.Boolean(),
            IncludeTopicAuthorizedOperations: version >= 8 && reader.Boolean())
        {
            IsForAllTopics = topics is null || (version == 0 && topics.Length == 0),
        };
    }

    /// <summary>The name counts only if the id is empty.</summary>
    internal sealed record Topic(Guid TopicId, string? Name);
}

internal sealed record MetadataResponse(
    MetadataResponse.Broker[] Brokers, string? ClusterId, int ControllerId, MetadataResponse.Topic[] Topics,
    AclOperations ClusterAuthorizedOperations) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        if (version >= 3)
            writer.Throttle();
        writer.Structs(Brokers, broker => broker.Write(writer, version));
        if (version >= 2)
            writer.String(ClusterId);
        if (version >= 1)
            writer.Int32(ControllerId);
        writer.Structs(Topics, topic => topic.Write(writer, version));
        if (version is >= 8 and <= 10)
            writer.Int32((int)ClusterAuthorizedOperations);
    }

    internal sealed record Broker(int NodeId, string Host, int Port, string? Rack = null)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.Int32(NodeId).String(Host).Int32(Port);
            if (version >= 1)
                writer.String(Rack);
        }
    }

    internal sealed record Topic(
        KafkaError ErrorCode, string? Name, Guid TopicId, Partition[] Partitions,
        AclOperations TopicAuthorizedOperations = AclOperations.NotAsked, bool IsInternal = false)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.Error(ErrorCode).String(version >= 12 ? Name : Name ?? "");
            if (version >= 10)
                writer.Uuid(TopicId);
            if (version >= 1)
                writer.Boolean(IsInternal);
            writer.Structs(Partitions, partition => partition.Write(writer, version));
            if (version >= 8)
                writer.Int32((int)TopicAuthorizedOperations);
        }
    }

    internal sealed record Partition(
        KafkaError ErrorCode, int PartitionIndex, int LeaderId, int LeaderEpoch, int[] ReplicaNodes, int[] IsrNodes,
        int[] OfflineReplicas)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.Error(ErrorCode).Int32(PartitionIndex).Int32(LeaderId);
            if (version >= 7)
                writer.Int32(LeaderEpoch);
            writer.Array(ReplicaNodes, id => writer.Int32(id)).Array(IsrNodes, id => writer.Int32(id));
            if (version >= 5)
                writer.Array(OfflineReplicas, id => writer.Int32(id));
        }
    }
}
