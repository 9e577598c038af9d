using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Access;

/// <summary>The requests of a writer with <c>-consume</c> that name both its own data and another's topic.</summary>
[Collection(GuardedServer.Collection)]
[Trait("Needs", "direct-driver")]
public sealed class ConsumedTopicTests(GuardedServer server)
{
    private static readonly Principal Caller = new("a", "writer", ["own/"], hasToken: false, ["theirs/"])
    {
        Consumers = ["c"],
    };

    private static readonly TopicStep Commit = new() { Kind = Kind.Commit, Topic = "theirs/t", Consumer = "c" };

    [Theory]
    [InlineData("own/t", true)]
    [InlineData("{theirs/t}.c.dead", true)]
    [InlineData("{theirs/t}.other.dead", false)]
    [InlineData("theirs/t", false)]
    [InlineData("other", false)]
    public void Beside_a_commit_it_publishes_only_to_its_own_topics_and_dead_letters(string topic, bool isAllowed)
    {
        var publish = new TopicStep { Kind = Kind.Publish, Topic = topic };
        var schedule = new TopicStep { Kind = Kind.Schedule, Topic = topic };

        Assert.Equal(isAllowed, MayWrite(TopicCommand.Write(Commit, publish)));
        Assert.Equal(isAllowed, MayWrite(TopicCommand.Write(publish, Commit)));
        Assert.Equal(isAllowed, MayWrite(Edit("own/k", Commit, publish)));
        Assert.False(MayWrite(Edit("theirs/k", Commit, publish)));
        Assert.Equal(topic == "own/t", MayWrite(Edit("own/k", publish)));
        Assert.Equal(topic == "own/t", MayWrite(TopicCommand.Write(Commit, schedule)));
    }

    [Theory]
    [InlineData("theirs/", true)]
    [InlineData("the", false)]
    public void It_lists_and_sees_the_topics_that_it_consumes(string name, bool isVisible)
    {
        byte[] listing = TopicCommand.Query(name, new() { Prefix = true });

        Assert.Equal(isVisible, Permissions.Check(Caller, Request.ReadFieldNumber, listing, true, out _) is null);
        Assert.Equal(isVisible, !VisibleTopics.HidesFinding("dead_letters", name, Caller));
    }

    [Theory]
    [InlineData("{theirs/t}.c.dead", true)]
    [InlineData("{theirs/t}.own/a.b.dead", true)]
    [InlineData("{theirs/t}.other.dead", false)]
    [InlineData("{own/t}.other.dead", true)]
    [InlineData("{own/t}.own/a.b.dead", true)]
    [InlineData("{own/t}.a.b.dead", false)]
    [InlineData("{other}.c.dead", false)]
    public void Dead_letters_go_with_the_name_of_their_consumer(string topic, bool isAllowed) =>
        Assert.Equal(isAllowed, Caller.Has(Rights.Read | Rights.Consume, Resource.Topic(topic)));

    [Fact]
    public void The_writer_of_a_topic_is_told_how_to_reach_the_letters_of_a_guest_with_a_dot()
    {
        const string Letters = "{own/t}.guest.worker.dead";
        var cured = new Principal("a", "writer", ["own/", Letters], hasToken: false);

        Assert.Contains("prefixes", Caller.Check(Rights.Write, Resource.Topic(Letters))!.Cure);
        Assert.True(cured.Has(Rights.Write, Resource.Topic(Letters)));
    }

    [Fact]
    public void A_prefix_does_not_cover_a_kafka_group_by_the_escape_in_its_name()
    {
        var caller = new Principal("a", "consumer", ["app_"], hasToken: true, ["orders"]);

        Assert.True(caller.Has(Rights.Consume, Resource.Consumer("orders", "app_x")));
        Assert.False(caller.Has(Rights.Consume, Resource.Consumer("orders", KafkaGroupNames.NameOf("app@x"))));
    }

    [Fact]
    public async Task Over_http_an_effect_on_the_consumed_topic_changes_nothing()
    {
        const string Ack = "/topic/theirs~effects/consumer/c/ack";
        string own = await TakeAsync("theirs~effects") + """, "set": {"own/effect": "1"}""";
        string[] foreign =
        [
            """ "publish": [{"topic": "theirs/effects", "value": "v"}] """,
            """ "publish": [{"topic": "{theirs/effects}.c.dead", "value": "v"}] """,
            """ "cancel": [{"topic": "theirs/effects", "timer": "t"}] """,
        ];

        foreach (string effect in foreign)
        {
            JsonNode problem = await AskAsync(HttpStatusCode.Forbidden, "POST", Ack, $"{{{own},{effect}}}");
            Assert.Contains("but not publish", (string?)problem["detail"], StringComparison.Ordinal);
        }
        await AskAsync(HttpStatusCode.NotFound, "GET", "/key/own/effect");
        Assert.Single(await MessagesAsync("theirs~effects"));

        const string Publish = """ "publish": [{"topic": "own/effects", "value": "v"}] """;
        await AskAsync(HttpStatusCode.OK, "POST", Ack, $"{{{own},{Publish}}}");
        Assert.Single(await MessagesAsync("own~effects"));
    }

    [Fact]
    public async Task It_gives_a_job_up_but_cannot_send_dead_letters_into_a_consumed_topic()
    {
        string receipts = await TakeAsync("theirs~jobs");
        await AskAsync(HttpStatusCode.OK, "POST", "/topic/theirs~jobs/consumer/c/reject", $"{{{receipts}}}");
        Assert.Single(await MessagesAsync("{theirs~jobs}.c.dead"));

        const string Own = "/topic/own~t/consumer/c";
        const string Job = """{"offset": 0, "dead_letters": "theirs/jobs"}""";
        await AskAsync(HttpStatusCode.Forbidden, "POST", $"{Own}/take?dead_letters=theirs/jobs");
        foreach (string action in (string[])["give-up", "replay", "discard"])
            await AskAsync(HttpStatusCode.Forbidden, "POST", $"{Own}/{action}", Job);
    }

    private static byte[] Edit(string key, params TopicStep[] steps) =>
        TopicCommand.Write(KeyEdit.ToCommand([new KeyEdit(Encoding.UTF8.GetBytes(key))]), steps);

    private static bool MayWrite(byte[] command) =>
        Permissions.Check(Caller, Request.WriteFieldNumber, command, isKeyValue: true, out _) is null;

    // Returns the field of a body that names the job.
    private async Task<string> TakeAsync(string topic)
    {
        (await server["writer"].SendAsync("POST", $"/topic/{topic}/messages", "the job")).EnsureSuccessStatusCode();
        JsonNode taken = await AskAsync(HttpStatusCode.OK, "POST", $"/topic/{topic}/consumer/c/take?lease=300");
        return $"\"receipts\": [\"{taken["messages"]![0]!["receipt"]}\"]";
    }

    private async Task<JsonArray> MessagesAsync(string topic) =>
        (await AskAsync(HttpStatusCode.OK, "GET", $"/topic/{topic}/messages?from=start"))["messages"]!.AsArray();

    private async Task<JsonNode> AskAsync(HttpStatusCode expected, string method, string path, string? body = null)
    {
        using HttpResponseMessage response = await server["service"].SendAsync(method, path, body);
        string text = await response.Content.ReadAsStringAsync();
        Assert.True(response.StatusCode == expected, $"{path}: {text}");
        return JsonNode.Parse(text)!;
    }
}
