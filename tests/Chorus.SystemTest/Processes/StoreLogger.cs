namespace Chorus.SystemTest;

/// <summary>One Logger that follows all groups of a sharded store.</summary>
internal sealed class StoreLogger(Run run, World world)
{
    // Each group that it finds takes the next port of each kind.
    private const int GroupsMax = 40;

    private readonly string[] _flags =
    [
        "-shards", "-id", "log", "-raft", world.Programs.NewAddresses(GroupsMax),
        "-hrecov", world.Programs.NewAddresses(GroupsMax), "-feed", world.Programs.NewAddresses(GroupsMax),
        "-join", world.Kv.Nodes[0].Join, "-logfolder", Path.Combine(run.Folder, "logger"), "-chaos",
    ];

    public Server Server { get; } = new(run, world.Programs, "logger", "Logger", 4 * Node.HeapBytes);

    private string[] Folders => Directory.GetDirectories(Path.Combine(run.Folder, "logger"), "log*")
        .Where(folder => File.Exists(Path.Combine(folder, "node"))).ToArray();

    public void Start() => Server.Start(_flags);

    public async Task RestartAsync()
    {
        await Server.KillAsync();
        Start();
    }

    /// <summary>Waits until it has recorded what a group has committed so far.</summary>
    public async Task CaughtUpAsync(Cluster group)
    {
        ulong end = (await group.LeaderStatusAsync()).CommitIndex;
        await run.UntilAsync($"the Logger has the log of {group.Name}, or has closed it", async () =>
            (await group.LeaderStatusAsync()).Members.Any(one =>
                one.Member.Id.StartsWith("log", StringComparison.Ordinal)
                && (one.MatchIndex >= end || !one.RecentlyActive)));
    }

    /// <summary>With no writes under way: each increment is in one of its logs, once.</summary>
    public async Task VerifyAsync(long increments)
    {
        await run.AllAsync(world.Groups.Select(CaughtUpAsync));
        await Server.StopAsync();
        await world.Programs.RunAsync("Logger", ["verify", .. Folders]);
        long recorded = 0;
        foreach (string folder in Folders)
            recorded += (await world.Programs.RunAsync("Logger", "dump", folder)).AsSpan().Count(Counters.Prefix);
        Run.Expect(recorded == increments, $"the Logger has recorded {recorded} of {increments} increments");
        run.Say($"the Logger has each of {increments} increments in one of its {Folders.Length} logs");
    }
}
