using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Examples.Orders;

namespace Chorus.SystemTest;

/// <summary>What goes wrong with the message files of replicas, and with their disks.</summary>
internal sealed class MessageFileFaults(Run run, Programs programs, Cluster cluster)
{
    private readonly Random _random = run.RandomFor("message files");

    public (string Name, Func<Task> Play)[] All =>
    [
        ("damage a message file", DamageAsync), ("lose a message file", LoseAsync),
        ("remove the last good copy", RemoveLastCopyAsync), ("fail a sync of messages", FailSyncAsync),
        ("flush many partitions slowly", FlushSlowlyAsync), ("fill the disk of messages", FillDiskAsync),
        ("let the log take the room for publishes", CrowdOutAsync), ("hang the message files", HangAsync),
    ];

    public static byte[] Read(string path)
    {
        using var file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        using var bytes = new MemoryStream();
        file.CopyTo(bytes);
        return bytes.ToArray();
    }

    public static void Change(string path, int position)
    {
        byte changed = (byte)(Read(path)[position] ^ 0x10);
        using var file = new FileStream(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        file.Position = position;
        file.WriteByte(changed);
    }

    // The node is down meanwhile, so that it has the messages in no cache. Reading them must repair the damage.
    private async Task DamageAsync()
    {
        Node node = cluster.Nodes[_random.Next(3)];
        (string name, byte[] whole) = await OldFileAsync();
        await node.Server.StopAsync();
        Change(PathOf(node, name), _random.Next(whole.Length));
        node.Start();
        await cluster.HealthyAsync();
        await using var there = new KeyValueStore(cluster.Options with { ReadFrom = node.Port });
        await Pipeline.ReadAsync(there, Shop.Orders);
        await RepairedAsync(node, name, whole);
    }

    // Nothing reads the file, so the running node must notice by itself.
    private async Task LoseAsync()
    {
        Node node = cluster.Nodes[_random.Next(3)];
        (string name, byte[] whole) = await OldFileAsync();
        if (_random.Next(2) == 0)
            File.Delete(PathOf(node, name));
        else
        {
            using var file = new FileStream(PathOf(node, name), FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            file.SetLength(_random.Next(whole.Length));
        }
        await RepairedAsync(node, name, whole);
    }

    private async Task RemoveLastCopyAsync()
    {
        (string name, byte[] whole) = await OldFileAsync();
        Node leaving = cluster.Nodes[_random.Next(3)];
        Node[] staying = [.. cluster.Nodes.Where(node => node != leaving)];
        foreach (Node node in staying)
            Change(PathOf(node, name), whole.Length / 2);
        await cluster.ClientAsync("members", "remove", leaving.Name);
        Run.Expect(
            staying.Any(node => Holds(node, name, whole)), $"{leaving.Name} was removed with the last copy of {name}");
        await leaving.WipeAsync();
        leaving.Start("-join", staying[0].Join);
        await run.AllAsync(cluster.Nodes.Select(node => RepairedAsync(node, name, whole)));
    }

    // As a thin volume reports that it is full. The system may have dropped the data, so the node must stop.
    private async Task FailSyncAsync()
    {
        Node node = await cluster.FollowerAsync(_random);
        node.Server.AllowExit();
        if (await InjectAsync(node, "error=ENOSPC:when=1") is null)
            return;
        await run.UntilAsync($"{node.Name} stops at the failed sync", async () =>
        {
            await WriteBallastAsync();
            return !node.Server.IsRunning;
        });
        Run.Expect(node.Server.Output.Contains("Make room on the disk"), $"it names no cure:\n{node.Server.Tail()}");
        node.Start();
    }

    // A flush of all these files takes longer than a client waits.
    private async Task FlushSlowlyAsync()
    {
        Node leader = await cluster.LeaderAsync();
        await cluster.ClientAsync("topic", "create", "wide", "-partitions", "256");
        await using var store = new KeyValueStore(cluster.Options);
        await Task.WhenAll(Enumerable.Range(0, 256).Select(
            partition => store.Topic("wide").PublishAsync("m", new() { Partition = partition }, run.Stop)));
        Process? tracer = await InjectAsync(leader, "delay_exit=40000");
        for (int i = 0; i < 100 && tracer is not null; i++)
        {
            await store.Topic("wide").PublishAsync(new byte[200_000], new() { Partition = 0 }, run.Stop);
            await store.SetAsync("beside the flush", i, null, run.Stop);
        }
        tracer?.Kill();
        await cluster.ClientAsync("topic", "delete", "wide");
    }

    // The leader's log works, so only the watch of its other files can make it leave.
    private async Task HangAsync()
    {
        Node leader = await cluster.LeaderAsync();
        if (await InjectAsync(leader, "delay_enter=600000000", calls: "pwrite64,pwritev") is not { } tracer)
            return;
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        await store.Topic("hung").PublishAsync("before", null, run.Stop);
        await run.UntilAsync($"{leader.Name} names the file that hangs, and hands over", async () =>
            await cluster.StatusAsync(leader) is { DiskHangs: true, Role: "follower" } status
            && status.HungFile.StartsWith(PathOf(leader, ""), StringComparison.Ordinal));
        await store.Topic("hung").PublishAsync("after", null, run.Stop);
        tracer.Kill();
        await run.UntilAsync(
            $"the disk of {leader.Name} responds again",
            async () => await cluster.StatusAsync(leader) is { DiskHangs: false });
    }

    // A new topic needs new files, which the full disk refuses until there is room again.
    private async Task FillDiskAsync()
    {
        if (NodeWithSmallDisk() is not { } node)
            return;
        await cluster.ClientAsync("transfer-leader", cluster.Nodes[1].Name);
        string filler = Path.Combine(node.Disk, "filler"), topic = $"full{_random.Next()}";
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        int before = node.Server.Output.Length;
        await run.UntilAsync($"{node.Name} has no room for messages", async () =>
        {
            Faults.Fill(filler, new byte[1 << 20]);
            await store.Topic(topic).PublishAsync(new byte[20_000], null, run.Stop);
            return node.Server.Output[before..].Contains("cannot write messages");
        });
        File.Delete(filler);
        string name = $"{(await store.Topic(topic).DescribeAsync())!.Id:x16}-00-{0:x16}.messages";
        await run.UntilAsync("the leader has written the file", () => File.Exists(PathOf(cluster.Nodes[1], name)));
        await RepairedAsync(node, name, Read(PathOf(cluster.Nodes[1], name)));
    }

    // The leader has less than its reserve free, and only a cut of its own old log brings that back.
    private async Task CrowdOutAsync()
    {
        if (NodeWithSmallDisk() is not { } node)
            return;
        await node.Server.StopAsync();
        node.StartKeepingLog();
        await cluster.HealthyAsync();
        await cluster.ClientAsync("transfer-leader", node.Name);
        while (new DirectoryInfo(node.Data).GetFiles("segment-*.log").Sum(segment => segment.Length) < 150 << 20)
            await WriteBallastAsync();
        string filler = Path.Combine(node.Disk, "filler");
        await using (FileStream file = File.Create(filler))
        {
            // Measured once, or a slow filler would also take the room that the node makes meanwhile.
            for (long left = new DriveInfo(node.Disk).TotalFreeSpace - (220 << 20); left > 0; left -= 4 << 20)
                await file.WriteAsync(new byte[4 << 20]);
        }
        await run.UntilAsync($"{node.Name} has cut its log", () => new DriveInfo(node.Disk).TotalFreeSpace > 256 << 20);
        await cluster.ClientAsync("publish", "crowded", "taken");
        File.Delete(filler);
        await node.Server.StopAsync();
        node.Start();
    }

    private Node? NodeWithSmallDisk()
    {
        if (cluster.Nodes[0].HasSmallDisk)
            return cluster.Nodes[0];
        run.Say("  skipped: this user may not mount a small file system");
        return null;
    }

    // Changes system calls of the thread that writes the messages; null if that cannot be done here.
    private async Task<Process?> InjectAsync(Node node, string fault, string calls = "fdatasync")
    {
        string? thread = OperatingSystem.IsLinux()
            ? Directory.GetDirectories($"/proc/{node.Server.Id}/task").FirstOrDefault(IsOfTopics)
            : null;
        if (thread is not null)
        {
            Process tracer = programs.Start("sh",
            [
                "-c", "exec strace \"$@\"", "sh", "-p", Path.GetFileName(thread), "-o", "/dev/null",
                "-e", $"trace={calls}", "-e", $"inject={calls}:{fault}",
            ]);
            if (await tracer.StandardError.ReadLineAsync(run.Stop) is { } line && line.EndsWith("attached"))
                return tracer;
        }
        run.Say("  skipped: strace is missing, or may not attach");
        return null;

        static bool IsOfTopics(string task)
        {
            try
            {
                return File.ReadAllText(Path.Combine(task, "comm")) == "topics\n";
            }
            catch (IOException)
            {
                return false; // The thread has ended.
            }
        }
    }

    private async Task WriteBallastAsync()
    {
        await using var kv = new KvClient(cluster.Options);
        await kv.SetAsync("ballast", new byte[500_000], run.Stop);
    }

    // The first file of some partition of the orders, as far as all replicas have written it. Their batches are
    // too small to stay in the log, so the file has them all.
    private async Task<(string Name, byte[] Content)> OldFileAsync()
    {
        await using var store = new KeyValueStore(cluster.Options with { Timeout = Run.Deadline });
        string pattern = $"{(await store.Topic(Shop.Orders).DescribeAsync())!.Id:x16}-*-{0:x16}.messages";
        string[] files = [.. Directory.GetFiles(PathOf(cluster.Nodes[0], ""), pattern).Order()];
        string name = Path.GetFileName(files[_random.Next(files.Length)]);
        byte[] whole = [];
        await run.UntilAsync($"all replicas have {name}", () =>
            (whole = Read(PathOf(cluster.Nodes[0], name))).Length > 0
            && cluster.Nodes.All(node => Holds(node, name, whole)));
        return (name, whole);
    }

    private Task RepairedAsync(Node node, string name, byte[] whole) =>
        run.UntilAsync($"{node.Name} has all of {name}", () => Holds(node, name, whole));

    private static bool Holds(Node node, string name, byte[] whole) =>
        File.Exists(PathOf(node, name)) && Read(PathOf(node, name)).AsSpan().StartsWith(whole);

    private static string PathOf(Node node, string name) => Path.Combine(node.Data, "topics", name);
}
