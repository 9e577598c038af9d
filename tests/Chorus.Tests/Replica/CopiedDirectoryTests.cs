using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Log;

namespace Chorus.Tests.Replica;

/// <summary>A copy of a member's data directory does not speak for it, beside the original or in its place.</summary>
public sealed class CopiedDirectoryTests : IAsyncLifetime
{
    private static readonly string[] Names = ["a", "b", "c"];

    private readonly TemporaryDirectory _folder = new();
    private readonly Dictionary<string, RunningReplica> _replicas = [];
    private readonly Dictionary<string, HostEndpoint[]> _endpoints = [];
    private ChorusClient _client = null!;

    public async Task InitializeAsync()
    {
        foreach (string name in Names)
            _replicas[name] = new RunningReplica(name, Folder(name), _replicas.GetValueOrDefault("a"));
        _client = new ChorusClient(new ChorusClientOptions
        {
            Servers = [$"{_replicas["a"].Client}", $"{_replicas["b"].Client}"],
        });
        await UntilAsync("all three vote", async () => await StatusAsync("a") is { } status
            && status.Members.Count(member => member.Member.Kind == Member.Types.Kind.Voter) == 3);
    }

    public async Task DisposeAsync()
    {
        await _client.DisposeAsync();
        foreach (RunningReplica replica in _replicas.Values)
            replica.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task A_copy_beside_the_original_stops_and_says_why()
    {
        HostEndpoint[] endpoints = _replicas["c"].Endpoints;
        _replicas["c"].Dispose();
        Copy(Folder("c"), Folder("copy"));
        _replicas["c"] = new RunningReplica("c", Folder("c"), endpoints: endpoints);
        await FollowsAsync();
        using var copy = new RunningReplica("c", Folder("copy"));
        AssertRefused(copy);
        await FollowsAsync();
    }

    [Fact]
    public async Task An_older_copy_that_was_brought_back_stops_until_it_is_started_as_restored()
    {
        // Otherwise the copy may not know yet that there are three voters.
        await FollowsAsync();
        HostEndpoint[] endpoints = _replicas["c"].Endpoints;
        _replicas["c"].Dispose();
        Copy(Folder("c"), Folder("copy"));
        _replicas["c"] = new RunningReplica("c", Folder("c"), endpoints: endpoints);
        await FollowsAsync();
        _replicas["c"].Dispose();
        _replicas.Remove("c");
        using var copy = new RunningReplica("c", Folder("copy"), endpoints: endpoints);
        AssertRefused(copy);
        using var again = new RunningReplica("c", Folder("copy"), endpoints: endpoints);
        Assert.Equal("copied_directory", Assert.IsType<ChorusException>(again.AwaitEnd()).Code);

        ulong term = (await StatusAsync("a"))!.Term;
        _replicas["c"] = new RunningReplica(
            "c", Folder("copy"), endpoints: endpoints, change: options => options with { Restored = true });
        await UntilAsync("c has caught up in a new term", async () =>
            await StatusAsync("c") is { Repair: "", Leader: not "" } status && status.Term > term);
        // The next write needs its vote and its acknowledgement.
        _replicas["b"].Dispose();
        _replicas.Remove("b");
        await UntilAsync("a write succeeds", async () => (await SetAsync()).Code == Code.Ok);
    }

    [Fact]
    public async Task A_node_whose_committed_entries_the_others_have_lost_says_to_keep_its_directory()
    {
        await FollowsAsync();
        StopAll();
        Copy(Folder("a"), Folder("old-a"));
        Copy(Folder("b"), Folder("old-b"));
        Start("a", "a");
        Start("b", "b");
        Start("c", "c");
        ulong index = await FollowsAsync();
        var directory = new PosixStorage(Folder("c"));
        await UntilAsync("c has stored its commit index", async () => await StatusAsync("c") is not null
            && HardStateFile.TryRead(directory, out Chorus.Raft.HardState state) && state.Commit.Value >= index);
        ulong term = (await StatusAsync("c"))!.Term;
        StopAll();
        // The copies skip the forgotten terms, and c forgets their starts as a node of 0.2.0 does.
        foreach (string copy in (string[])["old-a", "old-b", "c"])
        {
            using HardStateFile file = HardStateFile.Open(new PosixStorage(Folder(copy)), out _);
            file.Note(new StartNotes(1, []));
            file.Save(file.Recovered with { Term = new(term + 5), VotedFor = Chorus.Raft.NodeId.None });
        }
        Start("a", "old-a");
        Start("b", "old-b");
        await UntilAsync("the copies serve", async () => (await SetAsync()).Code == Code.Ok);
        Start("c", "c");
        ReplicaStoppedException stopped = Assert.IsType<ReplicaStoppedException>(_replicas["c"].AwaitEnd());
        Assert.Contains("has lost acknowledged writes", stopped.Message, StringComparison.Ordinal);
        Assert.StartsWith($"Keep {Folder("c")}", stopped.Cure, StringComparison.Ordinal);
    }

    private void StopAll()
    {
        foreach ((string name, RunningReplica replica) in _replicas)
        {
            _endpoints[name] = replica.Endpoints;
            replica.Dispose();
        }
        _replicas.Clear();
    }

    private void Start(string name, string folder) =>
        _replicas[name] = new RunningReplica(name, Folder(folder), endpoints: _endpoints[name]);

    private async Task<ClientResult> SetAsync() =>
        await new KvClient(_client).SetAsync("k"u8.ToArray(), "v"u8.ToArray());

    private static void AssertRefused(RunningReplica copy)
    {
        ReplicaStoppedException stopped = Assert.IsType<ReplicaStoppedException>(copy.AwaitEnd());
        Assert.Contains("another process of c", stopped.Message, StringComparison.Ordinal);
        Assert.Contains("Client members replace c", stopped.Cure, StringComparison.Ordinal);
    }

    // It has applied what was written just now: so it has spoken to its leader.
    private async Task<ulong> FollowsAsync()
    {
        ClientResult written = await SetAsync();
        Assert.Equal(Code.Ok, written.Code);
        await UntilAsync("c has applied it", async () =>
            await StatusAsync("c") is { } status && status.AppliedIndex >= written.Index);
        return written.Index;
    }

    private static void Copy(string from, string to)
    {
        Directory.CreateDirectory(to);
        foreach (string file in Directory.EnumerateFiles(from))
            File.Copy(file, Path.Combine(to, Path.GetFileName(file)));
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);

    private Task<Status?> StatusAsync(string name) => _client.StatusAsync($"{_replicas[name].Client}");

    private static Task UntilAsync(string what, Func<Task<bool>> condition) => Waiting.UntilAsync(condition, what);
}
