using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Topics;

/// <summary>Copies of many message files, across a round trip of 40 simulated milliseconds.</summary>
public sealed class ReadAheadTests
{
    private const int RoundTripMs = 42;

    private readonly StreamWorld _world = new();
    private readonly MemoryStorage _copy = new();
    private readonly DelayedNetwork.Client _link;

    public ReadAheadTests() => _link = new DelayedNetwork.Client(_world.Network);

    [Theory]
    [InlineData(256u, 1, 100, 14)]
    [InlineData(1u, 90, 300_000, 6)]
    public void A_download_shares_its_round_trips_within_a_bounded_window(
        uint partitions, int batches, int bytes, int roundTripsMax)
    {
        Fill(partitions, batches, bytes);
        _world.Ticked = () =>
            Assert.InRange(_link.WaitingBytes, 0, ExtentFetch.AheadBytesMax + TopicLimits.PieceBytesMax);

        Download("replica");

        Assert.InRange(_world.MonotonicMicros / 1_000, 0, roundTripsMax * RoundTripMs);
        Assert.InRange(_link.ReceivedBytes, 0, 1.05 * _world.State.Extents.Sum(extent => extent.Bytes));
    }

    [Fact]
    public void A_download_continues_at_another_source_when_the_first_dies()
    {
        Fill(16, 1, 100);
        _world.Listen("other");
        _world.Ticked = () =>
        {
            if (_link.ReceivedBytes > 0)
                _world.Kill("replica");
        };

        Download("replica", "other");
    }

    [Fact]
    public void An_unexpected_request_does_not_time_out_behind_those_that_were_sent_ahead()
    {
        Fill(16, 1, 100_000);
        _world.Network.BytesPerSecond = 100_000;
        using var writer = new ExtentWriter(_copy);
        writer.Write(_world.State.Extents.ElementAt(4).Key, 0, "damaged"u8);

        Download("replica");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_new_Logger_shares_its_round_trips_among_trimmed_partitions(bool sourceStreams)
    {
        _world.Streams = sourceStreams;
        foreach (Partition partition in Fill(256, 1, 100).Partitions)
        {
            _world.Trim(partition, 1);
            _world.Publish(partition);
        }
        _world.DeleteTrimmedFiles();
        _world.Run(10);
        StreamWorld.Logger logger = _world.Start("a", "replica");

        long tookMs = _world.RunUntil(() => logger.Worker.Mirror.CaughtUpAtMicros is not null && logger.HasAll());

        Assert.InRange(tookMs, 0, 35 * RoundTripMs);
        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void A_Logger_shares_the_round_trips_of_its_repairs()
    {
        Topic topic = Fill(128, 1, 100);
        StreamWorld.Logger logger = _world.Start("a", "replica");
        _world.RunUntil(logger.HasAll);
        Array.ForEach(logger.Disk.Files, logger.Disk.Delete);
        Array.ForEach(topic.Partitions, partition => logger.Archive.NoteDamaged(logger.Find(partition)!.Tail!));

        Assert.InRange(_world.RunUntil(() => logger.Archive.Damaged.Count == 0), 0, 14 * RoundTripMs);

        _world.AssertSameFiles(logger.Disk);
    }

    [Fact]
    public void A_Logger_shares_the_round_trips_of_the_files_of_a_gap()
    {
        Partition partition = _world.Create("events", bytes: 8_000).Partitions[0];
        StreamWorld.Logger other = _world.Start("other", "replica");
        StreamWorld.Logger logger = _world.Start("a");
        _world.Publish(partition, count: 100, bytes: 2_000);
        _world.RunUntil(other.HasAll);
        Assert.InRange(other.Find(partition)!.Extents.Count, 90, 100);
        _world.Trim(partition, 99);
        _world.DeleteTrimmedFiles();
        logger.Near = ["replica"];
        _world.RunUntil(() => logger.HasAll() && logger.Worker.Mirror.LostTotal > 0);
        _world.Run(1_500);

        logger.Others = ["other"];
        _world.RunUntil(() => logger.Find(partition)!.First == 0);
        long tookMs = _world.RunUntil(() => logger.Find(partition)!.Bytes == other.Find(partition)!.Bytes);

        Assert.InRange(tookMs, 0, 14 * RoundTripMs);
    }

    private Topic Fill(uint partitions, int batches, int bytes)
    {
        Topic topic = _world.Create("events", partitions);
        foreach (Partition partition in topic.Partitions)
            _world.Publish(partition, batches, bytes);
        return topic;
    }

    private void Download(params string[] sources)
    {
        var fetch = new ExtentFetch(new TopicTransferClient(_link, Guid.Empty, _world));
        using var writer = new ExtentWriter(_copy);
        ExtentPrefix[] extents = [.. _world.State.Extents.Select(extent => ExtentPrefix.Of(extent.Describe()))];
        foreach ((int number, ExtentPrefix extent) in extents.Index())
        {
            string[] order = [.. sources.OrderBy(source => source != fetch.LastSource)];
            var copy = new ExtentCopy(writer, extent, order);
            IEnumerable<WantedFile> expected =
                extents.Skip(number).Select(one => WantedFile.RestOf(one, _copy) with { Source = order[0] });
            fetch.Begin(copy, copy.Verify, expected, done: _ => { });
            _world.RunUntil(() =>
            {
                fetch.Work();
                return !fetch.IsActive;
            });
            Assert.True(copy.IsWhole);
        }
        _world.AssertSameFiles(_copy);
    }
}
