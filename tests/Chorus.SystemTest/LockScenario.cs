using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// The holders of a lock in a sharded store are frozen, killed and cut off, and its slot moves. After each change of
/// hands, only the new holder's fenced write may be accepted.
/// </summary>
internal sealed class LockScenario(Run run, Programs programs, Cluster home, Cluster other)
{
    // Within the prefix of the limited CURVE key.
    private const string Name = Store.Prefix + "{fenced}/lock";
    private const string Data = Store.Prefix + "{fenced}/data";
    private const int LeaseSeconds = 6;

    private readonly List<ulong> _tokens = [];

    public async Task PlayAsync()
    {
        await using var store = new KeyValueStore(home.LimitedOptions with { Timeout = Run.Deadline });
        Server frozen = Start("frozen");
        int command = await HoldsAsync(store, frozen);
        Server killed = Start("killed");
        frozen.Freeze();
        int next = await HoldsAsync(store, killed);
        frozen.Thaw();
        await run.UntilAsync("a holder that was frozen ends", () => !frozen.IsRunning);
        Run.Expect(frozen.ExitCode == 4 && !IsRunning(command), $"a holder that was frozen: {frozen.Tail()}");

        await killed.KillAsync();
        await run.UntilAsync("the command of a holder that was killed ends", () => !IsRunning(next));
        await MoveAsync(other);
        await CutOffAsync(store);
        await MoveAsync(home);

        Server stopped = Start("stopped");
        await HoldsAsync(store, stopped);
        await stopped.StopAsync(exitCode: 9);
        Run.Expect(await store.GetAsync<string>(Name) is null, "a command has ended, and its lock is still held");
    }

    private static bool IsRunning(int process)
    {
        try
        {
            return File.ReadAllText($"/proc/{process}/cmdline").Length > 0;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private Server Start(string name)
    {
        var holder = new Server(run, programs, name, "Client", heapBytes: 0);
        holder.Start(
            [
                "lock", Name, "-lease", $"{LeaseSeconds}", "-servers", home.Servers, "-timeout", "30", "--", "sh", "-c",
                $"trap 'exit 9' TERM; sleep 300 & echo $CHORUS_LOCK_VERSION $! > id; mv id {name}.holds; wait",
            ],
            mayExit: true);
        return holder;
    }

    /// <returns>The id of a process that the holder's command has started.</returns>
    private async Task<int> HoldsAsync(KeyValueStore store, Server holder)
    {
        string file = Path.Combine(run.Folder, $"{holder.Name}.holds");
        await run.UntilClearAsync("a command runs", () => Task.FromResult(File.Exists(file) ? null : holder.Tail()));
        string[] words = (await File.ReadAllTextAsync(file)).Split();
        await FenceAsync(store, ulong.Parse(words[0], CultureInfo.InvariantCulture));
        return int.Parse(words[1], CultureInfo.InvariantCulture);
    }

    private async Task FenceAsync(KeyValueStore store, ulong newest)
    {
        Run.Expect(_tokens.TrueForAll(token => token < newest), $"token {newest} follows {string.Join(' ', _tokens)}");
        _tokens.Add(newest);
        foreach (ulong token in _tokens)
        {
            var write = new KeyValueTransaction().IfVersion(Name, new KeyVersion(token)).Set(Data, $"{token}");
            bool isAccepted = await store.TryCommitAsync(write) is not null;
            Run.Expect(isAccepted == (token == newest), $"token {token} of {newest} is accepted: {isAccepted}");
        }
        run.Count("lock holders");
    }

    private async Task MoveAsync(Cluster group)
    {
        Output place = await home.ClientAsync("shards", "where", Name, "-o", "json");
        await home.ClientAsync("shards", "move", $"{JsonNode.Parse(place.Text)!["slot"]}", group.Name);
        await home.ClientAsync("shards", "wait", "-timeout", "50");
    }

    // The holder reaches the lock's group only through a proxy, which stops forwarding.
    private async Task CutOffAsync(KeyValueStore store)
    {
        using var cut = CancellationTokenSource.CreateLinkedTokenSource(run.Stop);
        using var proxy = new TcpListener(IPAddress.Loopback, 0);
        proxy.Start();
        Task forwarding = ForwardAsync(proxy, IPEndPoint.Parse(other.Servers), cut.Token);
        await using var remote = new KeyValueStore(
            other.LimitedOptions with { Servers = [$"{proxy.LocalEndpoint}"], ListedServersOnly = true });
        await using HeldLock held = await remote.Lock(Name, TimeSpan.FromSeconds(LeaseSeconds)).AcquireAsync(run.Stop)
            .WaitAsync(Run.Deadline);
        await FenceAsync(store, held.Version.Value);
        await cut.CancelAsync();
        await using HeldLock next = await store.Lock(Name).AcquireAsync(run.Stop).WaitAsync(Run.Deadline);
        Run.Expect(held.Lost.IsCancellationRequested, "a holder that is cut off is not told before it is replaced");
        await FenceAsync(store, next.Version.Value);
        await forwarding.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private static async Task ForwardAsync(TcpListener proxy, IPEndPoint server, CancellationToken cut)
    {
        using TcpClient near = await proxy.AcceptTcpClientAsync(cut), far = new() { NoDelay = true };
        Task others = ForwardAsync(proxy, server, cut);
        await far.ConnectAsync(server, cut);
        await Task.WhenAny(
            near.GetStream().CopyToAsync(far.GetStream(), cut), far.GetStream().CopyToAsync(near.GetStream(), cut));
        near.Close();
        await others;
    }
}
