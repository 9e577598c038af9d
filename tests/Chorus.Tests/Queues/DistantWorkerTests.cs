using System.Collections.Concurrent;
using Chorus.Common.Client;
using Chorus.Tests.Log;

namespace Chorus.Tests.Queues;

/// <summary>A worker whose messages need longer than a lease to cross its link.</summary>
public sealed class DistantWorkerTests : IDisposable
{
    private const int BytesPerSecond = 50_000;
    private const int MessageBytes = 6 * BytesPerSecond;
    private const string Letters = "letters";

    private static readonly WorkerOptions Options =
        new("jobs", "c") { Concurrency = 3, Tries = 1, Lease = TimeSpan.FromSeconds(4) };

    private readonly TemporaryDirectory _folder = new();
    private readonly RunningReplica _replica;
    private readonly SlowLink _link;

    public DistantWorkerTests()
    {
        _replica = new RunningReplica("a", _folder.Path);
        _link = new SlowLink(_replica.Client.Port, BytesPerSecond);
    }

    public void Dispose()
    {
        _link.Dispose();
        _replica.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task No_lease_lapses_while_a_job_or_its_dead_letter_is_under_way()
    {
        await using var near = new KeyValueStore(Waiting.PatientOptions(_replica.ClientAddress));
        await using var nearClient = new ChorusClient(Waiting.PatientOptions(_replica.ClientAddress));
        await using var far = new ChorusClient(Waiting.PatientOptions(_link.Address) with { ListedServersOnly = true });
        using var stop = new CancellationTokenSource();
        Handler distant = new(), rival = new();
        Task Work(ChorusClient client, Handler handler) =>
            new JobRunner(new(client.Routed), Options, Letters, handler).RunAsync(stop.Token, stop.Token);
        await near.Topic(Options.Topic).CreateAsync(new TopicOptions { Partitions = 1 });
        await near.Topic(Options.Topic).PublishAsync(new byte[MessageBytes]);

        Task working = Work(far, distant);
        Waiting.Poll(() => _link.Bytes > MessageBytes / 10, "the first job is on its way");
        // The response to this job's take must not wait behind the first job.
        await near.Topic(Options.Topic).PublishAsync(new byte[1]);
        Waiting.Poll(() => _link.Bytes > MessageBytes / 2, "the second job is taken");
        Task waiting = Work(nearClient, rival);
        Waiting.Poll(() => distant.Dead.Count + rival.Dead.Count == 2, "both jobs are dead letters");
        await stop.CancelAsync();
        await Task.WhenAll(working, waiting);

        Assert.Equal([Handler.Cause, Handler.Cause], distant.Dead.Concat(rival.Dead));
    }

    private sealed class Handler : IJobHandler
    {
        public const string Cause = "the handler has seen it";

        public ConcurrentQueue<string> Dead { get; } = [];

        public bool CanHang => false;

        public Task<FailedAttempt?> HandleAsync(StoredMessage message, HeldJob job) =>
            Task.FromResult<FailedAttempt?>(FailedAttempt.Of(Cause));

        public void Retries(StoredMessage message, TimeSpan delay, FailedAttempt failure) => Assert.Fail(failure.Text);

        public void GaveUp(StoredMessage message, FailedAttempt failure) => Dead.Enqueue(failure.Cause);

        public void Report(string? hindrance, ChorusClientException? outage)
        {
        }
    }
}
