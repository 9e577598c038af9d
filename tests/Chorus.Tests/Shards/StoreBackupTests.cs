using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Recovery;
using Chorus.Tests.Backup;

namespace Chorus.Tests.Shards;

/// <summary>Backup, Recovery, restore and rebind of a store of real replicas.</summary>
public sealed class StoreBackupTests : IDisposable
{
    private const int Keys = 20;

    private readonly RunningStore _store = new();

    public void Dispose() => _store.Dispose();

    [Fact]
    [Trait("Run", "long")]
    public async Task A_store_is_backed_up_recovered_and_restored_beside_itself_and_then_in_part()
    {
        string lines = string.Concat(Enumerable.Range(0, Keys).Select(i => $"set k{i} v\nset k{i} old\n"));
        Assert.Equal(0, _store.Program.RunWithInput(lines, "repl", "-servers", _store.Home.ClientAddress));
        _store.Run("backup", "-out", "kv");
        _store.Init();
        string other = _store.Join("b").ClientAddress;

        // Slots are still moving, and the folder has the backup from before init.
        JsonNode first = Json("backup", "-out", "kv", "-servers", other);
        Assert.Equal((Keys, true), ((int)first["keys"]!, (bool)first["groups"]![0]!["incremental"]!));
        _store.Wait();
        JsonNode second = Json("backup", "-out", "kv");
        Assert.Equal((Keys, true), ((int)second["keys"]!, (bool)second["incremental"]!));
        Assert.Equal([512, 512], second["groups"]!.AsArray().Select(group => (int)group!["slots"]!));
        Assert.Equal("b", (string?)Json("backup", "-out", "one", "-group", "b")["group"]);
        Assert.Equal(ExitCodes.Failed, _store.TryRun("backup", "-out", "kv", "-group", "b"));

        await using var running = new KvClient(Waiting.PatientOptions(_store.Home.ClientAddress));
        await AssertRecoveredAsync(other, (int)second["groups"]![1]!["keys"]!);
        Assert.Equal(ExitCodes.Failed, _store.Program.Run("restore", "kv", "-data", "new", "-id", "n"));
        Assert.Contains("-group", _store.Program.Error, StringComparison.Ordinal);
        using (RunningReplica a = Restore("a", "copy-a"), b = Restore("b", "copy-b"))
        {
            Assert.Equal(ExitCodes.Failed, _store.TryRun("set", "k1", "x", "-servers", $"{a.Client}"));
            Assert.Contains("rebind", _store.Program.Error, StringComparison.Ordinal);
            Assert.Equal(ExitCodes.Failed, _store.TryRun("shards", "rebind", "a", $"{a.Client}", "-copy"));
            Assert.Contains("still runs", _store.Program.Error, StringComparison.Ordinal);
            _store.Run("shards", "rebind", "a", $"{a.Client}", "b", $"{b.Client}", "-copy");
            Assert.Equal(_store.Run("export"), _store.Run("export", "-servers", $"{b.Client}"));
        }

        byte[] key = Enumerable.Range(0, Keys).Select(i => Encoding.UTF8.GetBytes($"k{i}"))
            .First(one => ShardSlots.Of(one) >= 512);
        ulong lost = (await running.SetAsync(key, "lost"u8.ToArray())).EnsureAnswered().Index;
        _store["b"].Stop();
        using RunningReplica again = Restore("b", "new-b");
        // It waits one timeout for the old cluster, so that is short, and a busy machine may need another run.
        await Waiting.UntilAsync(
            () => Task.FromResult(_store.TryRun("shards", "rebind", "b", $"{again.Client}", "-timeout", "3") == 0),
            "the group is rebound");
        await Waiting.UntilAsync(async () => (await running.GetAsync(key)).IsOk, "a running client finds the group");
        Assert.Equal("old"u8.ToArray(), (await running.GetAsync(key)).Payload.ToArray());
        Assert.InRange((await running.SetAsync(key, "new"u8.ToArray())).EnsureAnswered().Index, lost + 1, 1ul << 52);
        Assert.Equal(ExitCodes.Failed, _store.TryRun("backup", "-out", "kv"));
        Assert.Contains("new directory", _store.Program.Error, StringComparison.Ordinal);
        Assert.Equal(Keys, (int)Json("backup", "-out", "next")["keys"]!);

        // On a busy machine the check may time out before the home answers, so only the lasting state is asserted.
        _store["b"].Start();
        await Waiting.UntilAsync(
            () => Task.FromResult(_store.TryRun("get", "k1", "-servers", other) == ExitCodes.Failed
                && _store.Program.Error.Contains("left it out", StringComparison.Ordinal)),
            "the replaced cluster fences itself");
        Assert.Contains("left it out", _store.Run("status", "-servers", other), StringComparison.Ordinal);
    }

    private static async Task AssertRecoveredAsync(string server, int keysOfGroup)
    {
        await using var client = new ChorusClient(new ChorusClientOptions { Servers = [server] });
        Status? status = null;
        await Waiting.UntilAsync(async () => (status = await client.StatusAsync(server)) is not null, "it answers");
        var options = new RecoveryOptions
        {
            Sources = [HostEndpoint.Parse(status!.Members[0].Member.TransferAddress, "-recov")],
            Json = true,
            Quiet = true,
        };
        JsonNode group = Recover(options);
        Assert.Equal(("b", keysOfGroup, true), ((string?)group["group"], (int)group["keys"]!, (bool)group["equal"]!));
        JsonNode all = Recover(options with { Shards = true, Compact = true });
        Assert.Equal((Keys, true), ((int)all["keys"]!, (bool)all["equal"]!));
        Assert.Equal("no_shard_map", Assert.Throws<ChorusException>(() => Recover(options with { From = 8 })).Code);
    }

    private static JsonNode Recover(RecoveryOptions options)
    {
        using var output = new StringWriter();
        Assert.Equal(ExitCodes.Ok, RecoveryProcess.Run(options, output, default));
        return JsonNode.Parse(output.ToString())!;
    }

    private JsonNode Json(params string[] args) => JsonNode.Parse(_store.Run([.. args, "-o", "json"]))!;

    private RunningReplica Restore(string group, string folder)
    {
        HostEndpoint[] at = FreePorts.Endpoints(5);
        int code = _store.Program.Run(
            "restore", "kv", "-group", group, "-data", folder, "-id", folder, "-port", $"{at[0]}", "-raft", $"{at[1]}",
            "-hrecov", $"{at[2]}", "-feed", $"{at[3]}");
        Assert.True(code == ExitCodes.Ok, _store.Program.Error);
        Assert.Contains("Client shards rebind", _store.Program.Out, StringComparison.Ordinal);
        var replica = new RunningReplica(folder, Path.Combine(_store.Program.Folder, folder), endpoints: at);
        BackupTests.WaitForLeader(replica);
        return replica;
    }
}
