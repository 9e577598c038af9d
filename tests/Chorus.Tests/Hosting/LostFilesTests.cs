using System.Buffers;
using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Log;

namespace Chorus.Tests.Hosting;

/// <summary>A running replica does not rely on files that are gone, nor on a snapshot that lacks data.</summary>
public sealed class LostFilesTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_replica_whose_segment_is_removed_stops_and_names_it()
    {
        using var replica = new RunningReplica("a", _folder.Path);
        await SetAsync(replica, 1);
        string segment = Assert.Single(Directory.GetFiles(_folder.Path, "segment-*.log"));
        File.Delete(segment);
        LogCorruptionException error = Assert.IsType<LogCorruptionException>(replica.AwaitEnd());
        Assert.StartsWith($"{segment} was removed", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_leader_whose_directory_is_removed_stops_and_names_the_replacement()
    {
        string data = Path.Combine(_folder.Path, "a");
        using var replica = new RunningReplica("a", data);
        await SetAsync(replica, 1);
        Directory.Move(data, data + ".gone");
        LogCorruptionException error = Assert.IsType<LogCorruptionException>(replica.AwaitEnd());
        Assert.Contains("members replace", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void An_emptied_founder_listens_until_its_old_followers_have_campaigned()
    {
        var options = new ReplicaHostOptions { Id = "a", DataDirectory = _folder.Path };
        Assert.Equal(1_000_000, ClusterDiscovery.QuietMicros(options));
        Assert.InRange(
            ClusterDiscovery.QuietMicros(options with { Raft = new() { ElectionTimeoutTicks = 150 } }),
            3_250_000, 4_000_000);
    }

    [Fact]
    public void An_emptied_founder_on_a_network_listens_for_two_round_trips_of_two_seconds_and_a_reconnect()
    {
        var options = new ReplicaHostOptions
        {
            Id = "a",
            DataDirectory = _folder.Path,
            PeerEndpoint = new HostEndpoint("0.0.0.0", 12000),
            AdvertisedHost = "a.example",
        };
        Assert.InRange(ClusterDiscovery.QuietMicros(options), 4_500_000, 5_000_000);
        Assert.Equal(0, ClusterDiscovery.QuietMicros(options with { QuietTime = TimeSpan.Zero }));
    }

    [Fact]
    public async Task A_replica_whose_snapshot_is_removed_takes_another()
    {
        using var replica = new RunningReplica("a", _folder.Path, snapshots: new() { EveryBytes = 100_000 });
        await SetAsync(replica, 110_000);
        File.Delete(await SnapshotAsync());
        await SnapshotAsync();
        await SetAsync(replica, 1);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_snapshot_that_does_not_hold_the_state_gets_no_name(bool claimsRightDigest)
    {
        using var replica = new RunningReplica(
            "a", _folder.Path, snapshots: new() { EveryBytes = 100_000 }, make: () => new Forgetful(claimsRightDigest));
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [$"{replica.Client}"], Timeout = Waiting.Patience });
        // The node may stop before its response has left.
        _ = Task.Run(async () => await new KvClient(client).SetAsync("k"u8.ToArray(), new byte[110_000]));
        LogCorruptionException error = Assert.IsType<LogCorruptionException>(await Task.Run(replica.AwaitEnd));
        Assert.Contains("The snapshot was discarded", error.Message, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(_folder.Path, "snapshot-*"));
    }

    private static async Task SetAsync(RunningReplica replica, int bytes)
    {
        await using var client = new ChorusClient(new ChorusClientOptions { Servers = [$"{replica.Client}"] });
        long start = Stopwatch.GetTimestamp();
        while ((await new KvClient(client).SetAsync("k"u8.ToArray(), new byte[bytes])).Code != Code.Ok)
            Assert.True(Stopwatch.GetElapsedTime(start).TotalSeconds < 60, "no write within a minute");
    }

    private async Task<string> SnapshotAsync()
    {
        string[] Files() => Directory.GetFiles(_folder.Path, "snapshot-*");
        Assert.True(await Task.Run(() => SpinWait.SpinUntil(() => Files().Length > 0, 60_000)), "no snapshot");
        return Files()[0];
    }

    // Its snapshots are those of an empty store.
    private sealed class Forgetful(bool claimsRightDigest) : IStateMachine
    {
        private readonly KvStateMachine _store = new();

        public ulong Digest => _store.Digest;

        public bool IsDigest(ulong digest) => true;

        public Code Validate(ReadOnlySpan<byte> command, out string message) => _store.Validate(command, out message);

        public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response) =>
            _store.Apply(index, timeMicros, command, response);

        public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message) =>
            _store.Query(query, response, out message);

        public IStateSnapshot BeginSnapshot() => new Empty(claimsRightDigest ? Digest : 0);
    }

    private sealed class Empty(ulong claimed) : IStateSnapshot
    {
        public ulong Digest => claimed;

        public bool IsLost => false;

        public ulong? AddToDigest(ulong digest, ReadOnlySpan<byte> piece) =>
            claimed == 0 ? null : PieceDigest.Add(digest, piece);

        public bool TryWrite(IBufferWriter<byte> piece, int bytesMax) => false;

        public void Dispose()
        {
        }
    }
}
