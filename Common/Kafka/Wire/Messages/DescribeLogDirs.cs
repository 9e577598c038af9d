namespace Chorus.Kafka.Wire;

/// <summary>Asks for the sizes of partitions on a broker. Null stands for all topics.</summary>
internal sealed record DescribeLogDirsRequest(DescribeLogDirsRequest.Selection[]? Topics)
{
    public static DescribeLogDirsRequest Read(KafkaReader reader, short version) => new(
        reader.NullableStructs(() => new Selection(Topic: reader.String(), Partitions: reader.Array(reader.Int32))));

    internal sealed record Selection(string Topic, int[] Partitions);
}

internal sealed record DescribeLogDirsResponse(KafkaError ErrorCode, DescribeLogDirsResponse.Result[] Results)
    : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version)
    {
        writer.Throttle();
        if (version >= 3)
            writer.Error(ErrorCode);
        writer.Structs(Results, result => result.Write(writer, version));
    }

    /// <summary>One directory. A size of its volume is -1 if it is unknown.</summary>
    internal sealed record Result(
        KafkaError ErrorCode, string LogDir, Topic[] Topics, long TotalBytes = -1, long UsableBytes = -1)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.Error(ErrorCode).String(LogDir).Structs(Topics, topic => writer
                .String(topic.Name)
                .Structs(topic.Partitions, partition => writer
                    .Int32(partition.PartitionIndex)
                    .Int64(partition.PartitionSize)
                    .Int64(partition.OffsetLag)
                    .Boolean(partition.IsFutureKey)));
            if (version >= 4)
                writer.Int64(TotalBytes).Int64(UsableBytes);
        }
    }

    internal sealed record Topic(string Name, Partition[] Partitions);

    internal sealed record Partition(
        int PartitionIndex, long PartitionSize, long OffsetLag = 0, bool IsFutureKey = false);
}
