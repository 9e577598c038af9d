using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Client;

public sealed class DistantMemberTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_status_waits_for_a_leader_only_while_its_follower_hears_it(bool isHeard)
    {
        var distant = new TaskCompletionSource<Status?>();
        int asked = 0;

        ClusterStatus status = await ClusterStatus.AskAsync(Ask, ["b:1"], only: false, TimeSpan.FromMilliseconds(1));

        Assert.Equal(isHeard ? "a" : null, status.Leader?.Id);

        Task<Status?> Ask(string address)
        {
            if (address == "a:1")
                return distant.Task;
            asked++;
            if (asked == 4)
                distant.SetResult(StatusOf("a", "leader", "a"));
            return Task.FromResult<Status?>(StatusOf("b", "follower", isHeard || asked == 1 ? "a" : ""));
        }
    }

    private static Status StatusOf(string id, string role, string leader) => new()
    {
        Id = id,
        Role = role,
        Leader = leader,
        Members = { MemberOf("a"), MemberOf("b") },
    };

    private static MemberStatus MemberOf(string id) =>
        new() { Member = new Member { Id = id, ClientAddress = $"{id}:1" } };
}
