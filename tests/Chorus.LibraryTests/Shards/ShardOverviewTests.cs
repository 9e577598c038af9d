using Chorus.Common.Overview;
using Chorus.Common.Shards;

namespace Chorus.Tests.Shards;

/// <summary>What <c>shards status</c>, <c>doctor</c> and the live page say of the groups.</summary>
public sealed class ShardOverviewTests
{
    private readonly MemoryGroups _groups = new("a", "b");

    [Theory]
    [InlineData(true, false, "", "writes wait at the leader: the disk of b0 does not respond")]
    [InlineData(false, true, "", "writes wait, and none has been committed for over 10 s")]
    [InlineData(false, false, "the leader's disk is full", "writes are refused: the leader's disk is full")]
    public async Task A_group_that_serves_reads_but_cannot_write_is_a_problem(
        bool diskHangs, bool commitsHang, string refusal, string cause)
    {
        await ShardAsync();
        Assert.Empty(StoreFindings.Of(await AskAsync()));

        MemoryGroups.Group group = _groups["b"];
        (group.DiskHangs, group.CommitsHang, group.WritesRefused) = (diskHangs, commitsHang, refusal);
        ShardOverview overview = await AskAsync();

        Assert.Equal(
            $"group b: {cause}. See Client doctor -group b", Assert.Single(StoreFindings.Of(overview)).Advice);
        // Scripts may restart a group that is "down".
        Assert.Equal(["serving", "serving"], overview.Groups.Select(one => one.State));
    }

    [Fact]
    public async Task A_home_that_cannot_write_still_gives_the_current_map_and_its_keys()
    {
        await ShardAsync();
        _groups["a"].DiskHangs = true;

        ShardOverview overview = await AskAsync();

        Assert.True(overview.IsCurrent);
        Assert.All(overview.Groups, group => Assert.NotNull(group.Keys));
    }

    [Fact]
    public async Task A_silent_group_is_reported_once()
    {
        await ShardAsync();
        (_groups["b"].DiskHangs, _groups["b"].IsDown) = (true, true);

        Assert.Contains("no server could be reached", Assert.Single(StoreFindings.Of(await AskAsync())).Message);
    }

    private async Task ShardAsync()
    {
        await _groups.Admin.InitAsync("a");
        await _groups.Admin.JoinAsync("b", ["b"]);
        await _groups.SettleAsync();
    }

    private Task<ShardOverview> AskAsync() => ShardOverview.AskAsync(new ShardCalls(_groups, default), _groups.Layout);
}
