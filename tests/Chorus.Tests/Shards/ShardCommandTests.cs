using System.Text.Json.Nodes;
using Chorus.Common.Hosting;

namespace Chorus.Tests.Shards;

/// <summary><c>Client shards</c> against real replicas.</summary>
public sealed class ShardCommandTests : IDisposable
{
    private readonly RunningStore _store = new();

    public void Dispose() => _store.Dispose();

    [Fact]
    public async Task The_address_of_a_group_that_another_group_has_taken_is_named()
    {
        _store.Init();
        RunningServer other = _store.Join("b");
        _store.Wait();
        string key = ShardedTopicTests.TopicIn(0);
        _store.Home.Stop();
        other.Stop();

        other.StartAt(_store.Home.ClientAddress);
        _store.Home.StartAt(other.ClientAddress);

        await Waiting.UntilAsync(
            () => Task.FromResult(_store.TryRun("get", key, "-timeout", "2") != ExitCodes.Ok
                && _store.Program.Error.Contains("now belongs to another group")),
            "the error names the cause");
        Assert.Contains($":{_store.Home.Ports[0]} now", _store.Program.Error, StringComparison.Ordinal);
    }

    [Fact]
    public void A_store_grows_and_shrinks_and_wrong_commands_change_nothing()
    {
        string[] keys = [.. Enumerable.Range(10, 20).Select(number => $"key{number}")];
        string lines = string.Concat(keys.Select(key => $"set {key} {key}\n"));
        Assert.Equal(0, _store.Program.RunWithInput(lines, "repl", "-servers", _store.Home.ClientAddress));
        Refused("not sharded", "shards", "status");
        Assert.Contains("same tag", _store.Run("shards", "init", "a"), StringComparison.Ordinal);
        Refused("already sharded", "shards", "init", "a");
        Refused("last group", "shards", "leave", "a");
        Refused("already joined", "shards", "join", "b", _store.Home.ClientAddress);
        Refused("-discard", "shards", "join", "b", _store.Start("discards", "-discard").ClientAddress);
        string other = _store.Start("b").ClientAddress;
        _store.Run("set", "stray", "1", "-servers", other);
        Refused("not empty", "shards", "join", "b", other);
        _store.Run("delete", "stray", "-servers", other);
        Assert.Equal(ExitCodes.Usage, _store.TryRun("shards", "move", "1024", "a"));
        Assert.Equal(1, (int)Json("shards", "status")["version"]!);

        _store.Run("shards", "pause");
        _store.Join("b");
        Assert.Equal(ExitCodes.CheckFailed, _store.TryRun("shards", "wait"));
        Assert.Contains("512 slots", _store.Program.Out, StringComparison.Ordinal);
        Assert.Contains("moves are paused", _store.Program.Error, StringComparison.Ordinal);
        _store.Run("shards", "resume");
        JsonArray groups = Json("shards", "wait", "-servers", other)["groups"]!.AsArray();
        Assert.Equal([512, 512], groups.Select(group => (int)group!["slots"]!));
        Assert.Equal(keys.Length, groups.Sum(group => (int)group!["keys"]!));
        string moved = keys.First(key => (string)Json("shards", "where", key)["group"]! == "b");
        Assert.Equal($"{moved}\n", _store.Run("get", moved));
        Assert.Equal(string.Concat(keys.Select(key => $"{key}\n")), _store.Run("ls", "-servers", other));
        Assert.Matches(@"a +512 +0-511\nb +512 +512-1023\n", _store.Run("shards", "query"));
        Assert.Matches(@"a +1,024 +0-1023\n", _store.Run("shards", "query", "2"));

        _store.Run("shards", "leave", "b");
        Assert.Matches(@"b +left .* may be switched off", _store.Run("shards", "wait"));
        _store["b"].Stop();
        Assert.Equal($"{moved}\n", _store.Run("get", moved));
    }

    private JsonNode Json(params string[] args) => JsonNode.Parse(_store.Run([.. args, "-o", "json"]))!;

    private void Refused(string cause, params string[] args)
    {
        Assert.Equal(ExitCodes.Failed, _store.TryRun(args));
        Assert.Contains(cause, _store.Program.Error, StringComparison.Ordinal);
    }
}
