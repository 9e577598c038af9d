using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>A worker with three places, whose requests and time the test controls.</summary>
public sealed class SharedTakeTests
{
    private readonly Host _host = new();
    private readonly List<HeldJob> _started = [];

    public SharedTakeTests()
    {
        new JobWorker(_host, new("jobs", "mail") { Concurrency = 3 }, _started.AddRange, _ => { }).Start();
        _host.RunEvents();
        _host.Answer(0);
    }

    [Fact]
    public void Commits_that_leave_together_share_a_take_whatever_the_order_of_their_replies()
    {
        CommitAll(bytes: 10);
        _host.RunEvents();
        Assert.Equal([0u, 0u, 3u], _host.Writes.Select(write => write.Steps[^1].Count));

        _host.Answer(2);
        _host.Answer(1);
        _host.Answer(0);

        Assert.Equal(6, _started.Count);
        Assert.Empty(_host.Writes);
    }

    [Fact]
    public void A_late_commit_holds_up_only_its_own_place()
    {
        CommitAll(bytes: 10);
        _host.RunEvents();

        _host.Answer(2);
        _host.Answer(1);
        _host.RunEvents();

        Assert.Equal(5, _started.Count);
        TopicStep settle = Assert.Single(Assert.Single(_host.Writes[1..]).Steps);
        Assert.Equal(JobReceipt.Types.Action.Refund, Assert.Single(settle.Receipts).Action);
    }

    [Fact]
    public void Large_commits_are_encoded_by_their_callers()
    {
        CommitAll(bytes: 500_000);

        Assert.Equal(3, _host.Writes.Count);
    }

    private void CommitAll(int bytes)
    {
        var bill = new TopicStep { Kind = Kind.Publish, Messages = ByteString.CopyFrom(new byte[bytes]) };
        foreach (HeldJob job in _started)
            job.Commit(new CommitEffects(null, [bill]), deadLetters: "", _ => { });
    }

    private sealed class Host : IMemberHost
    {
        private readonly Queue<Action> _events = [];

        public List<(IList<TopicStep> Steps, Action<ClientResult> Done)> Writes { get; } = [];

        public long NowMs => 0;

        // The test ends before a lease is renewed.
        public void After(long delayMs, Action action)
        {
            if (delayMs < 100)
                _events.Enqueue(action);
        }

        public void BeforeSending(Action action) => _events.Enqueue(action);

        public void Write(byte[] command, Action<ClientResult> done) =>
            Writes.Add((new StoreCommand(command).ReadTopicSteps()!.Steps, done));

        public void Read(byte[] query, Action<ClientResult> done) =>
            _events.Enqueue(() => done(ResultOf(new TopicPage { HasJobs = true })));

        public void RunEvents()
        {
            while (_events.TryDequeue(out Action? action))
                action();
        }

        public void Answer(int number)
        {
            (IList<TopicStep> steps, Action<ClientResult> done) = Writes[number];
            Writes.RemoveAt(number);
            var job = new TakenJob { Receipt = new(), Attempt = 1 };
            var taken = new TopicResult { Jobs = { Enumerable.Repeat(job, (int)steps[^1].Count) }, HasMore = true };
            done(ResultOf(new TopicReply { Results = { taken } }));
        }

        private static ClientResult ResultOf(IMessage reply) => new(Code.Ok, reply.ToByteArray(), 0, "", "");
    }
}
