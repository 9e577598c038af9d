using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Chorus.Raft;

namespace Chorus.Tests.Topics;

/// <summary>When a replica deletes a file that was trimmed at index 10.</summary>
public sealed class TrimmedFilesTests
{
    [Theory]
    [InlineData(0, 0, 5_000, false)]
    [InlineData(20, 10, 5_000, false)]
    [InlineData(20, 11, 5_000, true)]
    [InlineData(10, 0, 5_000, true)]
    [InlineData(0, 0, 4_100, true)]
    public void It_stays_until_the_logger_has_copied_it_or_room_gets_short(
        ulong recorded, ulong archivedUntil, long freeBytes, bool isDeleted)
    {
        var logger = new Member(new NodeId("log"), 7, MemberKind.Observer, "log:1", "");
        var reports = new ObserverReports();
        reports.Set(new(logger.Id, 7, new LogIndex(recorded), 0, 0) { ArchivedUntil = new LogIndex(archivedUntil) });
        var port = new TopicPort
        {
            Storage = new MemoryStorage(),
            Executor = new InlineDiskExecutor(),
            Fetch = null!,
            ReserveBytes = 1_000,
        };
        var files = new TrimmedFiles(port, () => new Configuration([logger]), reports);
        files.Add(new Extent(new ExtentKey(1, 0, 0)) { Bytes = 100 }, new LogIndex(10), untilMicros: 30);

        Assert.Null(files.TakeDeletable(new LogIndex(20), nowMicros: 29, freeBytes, isShortOfSpace: false));
        Assert.Equal(isDeleted, files.TakeDeletable(new LogIndex(20), 30, freeBytes, false) is not null);
    }

    [Theory]
    [InlineData("the gap is filled", true)]
    [InlineData("room is short", true)]
    [InlineData("the logger restarts", false)]
    [InlineData("nothing", false)]
    public void A_file_in_the_gap_of_a_logger_stays_and_keeps_no_later_one(string change, bool isDeleted)
    {
        var logger = new Member(new NodeId("log"), 7, MemberKind.Observer, "log:1", "");
        var reports = new ObserverReports();
        var report = new ObserverReport(logger.Id, 7, new LogIndex(20), 0, 0) { ArchivedUntil = new LogIndex(21) };
        reports.Set(report with { Gaps = [new(Files: 1, Partition: 0, First: 4, Until: 6)] });
        var port = new TopicPort { Storage = new MemoryStorage(), Executor = new InlineDiskExecutor(), Fetch = null! };
        var files = new TrimmedFiles(port, () => new Configuration([logger]), reports);
        for (ulong first = 0; first < 9; first += 3)
            files.Add(new Extent(new ExtentKey(1, 0, first)) { End = first + 3 }, new LogIndex(10), untilMicros: 0);
        ulong? Take(long micros, long freeBytes = 1L << 40) =>
            files.TakeDeletable(new LogIndex(20), micros, freeBytes, isShortOfSpace: false)?.First;
        Assert.Equal([0, 6, null], new[] { Take(0), Take(0), Take(0) });
        Assert.Equal(3ul, Assert.Single(files.Extents).Key.First);

        if (change == "the gap is filled")
            reports.Set(report);
        else if (change == "the logger restarts")
            reports.Set(report with { ArchivedUntil = new LogIndex(1) });

        Assert.Equal(isDeleted ? 3ul : null, Take(2_000_000, change == "room is short" ? 0 : 1L << 40));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Without_room_the_file_in_a_gap_goes_after_those_that_the_logger_has(bool isShortOfSpace)
    {
        TrimmedFiles files = FilesOfLoggerWithGap(new MemoryStorage(), new(Files: 1, Partition: 0, First: 0, Until: 3));
        for (ulong first = 0; first < 9; first += 3)
            files.Add(new Extent(new ExtentKey(1, 0, first)) { End = first + 3 }, new LogIndex(10), untilMicros: 0);
        ulong? Take() => files.TakeDeletable(new LogIndex(20), 0, freeBytes: 0, isShortOfSpace)?.First;

        Assert.Equal([3, 6, 0], new[] { Take(), Take(), Take() });
    }

    [Fact]
    public void The_last_file_of_a_deleted_topic_stays_after_a_restart_if_a_logger_lacks_its_end()
    {
        var state = new TopicState();
        Topic topic = state.Create("gone", null, 0);
        state.Delete(topic, new LogIndex(5));
        var storage = new MemoryStorage();
        storage.Replace(new ExtentKey(topic.Files, 0, 0).FileName, "tmp", new byte[100], true);
        TrimmedFiles files = FilesOfLoggerWithGap(storage, new(topic.Files, Partition: 0, First: 50, Until: 100));

        files.Recover(state, new LogIndex(10));

        Assert.Null(files.TakeDeletable(new LogIndex(20), 0, freeBytes: 1L << 40, isShortOfSpace: false));
        Assert.Equal(1, files.Count);
    }

    [Theory]
    [InlineData(0, 1L << 40, false, 64)]
    [InlineData(1 << 20, 1L << 40, false, 64 + 250)]
    [InlineData(256 << 10, 1L << 40, false, 20 + 62, 100)]
    [InlineData(0, 1L << 30, false, 1_000)]
    [InlineData(0, 1L << 40, true, 1_000)]
    public void Deletions_are_paced_but_keep_up_with_appends_and_hurry_when_room_is_short(
        int appendedBytesPerMs, long freeBytes, bool isShortOfSpace, int deletedInASecond, int roundMs = 1)
    {
        var port = new TopicPort { Storage = new MemoryStorage(), Executor = new InlineDiskExecutor(), Fetch = null! };
        var files = new TrimmedFiles(port, () => new Configuration([]), reports: null);
        var index = new LogIndex(10);
        for (ulong first = 0; first < 1_000; first++)
            files.Add(new Extent(new ExtentKey(1, 0, first)) { Bytes = 4 << 20 }, index, untilMicros: 0);

        int deleted = 0;
        for (long micros = 0; micros < 1_000_000; micros += roundMs * 1_000)
        {
            files.NoteAppend(appendedBytesPerMs * roundMs);
            while (files.Count > 0 && files.TakeDeletable(index, micros, freeBytes, isShortOfSpace) is not null)
                deleted++;
        }

        Assert.InRange(deleted, deletedInASecond, deletedInASecond + 2);
    }

    private static TrimmedFiles FilesOfLoggerWithGap(MemoryStorage storage, ReportedGap gap)
    {
        var logger = new Member(new NodeId("log"), 7, MemberKind.Observer, "log:1", "");
        var reports = new ObserverReports();
        reports.Set(new(logger.Id, 7, new LogIndex(20), 0, 0) { ArchivedUntil = new LogIndex(21), Gaps = [gap] });
        var port = new TopicPort { Storage = storage, Executor = new InlineDiskExecutor(), Fetch = null! };
        return new TrimmedFiles(port, () => new Configuration([logger]), reports);
    }
}
