using System.Net;
using Chorus.Tests.Kafka;
using TeamChat;

namespace Chorus.ExampleTests;

/// <summary>How the team chat unites the subscribers of two servers.</summary>
public sealed class PresenceTests
{
    [Fact]
    public async Task A_user_may_change_servers_and_a_404_keeps_the_last_list_for_a_minute()
    {
        var time = new ManualTime();
        using var servers = new Servers();
        using var http = new HttpClient(servers);
        var presence = new Presence(http, ["https://first.invalid", "https://second.invalid"], time);

        Assert.Equal(("ada bob", true), await RefreshAsync(["ada", "bob"], ["bob"]));
        Assert.Equal(("ada bob", true), await RefreshAsync(["bob"], ["ada"]));
        time.Advance(TimeSpan.FromSeconds(59));
        Assert.Equal(("ada", false), await RefreshAsync([], null));
        time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(("", false), await RefreshAsync([], null));

        async Task<(string, bool)> RefreshAsync(string[] first, string[]? second)
        {
            servers.Lists["first.invalid"] = first;
            servers.Lists["second.invalid"] = second;
            OnlineUsers online = await presence.RefreshAsync();
            return (string.Join(' ', online.Names.Order()), online.IsComplete);
        }
    }

    private sealed class Servers : HttpMessageHandler
    {
        public Dictionary<string, string[]?> Lists { get; } = [];

        protected override Task<HttpResponseMessage> SendAsync(
            HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(Lists[request.RequestUri!.Host] is { } subscribers
                ? new HttpResponseMessage { Content = JsonContent.Create(new { subscribers }) }
                : new HttpResponseMessage(HttpStatusCode.NotFound));
    }
}
