using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

public sealed class MessageWriteTests : IDisposable
{
    private const int Partitions = 100;

    private readonly MessageWorld _world = new(1);

    public MessageWriteTests() =>
        _world.Do(new TopicStep { Kind = Kind.Create, Topic = "t", Settings = new() { Partitions = Partitions } });

    private MessageDisk Disk => _world[_world.Cluster.Leader];

    public void Dispose() => _world.Dispose();

    [Fact]
    public void One_partition_is_written_soon()
    {
        _world.Do(MessageWorld.Publish("t", 1));
        _world.Cluster.Run(100);

        Assert.Equal(1, Disk.Writes);
    }

    [Fact]
    public void Files_reach_the_disk_without_a_snapshot_or_a_sync()
    {
        for (int i = 0; i < 400; i++)
            _world.Do(MessageWorld.Publish("t", 1_000));
        _world.Cluster.Run(100);

        Assert.InRange(Disk.DirtyBytes.Values.Sum(), 0, 256 << 10);
        Assert.Equal(0, Disk.Syncs);
    }

    [Fact]
    public void Many_partitions_are_written_within_a_second_and_each_file_once()
    {
        for (uint i = 0; i < 2 * Partitions; i++)
            _world.Cluster.Leader.Send(MessageWorld.Write(MessageWorld.Publish("t", 1, i % Partitions)));
        _world.Cluster.Run(200);
        Assert.Equal(0, Disk.Writes);

        _world.Cluster.Run(800);

        Assert.Equal(Partitions, Disk.Writes);
        long storedBytes = (long)MessageWorld.SummaryOf(_world.Cluster.Leader).Bytes;
        Assert.Equal(storedBytes, Disk.Files.Sum(name => Disk.Read(name).Length));
    }
}
