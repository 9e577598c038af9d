using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// What goes wrong during a run. Each fault checks what is promised while it lasts and then applies the manual's cure.
/// </summary>
internal sealed class Faults(Run run, World world)
{
    private const int CountInAMinute = 3;

    private readonly Random _random = run.RandomFor("faults");

    public Dictionary<string, Func<Task>> All => new()
    {
        ["kill-leaders"] = () => OnBothAsync((cluster, _) => cluster.FailOverAsync()),
        ["kill-all"] = KillAllAsync,
        ["freeze"] = () => OnBothAsync(async (_, pick) => await FreezeAsync(await pick())),
        ["partition"] = () => OnBothAsync((cluster, _) => PartitionAsync(cluster)),
        ["replace"] = () => OnBothAsync(async (cluster, pick) => await cluster.ReplaceAsync(await pick())),
        ["old-copy"] = OldCopyAsync,
        ["cut-slots"] = CutSlotsAsync,
        ["full-memory"] = FullMemoryAsync,
        ["full-disk"] = FullDiskAsync,
        ["lose-majority"] = LoseMajorityAsync,
        ["hang-disks"] = HangDisksAsync,
        ["slow-disks"] = () => OnBothAsync((cluster, _) => new SlowFaults(run, cluster).SlowDisksAsync()),
        ["slow-links"] = () => OnBothAsync((cluster, _) => new SlowFaults(run, cluster).SlowLinksAsync()),
    };

    private HealthViews KvViews => new(run, world.Programs, world.Kv);

    /// <summary>The faults of the run: rounds of all that are allowed, each round in a new order.</summary>
    public IEnumerable<string> Schedule()
    {
        string[] names = run.OnlyFaults is [] or ["all"] ? [.. All.Keys] : [.. run.OnlyFaults];
        foreach (string name in names)
            Run.Expect(All.ContainsKey(name), $"unknown fault {name}; known: {string.Join(", ", All.Keys)}");
        int count = run.OnlyFaults is [] ? CountInAMinute : names.Length;
        for (int i = 0; i < count || run.Now < run.Time; i++)
        {
            if (i % names.Length == 0)
                _random.Shuffle(names);
            yield return names[i % names.Length];
        }
    }

    private Task OnBothAsync(Func<Cluster, Func<Task<Node>>, Task> fault) => Task.WhenAll(world.Clusters.Select(
        cluster =>
        {
            var random = new Random(_random.Next());
            return fault(cluster, () => random.Next(2) == 0 ? cluster.LeaderAsync() : cluster.FollowerAsync(random));
        }));

    private async Task KillAllAsync()
    {
        Node[] nodes = [.. world.Kv.Nodes, .. world.Slots.Nodes];
        await Task.WhenAll(nodes.Select(node => node.Server.KillAsync()).Append(world.Logger.Server.KillAsync()));
        foreach (Node node in nodes)
            node.Start();
        world.Logger.Start();
    }

    private async Task LoseMajorityAsync()
    {
        Node survivor = world.Kv.Nodes[_random.Next(world.Kv.Nodes.Length)];
        Node[] lost = [.. world.Kv.Nodes.Where(node => node != survivor)];
        await Task.WhenAll(lost.Select(node => node.Server.KillAsync()));
        await KvViews.ExpectRedAsync(survivor);
        foreach (Node node in lost)
            node.Start();
    }

    // The leader stays in office and serves reads, so nothing but the writes shows the outage.
    private async Task HangDisksAsync()
    {
        Node leader = await world.Kv.LeaderAsync();
        foreach (Node follower in world.Kv.Nodes.Where(node => node != leader))
            await world.Kv.ClientAsync("chaos", "slow-disk", "60000", follower.Name);
        await KvViews.ExpectRedAsync(leader);
        await world.Kv.ClientAsync("chaos", "heal");
    }

    private async Task FreezeAsync(Node node)
    {
        node.Server.Freeze();
        await run.PauseAsync(1500);
        node.Server.Thaw();
    }

    private async Task PartitionAsync(Cluster cluster)
    {
        await cluster.ClientAsync("chaos", "partition", "1");
        await run.PauseAsync(1500);
        await cluster.ClientAsync("chaos", "heal");
    }

