using System.Text.Json;
using Chorus.Common.Hosting;
using Chorus.Tests.Shards;

namespace Chorus.Tests.Past;

public sealed class ShardedPastTests
{
    [Fact]
    public void A_key_that_has_moved_has_its_whole_past_or_the_missing_group_is_named()
    {
        using var store = new RunningStore();
        string[] keys = [.. Enumerable.Range(0, 10).Select(number => $"key{number}")];
        Array.ForEach(keys, key => store.Run("set", key, "1"));
        store.Init();
        store.Join("b");
        store.Wait();
        string moved = keys.First(key => store.Run("shards", "where", key).Contains("group b"));
        store.Run("incr", moved);
        store.Run("shards", "leave", "b");
        store.Wait();
        store.Run("incr", moved);

        string printed = store.Run("watch", moved, "-exact", "-to", "0s", "-o", "json");
        JsonElement[] changes = [.. printed.TrimEnd().Split('\n').Select(line => JsonElement.Parse(line))];
        string TimeOf(int change) => $"{changes[change].GetProperty("time")}";

        Assert.Equal(["1", "2", "3"], changes.Select(change => $"{change.GetProperty("value")}"));
        Assert.Equal("1", store.Run("get", moved, "-at", TimeOf(1)).TrimEnd());
        Assert.Equal("2", store.Run("get", moved, "-at", TimeOf(2)).TrimEnd());
        Assert.Equal(keys.Length, store.Run("export", "-at", TimeOf(2)).TrimEnd().Split('\n').Length);
        Assert.Equal(ExitCodes.Usage, store.TryRun("get", moved, "-at", "5"));

        store["b"].Stop();
        Assert.Equal(ExitCodes.Unreachable, store.TryRun("get", moved, "-at", TimeOf(2), "-timeout", "3"));
        Assert.Contains("group b has left the store", store.Program.Error);
    }
}
