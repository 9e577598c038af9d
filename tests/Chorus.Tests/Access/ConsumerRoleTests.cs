using System.Net;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Access;

/// <summary>The rights of the role <c>consumer</c> that depend on what a request contains.</summary>
[Collection(GuardedServer.Collection)]
[Trait("Needs", "direct-driver")]
public sealed class ConsumerRoleTests(GuardedServer server)
{
    private const string Letters = "{own/t}.c.dead";

    private static readonly Principal Caller = new("a", "consumer", ["own/"], hasToken: false) { Consumers = ["c"] };

    [Theory]
    [InlineData(Letters, true)]
    [InlineData("own/t", false)]
    [InlineData("{own/t}.other.dead", false)]
    [InlineData("own/chosen.dead", false)]
    public void It_publishes_only_the_dead_letters_of_the_consumer_that_it_moves(string topic, bool isAllowed)
    {
        var publish = new TopicStep { Kind = Kind.Publish, Topic = topic };

        Assert.Equal(isAllowed, MayWrite(Step(Kind.Commit), publish));
        Assert.Equal(isAllowed, MayWrite(new(Step(Kind.Settle)) { DeadLetters = topic }, publish));
        Assert.False(MayWrite(publish));
        Assert.False(MayWrite(publish, Step(Kind.Take)));
    }

    [Fact]
    public void It_can_neither_discard_dead_letters_nor_convert_a_consumer()
    {
        var join = new TopicStep { Kind = Kind.Join, Topic = Letters, Consumer = JobRules.ReplayerOf("own/t", "c") };
        join.Member = JobRules.ReplayerCreator;
        join.LeaseMs = TopicLimits.LeaseMsMin;

        Assert.True(MayWrite(join));
        Assert.False(MayWrite(new TopicStep(join) { Member = "other" }));
        Assert.False(MayWrite(new TopicStep(join) { LeaseMs = 60_000 }));
        Assert.False(MayWrite(new TopicStep(join) { Offset = 9 }));
        Assert.False(MayWrite(new TopicStep(join) { Kind = Kind.Commit }));
        Assert.False(MayWrite(new TopicStep(join) { Kind = Kind.Reset }));
        Assert.False(MayWrite(new TopicStep { Kind = Kind.Set, Topic = Letters, Settings = new() { AgeMs = 1 } }));
        Assert.False(MayWrite(new TopicStep(Step(Kind.Share)) { Converts = true }));
    }

    [Fact]
    public void Its_commit_writes_no_keys()
    {
        KvCommand edit = KeyEdit.ToCommand([new KeyEdit("own/k"u8.ToArray())]);

        Assert.False(May(Request.WriteFieldNumber, TopicCommand.Write(edit, [Step(Kind.Commit)])));
    }

    [Theory]
    [InlineData(Letters, true)]
    [InlineData("{own/t}.c", false)]
    [InlineData("{own/t}.dead", false)]
    [InlineData("{own/t}.payments.worker.dead", false)]
    [InlineData("{own}.c.dead", false)]
    [InlineData("{other}.own/.dead", false)]
    public void A_prefix_covers_the_dead_letters_of_its_topics_but_no_key_or_listing(string name, bool isCovered)
    {
        Assert.Equal(isCovered, May(Request.ReadFieldNumber, TopicCommand.Query(name, new())));
        Assert.False(May(Request.ReadFieldNumber, TopicCommand.Query(name, new() { Prefix = true })));
        Assert.False(May(Request.ReadFieldNumber, new KvCommand { Key = ByteString.CopyFromUtf8(name) }.ToByteArray()));
    }