    // A voter acknowledges a write that only the leader shares, and returns with a copy of its directory from before.
    // The third voter must not elect it, however often the copy is restarted.
    private async Task OldCopyAsync()
    {
        Cluster cluster = world.Kv;
        Node copied = await cluster.FollowerAsync(_random);
        string copy = Path.Combine(copied.Disk, "copy");
        await copied.Server.KillAsync();
        await world.Programs.ToolAsync("cp", "-R", copied.Data, copy);
        copied.Start();
        await cluster.HealthyAsync();
        Node leader = cluster.Nodes.Where(node => node != copied).ElementAt(_random.Next(2));
        Node witness = cluster.Nodes.First(node => node != leader && node != copied);
        await cluster.ClientAsync("transfer-leader", leader.Name);
        // A follower tells all voters about its directory once a second, and they store that within another second.
        await run.PauseAsync(3000);

        await witness.Server.KillAsync();
        await cluster.ClientAsync("set", "old-copy", "1");
        await Task.WhenAll(leader.Server.KillAsync(), copied.WipeAsync());
        Directory.Move(copy, copied.Data);
        witness.Start();
        for (int start = 0; start < 2; start++)
        {
            await copied.Server.KillAsync();
            copied.StartDoomed();
            await run.UntilAsync($"{witness.Name} answers", async () => await cluster.StatusAsync(witness) is not null);
            await run.PauseAsync(2000);
            foreach (Node node in new[] { witness, copied })
                Run.Expect(await cluster.StatusAsync(node) is not { Role: "leader" }, "an older copy got a majority");
        }
        leader.Start();
        await run.UntilAsync($"the older copy of {copied.Name} is refused", () => !copied.Server.IsRunning);
        Run.Expect(copied.Server.ExitCode == 1, $"the older copy ends with\n{copied.Server.Tail()}");
        copied.Start("-restored");
    }

    private async Task CutSlotsAsync()
    {
        Node node = await world.Slots.FollowerAsync(_random);
        string file = Path.Combine(node.Data, "slots");
        node.Server.AllowExit();
        // Leaves the superblocks. File.OpenHandle would ask for a lock that the server holds.
        await world.Programs.ToolAsync("dd", "if=/dev/null", $"of={file}", "bs=8192", "seek=1");
        await run.UntilAsync($"{node.Name} notices that its slot file was cut", () => !node.Server.IsRunning);
        Run.Expect(node.Server.Output.Contains(file), $"{node.Name} does not name the file:\n{node.Server.Tail()}");
        File.Delete(file);
        node.Start();
    }

    private async Task FullMemoryAsync()
    {
        await using var kv = new KvClient(world.Kv.Options with { Timeout = Run.Deadline });
        byte[] value = new byte[1_000_000];
        int count = 0;
        ClientResult result;
        while ((result = await kv.SetAsync($"ballast/{count}", value, run.Stop)).IsOk)
            Run.Expect(++count < Node.HeapBytes / value.Length, "the cluster takes more than its heap can hold");
        Run.Expect(result.Message.Contains("memory"), $"a write beyond the quota gets {result}");
        run.Say($"  the quota refused value {count + 1} of 1 MB");
        Run.Expect((await kv.GetAsync("ballast/0")).Payload.Length == value.Length, "no read at the quota");
        await KvViews.ExpectRedAsync(await world.Kv.LeaderAsync(), exempt: ["wait", "/readyz"]);

        Node node = await world.Kv.FollowerAsync(_random);
        await node.Server.KillAsync();
        node.Start();
        await world.Kv.HealthyAsync();
        foreach (ClientResult deleted in await Task.WhenAll(
            Enumerable.Range(0, count).Select(i => kv.DeleteAsync($"ballast/{i}", run.Stop).AsTask())))
            Run.Expect(deleted.IsSuccess, $"a delete at the quota gets {deleted}");
    }

    // Only the leader's disk is full, so a majority can write and must go on.
    private async Task FullDiskAsync()
    {
        Node node = world.Kv.Nodes[0];
        if (!node.HasSmallDisk)
        {
            run.Say("  skipped: this user may not mount a small file system");
            return;
        }
        await world.Kv.ClientAsync("transfer-leader", node.Name);
        string filler = Path.Combine(node.Disk, "filler");
        await using var kv = new KvClient(world.Kv.Options);
        byte[] value = new byte[1_000_000];
        // Segments are allocated ahead, and the node frees room by cutting its log, so the disk is filled repeatedly.
        await run.UntilAsync($"{node.Name} hands over because its disk is full", async () =>
        {
            for (int i = 0; i < 8; i++)
            {
                Fill(filler, value);
                await kv.SetAsync("ballast/disk", value, run.Stop);
            }
            return await world.Kv.StatusAsync(node) is { Role: not "leader" };
        });
        await run.UntilClearAsync("the other replicas take writes", async () =>
            await kv.SetAsync("ballast/disk", value, run.Stop) is { IsOk: false } refused ? refused.ToString() : null);
        File.Delete(filler);
        await world.Kv.ClientAsync("delete", "ballast/disk");
    }

    public static void Fill(string path, byte[] block)
    {
        using var file = new FileStream(path, FileMode.Append, FileAccess.Write, FileShare.None, bufferSize: 0);
        try
        {
            while (true)
                file.Write(block);
        }
        catch (IOException)
        {
            // Full.
        }
    }
}
