namespace Chorus.Kafka.Wire;

/// <summary>Which servers of a Kafka cluster are meant.</summary>
internal enum EndpointType : sbyte
{
    Brokers = 1,
    Controllers = 2,
}

/// <summary>Asks for the cluster's id and its brokers.</summary>
internal sealed record DescribeClusterRequest(bool IncludeClusterAuthorizedOperations, EndpointType EndpointType)
{
    public static DescribeClusterRequest Read(KafkaReader reader, short version) => new(
        IncludeClusterAuthorizedOperations: reader.Boolean(),
        EndpointType: version >= 1 ? (EndpointType)reader.Int8() : EndpointType.Brokers);
}

internal sealed record DescribeClusterResponse(
    KafkaError ErrorCode, string? ErrorMessage, EndpointType EndpointType, string ClusterId, int ControllerId,
    DescribeClusterResponse.Broker[] Brokers, AclOperations ClusterAuthorizedOperations) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        writer.Throttle().Error(ErrorCode).String(ErrorMessage);
        if (version >= 1)
            writer.Int8((int)EndpointType);
        writer.String(ClusterId).Int32(ControllerId).Structs(Brokers, broker => writer
            .Int32(broker.BrokerId)
            .String(broker.Host)
            .Int32(broker.Port)
            .String(broker.Rack));
        writer.Int32((int)ClusterAuthorizedOperations);
    }

    internal sealed record Broker(int BrokerId, string Host, int Port, string? Rack = null);
}
