using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Tests.Shards;

/// <summary>Topics in a sharded store: their slots stay, and the others move.</summary>
public sealed class ShardedTopicTests
{
    private static readonly ShardMoverOptions Large = new() { SlotsMax = 1024 };

    // A join takes the highest slots first.
    private static readonly string High = TopicIn(1023);

    private readonly MemoryGroups _groups = new("a", "b", "c");

    /// <summary>The name of a topic in a slot.</summary>
    internal static string TopicIn(int slot) =>
        Enumerable.Range(0, int.MaxValue).Select(i => $"t{i}").First(name => ShardTopics.SlotOf(name) == slot);

    [Fact]
    public async Task Other_slots_move_instead_of_one_with_a_topic_until_that_is_deleted()
    {
        await _groups.Admin.InitAsync("a");
        await SendAsync(TopicStep.Types.Kind.Create, High);

        await JoinAsync("b");

        Assert.Equal([512, 512], Shares());
        Assert.Equal(1u, _groups.Layout[1023].Owner);
        ulong version = _groups.Layout.Map.Version;
        await RefusedAsync($"slot 1023 cannot move: it holds topic {High}", () => _groups.Admin.MoveAsync(1023, "b"));
        await RefusedAsync($"a cannot leave: it holds topic {High}", () => _groups.Admin.LeaveAsync("a"));
        Assert.Equal(version, _groups.Layout.Map.Version);
        await SendAsync(TopicStep.Types.Kind.Delete, High);
        await _groups.Admin.LeaveAsync("a");
        await _groups.SettleAsync(Large);
        Assert.Equal([0, 1024], Shares());
    }

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    public async Task A_topic_that_appears_between_plan_and_move_changes_the_plan(string source)
    {
        await _groups.Admin.InitAsync("a");
        await JoinAsync("b");
        await _groups.Admin.JoinAsync("c", ["c"]);
        int slot = source == "a" ? 511 : 1023;
        string? topic = TopicIn(slot);
        _groups.BeforeStep = kind =>
        {
            // The first of these steps plans the move from b, and the second that from a.
            if (topic is null || kind != Kind.SetMap || _groups.Layout.Map.Move is not null
                || (source == "a" && _groups.Layout[1023].Owner != 3))
                return;
            (string name, topic) = (topic, null);
            Assert.True(SendAsync(TopicStep.Types.Kind.Create, name).IsCompletedSuccessfully);
        };

        await _groups.SettleAsync(Large);

        Assert.Null(topic);
        Assert.Equal([342, 341, 341], Shares());
        Assert.Equal(
            (source, ""), (_groups.Layout.Group(_groups.Layout[slot].Owner).Name, _groups.Layout.Map.Obstacle));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_leave_or_pin_waits_for_a_later_topic_and_names_it(bool leaves)
    {
        await _groups.Admin.InitAsync("a");
        await JoinAsync("b");
        await (leaves ? _groups.Admin.LeaveAsync("b") : _groups.Admin.MoveAsync(1023, "a"));
        await SendAsync(TopicStep.Types.Kind.Create, High);

        await _groups.SettleAsync(Large with { IdleMs = 5_000 });

        Assert.Contains($"hold topic {High}", _groups.Layout.Map.Obstacle, StringComparison.Ordinal);
        ulong version = _groups.Layout.Map.Version;
        await _groups.SettleAsync(Large with { IdleMs = 20_000 });
        Assert.Equal(version, _groups.Layout.Map.Version);
        await SendAsync(TopicStep.Types.Kind.Delete, High);
        await _groups.SettleAsync(Large);
        Assert.Equal((1u, false), (_groups.Layout[1023].Owner, _groups.Layout.HasMoves));
    }

    [Fact]
    public void The_commands_for_topics_work_through_any_group()
    {
        using var store = new RunningStore();
        string other = store.Start("b").ClientAddress;
        store.Run("publish", High, "before");
        store.Init();
        store.Run("publish", "stray", "1", "-servers", other);
        Assert.Equal(ExitCodes.Failed, store.TryRun("shards", "join", "b", other));
        Assert.Contains("not empty (topic stray)", store.Program.Error, StringComparison.Ordinal);
        store.Run("topic", "delete", "stray", "-servers", other);
        store.Join("b");
        store.Wait();
        string tag = $"{{{TopicIn(1022)}}}";
        string moved = tag + "in";

        Assert.Equal(0, store.Program.RunWithInput(
            "1\n2\n", "publish", moved, "-servers", store.Home.ClientAddress, "-timeout", "30"));
        store.Run("publish", High, "after", "-servers", other);

        Assert.Equal("before\nafter\n", store.Run("subscribe", High, "-stop-at-end", "-servers", other));
        Assert.Equal("1\n", store.Run("subscribe", moved, "-consumer", "c", "-count", "1"));
        store.Run("txn", $"set {tag}k v", $"publish {tag}out 2", $"commit {moved} c 1 2");
        foreach (string first in (string[])[$"set {tag}k w", $"publish {tag}out 3"])
        {
            Assert.Equal(ExitCodes.Failed, store.TryRun("txn", first, $"publish {High} x"));
            Assert.Contains("one slot", store.Program.Error, StringComparison.Ordinal);
        }
        Assert.Equal(
            ("v\n", "2\n"), (store.Run("get", tag + "k"), store.Run("subscribe", tag + "out", "-stop-at-end")));
        Assert.Equal(
            ["TOPIC", High, moved, tag + "out"],
            store.Run("topic", "list").TrimEnd().Split('\n').Select(line => line.Split(' ')[0]));
        Assert.Matches(" c +0 +2 +2 +0 ", store.Run("consumer", "list", "-servers", other));
        Assert.Equal(ExitCodes.Failed, store.TryRun("shards", "leave", "b"));
        Assert.Contains($"topics {moved}, {tag}out", store.Program.Error, StringComparison.Ordinal);
    }

    private static async Task RefusedAsync(string message, Func<Task> change) =>
        Assert.Equal(message, (await Assert.ThrowsAsync<ShardException>(change)).Message);

    private IEnumerable<int> Shares() =>
        _groups.Layout.Map.Groups.Select(group => _groups.Layout.SlotsOf(group).Count());

    private async Task JoinAsync(string name)
    {
        await _groups.Admin.JoinAsync(name, [name]);
        await _groups.SettleAsync(Large);
    }

    private async Task SendAsync(TopicStep.Types.Kind kind, string topic)
    {
        ClientResult result =
            await _groups.Router.WriteAsync(TopicCommand.Write(new TopicStep { Kind = kind, Topic = topic }), default);
        Assert.Equal(Code.Ok, result.Code);
    }
}
