using Chorus.Common.Client;
using Chorus.Tests.Fixtures;

namespace Chorus.SystemTest;

/// <summary>
/// Replicas leave large batches in the segments of their logs. Every message must survive cuts, damage, kills and
/// snapshots, and reach each kind of copy.
/// </summary>
/// <remarks>
/// The producers of .NET and Kafka publish large batches between small ones, also compressed and in transactions.
/// Linked segments and their lists are damaged and lost, a follower installs a snapshot, and a member is replaced.
/// Each replica must serve every message by itself, as must a cluster that is made from a backup, a Logger, a
/// bucket or a replica's directory. With unshare, the folder of the topics also moves to another file system, and
/// two topics fill a disk. That disk must still take keys, and a deleted topic must give back its space.
/// </remarks>
internal sealed class LargeBatchScenario(
    Run run, Programs programs, Cluster cluster, KeyValueStore store, MixedStreams streams)
{
    private readonly Random _random = run.RandomFor("faults");

    public static async Task PlayAsync(Run run, Programs programs, Cluster cluster)
    {
        if (!OperatingSystem.IsLinux())
        {
            run.Say("skipped: only on Linux do batches stay in the log");
            return;
        }
        // On a tight disk, a replica writes every batch twice.
        if (cluster.Nodes[0].HasSmallDisk)
            await LinkedSpace.SetFreeSpaceAsync(programs, cluster.Nodes[0], bytes: 4L << 30);
        await cluster.StartAsync();
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        using var streams = new MixedStreams(run, cluster, store);
        await new LargeBatchScenario(run, programs, cluster, store, streams).PlayAsync();
    }

    private async Task PlayAsync()
    {
        await streams.CreateAsync();
        (string Name, Func<Task> Play)[] steps =
        [
            ("publish in every way", PublishUntilLinkedAsync),
            .. new LinkFaults(run, programs, cluster, streams).All,
            ("move the folder topics to another file system", MoveFolderAsync),
            ("replace that member", ReplaceAsync),
            ("kill all replicas under load", KillAllAsync),
            ("a follower with links installs a snapshot", InstallSnapshotAsync),
            ("read through Kafka", () => Task.Run(streams.VerifyByKafka)),
            ("restore each kind of copy", RestoreCopiesAsync),
            ("fill the disk with two topics, and delete one", ReclaimAsync),
        ];
        foreach ((string name, Func<Task> play) in steps)
        {
            run.Say(name);
            await play();
            await cluster.HealthyAsync();
        }
        await cluster.EqualAsync();
        await run.AllAsync(cluster.Nodes.Select(node => node.Server.StopAsync()));
        await programs.RunAsync("Logger", ["verify", .. cluster.Nodes.Select(node => node.Data)]);
    }

    // One round may not be enough, because a replica whose log stalls writes its batches twice.
    private Task PublishUntilLinkedAsync() => run.UntilClearAsync("all streams have batches in all logs", async () =>
    {
        await streams.PublishAsync();
        IEnumerable<string> lacking =
            from node in cluster.Nodes
            from stream in streams.All
            where LinkedBatch.At(node, stream) is []
            select $"{node.Name} lists no place of {stream.Topic}";
        return lacking.FirstOrDefault();
    });

    // The old links become copies, and new ones cannot be made.
    private async Task MoveFolderAsync()
    {
        if (!cluster.Nodes[0].HasSmallDisk)
        {
            run.Say("  skipped: this user may not mount a small file system");
            return;
        }
        Node node = cluster.Nodes[1];
        string elsewhere = Path.Combine(cluster.Nodes[0].Disk, "moved");
        await node.Server.StopAsync();
        await programs.ToolAsync("mv", LinkedBatch.FolderOf(node), elsewhere);
        Directory.CreateSymbolicLink(LinkedBatch.FolderOf(node), elsewhere);
        node.Start();
        await cluster.HealthyAsync();

        var later = new NumberedStream(run, store, "later");
        await later.CreateAsync();
        await run.AllAsync(later.PublishAsync(8), streams.PublishAsync());
        long bytes = (await store.Topic(later.Topic).DescribeAsync())!.Partitions[0].Bytes;
        await run.UntilAsync($"{node.Name} has written the new batches to their file", () =>
            TableFiles.In(node.Data, $"{later.Id:x16}").Sum(file => new FileInfo(file).Length) >= bytes);
        Run.Expect(LinkedBatch.At(node, later) is [], $"{node.Name} lists places in a segment that it cannot link");
        await run.AllAsync(later.VerifyAsync(cluster, node), streams.VerifyAsync(cluster, node));
        await programs.RepeatAsync("Logger", "verify", node.Data);
        await store.Topic(later.Topic).DeleteAsync();
    }

    private async Task ReplaceAsync()
    {
        Node node = cluster.Nodes[1];
        string? elsewhere = new DirectoryInfo(LinkedBatch.FolderOf(node)).LinkTarget;
        await cluster.ReplaceAsync(node);
        if (elsewhere is not null)
            Directory.Delete(elsewhere, recursive: true);
        await cluster.HealthyAsync();
        await PublishUntilLinkedAsync();
        await streams.VerifyAsync(cluster, node);
    }

    private async Task KillAllAsync()
    {
        await using (var callers = new Callers(run))
        {
            callers.Repeat("the producer", pauseMs: 20, () => streams.Plain.PublishAsync());
            await run.PauseAsync(_random.Next(500, 1500));
            await Task.WhenAll(cluster.Nodes.Select(node => node.Server.KillAsync()));
            foreach (Node node in cluster.Nodes)
                node.Start();
        }
        await cluster.HealthyAsync();
        await streams.VerifyAsync(cluster);
    }

    private async Task InstallSnapshotAsync()
    {
        Node node = await cluster.FollowerAsync(_random);
        await node.Server.KillAsync();
        LinkedBatch[] before = LinkedBatch.At(node);
        await streams.PublishAsync();
        await CutLogsAsync([.. cluster.Nodes.Where(other => other != node)]);
        node.Start();
        await cluster.HealthyAsync();
        Run.Expect(
            node.Server.Output.Contains("before it installs the snapshot"),
            $"{node.Name} has fetched no messages for a snapshot:\n{node.Server.Tail()}", Run.Failed);
        Run.Expect(LinkedBatch.At(node).Intersect(before).Any(), $"{node.Name} has kept none of its places");
        await streams.PublishAsync();
        await streams.VerifyAsync(cluster);
    }

    // Writes a key until the logs have lost all that they have now. Messages would make every later read longer.
    private async Task CutLogsAsync(Node[] nodes)
    {
        string[] segments = [.. nodes.SelectMany(node => Directory.GetFiles(node.Data, "segment-*.log"))];
        byte[] value = new byte[500_000];
        await run.UntilAsync("the logs are cut", async () =>
        {
            for (int i = 0; i < 8; i++)
                await store.SetAsync("ballast", value, null, run.Stop);
            return !segments.Any(File.Exists);
        });
    }

    private async Task RestoreCopiesAsync()
    {
        foreach ((string name, string value) in SeaweedServer.Variables)
            Environment.SetEnvironmentVariable(name, value);
        using var server = new MemoryS3(run, programs.NewAddress());
        server.Start();
        string[] bucket = ["s3://live", "-bucket-endpoint", server.Endpoint];
        string logger = Path.Combine(run.Folder, "logger");
        string backup = Path.Combine(run.Folder, "backup");
        string copy = Path.Combine(run.Folder, "copy");
        // The second run of the backup continues the files of the first.
        await cluster.ClientAsync("backup", "-out", backup);
        await RecordAsync(logger, bucket);
        await cluster.ClientAsync("backup", "-out", backup);

        Node stopped = cluster.Nodes[2];
        await cluster.HealthyAsync();
        await stopped.Server.StopAsync();
        Run.Expect(LinkedBatch.At(stopped) is not [], $"{stopped.Name} has no places left", Run.Failed);
        await programs.ToolAsync("cp", "-R", stopped.Data, copy);

        using var drill = new Cluster(run, programs, "drill", "Kvstore", replicas: 1);
        await DrillAsync(drill, ["restore"], [backup]);
        await DrillAsync(drill, ["restore"], [Path.Combine(logger, "log")]);
        await DrillAsync(drill, ["restore"], bucket);
        await DrillAsync(drill, ["force-recovery", "-i-accept-data-loss"], [stopped.Data]);
        await DrillAsync(drill, ["force-recovery", "-i-accept-data-loss"], [copy]);

        run.Say("  the replica goes on from the copy, whose segments are not linked to its log");
        await stopped.WipeAsync();
        Directory.Move(copy, stopped.Data);
        stopped.Start();
        await cluster.HealthyAsync();
        await streams.PublishAsync();
        await streams.VerifyAsync(cluster, stopped);
        await programs.RepeatAsync("Logger", "verify", stopped.Data);
        Run.Expect(!stopped.Server.Output.Contains(LinkFaults.DamageReport), "the copy needed a repair");
    }

    // The new cluster has one replica, so nothing can repair what the source lacks.
    private async Task DrillAsync(Cluster drill, string[] command, string[] source)
    {
        run.Say($"  {command[0]} {source[0]}");
        await programs.RunAsync("Logger", ["verify", .. source]);
        await programs.RunAsync("Client", [.. command, .. source, .. drill.Nodes[0].Identity]);
        await drill.StartAsync();
        await streams.VerifyAsync(drill);
        await drill.Nodes[0].WipeAsync();
    }

    // A Logger copies the old messages, follows some new ones, and leaves, so that no deletion waits for it.
    private async Task RecordAsync(string folder, string[] bucket)
    {
        var logger = new Server(run, programs, "logger", "Logger", Node.HeapBytes);
        logger.Start(
        [
            "-id", "log", "-logfolder", folder, "-join", cluster.Nodes[0].Join,
            "-raft", programs.NewAddress(), "-hrecov", programs.NewAddress(), "-feed", programs.NewAddress(),
            "-bucket", .. bucket, "-bucket-every", "200ms",
        ]);
        await BucketPrefix.UploadedAsync(run, programs, bucket, cluster, logger);
        await PublishUntilLinkedAsync();
        await BucketPrefix.UploadedAsync(run, programs, bucket, cluster, logger);
        await logger.StopAsync();
        await cluster.ClientAsync("members", "remove", "log", "-i-accept-data-loss");
    }

    private async Task ReclaimAsync()
    {
        foreach (NumberedStream stream in streams.All)
            await store.Topic(stream.Topic).DeleteAsync();
        await new LinkedSpace(run, programs, cluster, store).PlayAsync();
    }
}