    [Fact]
    public void Even_without_a_prefix_it_cannot_use_the_session_of_a_writer()
    {
        Response opened = server["writer"].Ask(new Request { ChangeSession = new() });

        Response refusal = server["consumer"].Ask(new Request
        {
            Session = SessionOpened.Parser.ParseFrom(opened.Payload).Session,
            Sequence = 1,
            Write = ByteString.CopyFrom(TopicCommand.Write(Step(Kind.Leave))),
        });

        Assert.Contains("must send session_proof", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_library_may_prepare_its_dead_letter_topic()
    {
        await using KvClient client = As("limited-consumer");
        var requests = new TopicRequests(client.Routed);
        var letters = new DeadLetterTopic(requests, Letters, "own/t", "c");

        await letters.CreateAsync(default);

        TopicInfo? created = await requests.FindAsync(Letters, withConsumers: true, default);
        Assert.Equal(letters.Replayer, Assert.Single(created!.Consumers).Name);
    }

    [Fact]
    public async Task It_neither_changes_an_existing_topic_nor_puts_letters_where_they_expire()
    {
        const string Name = "{own/early}.c.dead";
        await using KvClient writer = As("writer");
        await using KvClient consumer = As("limited-consumer");
        var create = new TopicStep { Kind = Kind.Create, Topic = Name, Settings = new() { AgeMs = 7 * 86_400_000 } };
        await new TopicRequests(writer.Routed).ApplyAsync(create, default);
        var letters = new DeadLetterTopic(new TopicRequests(consumer.Routed), Name, "own/early", "c");

        var error = await Assert.ThrowsAsync<ClientException>(async () => await letters.CreateAsync(default));

        Assert.Contains("-age none -until-consumed", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_worker_with_effects_stops_and_makes_no_dead_letter()
    {
        (await server["writer"].SendAsync("POST", "/topic/own~work/messages", "the job")).EnsureSuccessStatusCode();
        await using KvClient client = As("limited-consumer");
        var options = new WorkerOptions("own/work", "c") { Tries = 1 };

        // The second worker runs the job only if the first has given its one try back.
        for (int run = 0; run < 2; run++)
        {
            var runner = new JobRunner(new(client.Routed), options, "{own/work}.c.dead", new WritingHandler());
            var error = await Assert.ThrowsAsync<ClientException>(
                () => runner.RunAsync(default, default).WaitAsync(Waiting.Patience));
            await runner.LeaveAsync().WaitAsync(Waiting.Patience);
            Assert.Contains("the handler has effects", error.Message, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task Over_http_it_gives_a_job_up_but_its_acknowledgement_has_no_effects()
    {
        const string Queue = "/topic/own~mails/consumer/c";
        User worker = server["limited-consumer"];
        (await server["writer"].SendAsync("POST", "/topic/own~mails/messages", "the job")).EnsureSuccessStatusCode();
        JsonNode taken = JsonNode.Parse(await TextOfAsync(worker.SendAsync("POST", $"{Queue}/take")))!;
        string receipts = $"\"receipts\": [\"{taken["messages"]![0]!["receipt"]}\"]";
        string[] effects =
        [
            """ "set": {"own/k": "2"} """,
            """ "delete": ["own/k"] """,
            """ "publish": [{"topic": "own/mails", "value": "v"}] """,
            """ "cancel": [{"topic": "own/mails", "timer": "t"}] """,
        ];

        foreach (string effect in effects)
        {
            using HttpResponseMessage ack = await worker.SendAsync("POST", $"{Queue}/ack", $"{{{receipts},{effect}}}");
            Assert.Equal(HttpStatusCode.Forbidden, ack.StatusCode);
        }
        await TextOfAsync(worker.SendAsync("POST", $"{Queue}/reject", $"{{{receipts}}}"));

        string letters = await TextOfAsync(worker.SendAsync("GET", "/topic/{own~mails}.c.dead/messages?from=start"));
        Assert.Contains("the job", letters, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("""{"publish": [{"topic": "{own/txn}.c.dead", "value": "v"}]}""")]
    [InlineData("""{"cancel": [{"topic": "{own/txn}.c.dead", "timer": "t"}]}""")]
    public async Task A_transaction_needs_a_writer_whose_prefix_also_covers_dead_letters(string body)
    {
        using HttpResponseMessage refused = await server["limited-consumer"].SendAsync("POST", "/txn", body);

        Assert.Equal(HttpStatusCode.Forbidden, refused.StatusCode);
        await TextOfAsync(server["limited-writer"].SendAsync("POST", "/txn", body));
    }

    [Fact]
    public async Task With_each_a_key_outside_the_prefixes_is_refused_alone()
    {
        const string Writes = """
            [{"idempotency_key": "k", "transaction": {"set": {"other/each": "1"}}},
             {"idempotency_key": "k", "transaction": {"if": [{"key": "other/each", "exists": false}]}},
             {"idempotency_key": "k", "transaction": {"set": {"own/each": "1"}}}]
            """;
        const string Keys = """["other/each", "own/each"]""";
        using HttpResponseMessage refused = await server["limited-consumer"].SendAsync("POST", "/txn?each", Writes);
        string written = await TextOfAsync(server["limited-writer"].SendAsync("POST", "/txn?each", Writes));
        string read = await TextOfAsync(server["limited-consumer"].SendAsync("POST", "/keys?details&each", Keys));

        Assert.Equal(HttpStatusCode.Forbidden, refused.StatusCode);
        Assert.Equal(["forbidden", "forbidden", ""], OutcomesIn(written));
        Assert.Equal(["forbidden", "1"], OutcomesIn(read));

        static IEnumerable<string> OutcomesIn(string json) =>
            JsonNode.Parse(json)!.AsArray().Select(one => $"{one!["code"] ?? one["value"]}");
    }

    private static async Task<string> TextOfAsync(Task<HttpResponseMessage> request)
    {
        using HttpResponseMessage response = await request;
        string text = await response.Content.ReadAsStringAsync();
        Assert.True(response.IsSuccessStatusCode, text);
        return text;
    }

    private static TopicStep Step(Kind kind) => new() { Kind = kind, Topic = "own/t", Consumer = "c" };

    private static bool MayWrite(params TopicStep[] steps) => May(Request.WriteFieldNumber, TopicCommand.Write(steps));

    private static bool May(int field, byte[] body) =>
        Permissions.Check(Caller, field, body, isKeyValue: true, out _) is null;

    private KvClient As(string user) => new(new ChorusClientOptions
    {
        Servers = [server.Process.Client],
        Keys = server.Keys.Open(user),
        Timeout = Waiting.Patience,
    });

    private sealed class WritingHandler : IJobHandler
    {
        public bool CanHang => false;

        public async Task<FailedAttempt?> HandleAsync(StoredMessage message, HeldJob job)
        {
            var effects = new CommitEffects(KeyEdit.ToCommand([new KeyEdit("own/k"u8.ToArray())]), []);
            var error = await Assert.ThrowsAsync<ClientException>(() => JobRunner.CommitAsync(job, effects).AsTask());
            return new FailedAttempt(error, IsFinal: false);
        }

        public void Retries(StoredMessage message, TimeSpan delay, FailedAttempt failure) => Assert.Fail(failure.Text);

        public void GaveUp(StoredMessage message, FailedAttempt failure) => Assert.Fail(failure.Text);

        public void Report(string? hindrance, ChorusClientException? outage)
        {
        }
    }
}
