using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;

namespace Chorus.Tests.Topics;

/// <summary>What may happen to an archive while its fetches are under way, across a round trip of 40 ms.</summary>
public sealed class CopyQueueTests
{
    private readonly StreamWorld _world = new() { Streams = false };
    private readonly Partition _orders;
    private readonly Partition _readings;

    public CopyQueueTests()
    {
        // Three batches make an extent.
        _orders = _world.Create("orders", bytes: 16 * 400).Partitions[0];
        _readings = _world.Create("readings").Partitions[0];
    }

    [Fact]
    public void A_partition_that_waits_for_a_dead_Logger_delays_no_other()
    {
        _world.Publish(_orders, 6);
        _world.Trim(_orders, 3);
        _world.DeleteTrimmedFiles();
        StreamWorld.Logger logger = _world.Start("a", "replica");
        logger.Others = ["dead"];

        for (int i = 0; i < 20; i++)
        {
            _world.Publish(_readings);
            Assert.InRange(_world.RunUntil(() => logger.Has(_readings)), 0, 600);
        }

        Assert.Equal(0ul, logger.Find(_orders)!.Next);
    }

    [Fact]
    public void A_file_that_cannot_be_written_delays_no_other_partition()
    {
        _world.Publish(_orders);
        _world.Publish(_readings);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        _world.RunUntil(() => logger.HasAll() && logger.Worker.DurableIndex == _world.Index);
        logger.Disk.Unwritable.Add(_orders.Extents[0].Key.FileName);

        _world.Publish(_orders);
        _world.Publish(_readings);

        _world.RunUntil(() => logger.Has(_readings) && logger.Worker.Trouble.Length > 0);
        Assert.False(logger.Has(_orders));
        logger.Disk.Unwritable.Clear();
        _world.RunUntil(() => logger.HasAll() && logger.Worker.Trouble.Length == 0);
    }

    [Fact]
    public void Trimmed_messages_are_flushed_and_reported_while_a_long_backlog_is_copied()
    {
        _world.Network.BytesPerSecond = 200_000;
        _world.Publish(_orders, 3);
        _world.Trim(_orders, 3);
        _world.Publish(_readings, 30, 100_000);
        StreamWorld.Logger logger = _world.Start("a", "replica");

        long tookMs = _world.RunUntil(() => logger.Worker.DurableIndex == _world.Index);

        Assert.InRange(tookMs, 0, 2_000);
        Assert.False(logger.Has(_readings));
    }

    [Fact]
    public void Attempts_that_failed_before_do_not_make_a_long_copy_count_as_caught_up()
    {
        _world.Network.BytesPerSecond = 200_000;
        _world.Publish(_readings, 100, 10_000);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        _world.RunUntil(() => logger.Requests.Any(request => request.Extents is not null));
        _world.Kill("replica");
        _world.Run(4_000);

        _world.Listen("replica");
        _world.RunUntil(() => logger.Requests.Any(request => request.Read is not null));
        long? caughtUpAtMicros = logger.Worker.Mirror.CaughtUpAtMicros;
        _world.Run(4_000);

        Assert.False(logger.Has(_readings));
        Assert.Equal(caughtUpAtMicros, logger.Worker.Mirror.CaughtUpAtMicros);
    }

    [Fact]
    public void An_archive_stays_current_during_a_long_copy()
    {
        _world.Network.BytesPerSecond = 2_000_000;
        _world.Publish(_readings, 300, 100_000);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        _world.Run(1_000);
        _world.Ticked = () => Assert.Equal(ArchiveState.Current, logger.Reads.Freshness().State);

        Assert.InRange(_world.RunUntil(logger.HasAll), 12_000, 20_000);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_file_does_not_come_back_if_its_topic_is_erased_while_it_is_fetched(bool isRepair)
    {
        _world.Network.RoundTripMicros = 1_000_000;
        _world.Publish(_orders, 2);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        if (isRepair)
        {
            _world.RunUntil(logger.HasAll);
            logger.Disk.Delete(_orders.Extents[0].Key.FileName);
            logger.Archive.NoteDamaged(logger.Find(_orders)!.Tail!);
            logger.Requests.Clear();
        }
        _world.RunUntil(() => logger.Requests.Any(request => request.Read is not null));

        logger.Archive.Erased.Add(_orders.Topic.Files);
        _world.Run(5_000);

        Assert.DoesNotContain(_orders.Extents[0].Key.FileName, logger.Disk.Files);
        Assert.Equal(0, logger.Archive.Bytes);
    }

    [Fact]
    public void A_stream_that_opens_during_a_fetch_takes_the_partition_over_after_it()
    {
        _world.Network.BytesPerSecond = 1_000_000;
        _world.Publish(_readings, 30, 100_000);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        _world.RunUntil(() => logger.Requests.Any(request => request.Read is not null));

        _world.Streams = true;
        _world.RunUntil(() => logger.HasAll() && logger.Worker.StreamSource is not null);
        _world.Run(1_000);

        Assert.InRange(logger.Stream.ReceivedBytes, 0, 50_000);
        _world.Publish(_readings);
        Assert.InRange(_world.RunUntil(logger.HasAll), 0, 30);
        _world.AssertSameFiles(logger.Disk);
    }
}
