using Chorus.Common.Backup;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Recovery;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Log;
using Chorus.Tests.Recovery;
using Chorus.Tests.Snapshots;
using Chorus.Tests.Transfer;

namespace Chorus.Tests.Backup;

public sealed class SnapshotDownloadTests
{
    [Theory]
    [InlineData(7)]
    [InlineData(12)]
    public void A_source_that_dies_in_the_middle_is_replaced_by_one_with_another_snapshot(ulong index)
    {
        var pair = new TransferPair();
        using TestSource mortal = Source(pair, "a", 9, pieces: 6);
        using TestSource heir = Source(pair, "b", index, pieces: 1);
        var clock = new ManualClock();
        using var context = new ZmqContext();
        using var stop = new CancellationTokenSource();
        using var pump = new Pump(context, new InsteadOfWaiting(Serve), stop.Token);
        using var download = new SnapshotDownload(
            pair, clock, new MemoryStorage(), LogTestOptions.Cluster, new LogIndex(5));

        Assert.Equal(new LogIndex(index), download.Run(pump, ["a:1", "b:1"])?.Index);
        Assert.InRange(mortal.Server.SentBytesTotal, 1, 5 << 20);
        Assert.StartsWith("a:1", Assert.Single(download.Refusals), StringComparison.Ordinal);

        void Serve()
        {
            mortal.Server.DoWork();
            pair.Kill("a:1");
            heir.Server.DoWork();
            clock.MonotonicMicros += 100_000;
            if (clock.MonotonicMicros > 1_000_000_000)
                stop.Cancel();
        }
    }

    private static TestSource Source(TransferPair pair, string id, ulong index, int pieces)
    {
        var source = new TestSource(pair.Listen($"{id}:1"), id);
        source.Append(20);
        SnapshotHeader header = SnapshotWork.Header(index) with { ClusterId = LogTestOptions.Cluster };
        using SnapshotWriter writer = SnapshotWriter.Begin(source.Storage, header);
        for (int i = 0; i < pieces; i++)
            writer.Add(SnapshotSection.State, new byte[1 << 20]);
        source.Source.Snapshots!.Show(writer.Finish(digest: 1));
        return source;
    }

    // The pump reads its clock before each wait: the sources work then, and no time is left to wait.
    private sealed class InsteadOfWaiting(Action work) : IClock
    {
        public long UnixMicros => 0;

        public long MonotonicMicros
        {
            get
            {
                work();
                return long.MaxValue;
            }
        }
    }
}
