using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Queues;

/// <summary>The errors of jobs at a replica with a small memory quota.</summary>
public sealed class JobErrorQuotaTests
{
    [Theory]
    [InlineData(3_000)]
    [InlineData(30_000)]
    public async Task At_the_quota_or_beyond_their_share_of_it_jobs_are_released_without_their_errors(long quotaBytes)
    {
        using var folder = new TemporaryDirectory();
        using var replica = new RunningReplica(
            "a", folder.Path, change: options => options with { MemoryQuotaBytes = quotaBytes });
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = Waiting.Patience });
        await using var store = new KeyValueStore(client);
        await store.PublishAsync("t", 0);
        await store.PublishAsync("t", 1);
        await WriteAsync(Step(Kind.Share));
        TopicResult taken = await WriteAsync(new TopicStep(Step(Kind.Take)) { Count = 2, LeaseMs = 600_000 });
        string error = new('e', 1_000);

        foreach (JobReceipt receipt in taken.Jobs.Select(job => job.Receipt))
        {
            receipt.Action = JobReceipt.Types.Action.Release;
            receipt.AfterMs = 600_000;
            receipt.Error = JobErrors.Encode(error);
            await WriteAsync(new TopicStep(Step(Kind.Settle)) { Receipts = { receipt } });
        }

        List<JobDescription> jobs = await store.Topic("t").ListJobsAsync("c").ToListAsync();
        Assert.All(jobs, job => Assert.Equal(JobStatus.Delayed, job.Status));
        Assert.Equal([error, null], jobs.Select(job => job.Error));
        await replica.UntilAsync(status => status.StateBytes == 2_000, "the error is counted");

        async Task<TopicResult> WriteAsync(TopicStep step)
        {
            ClientResult result = await client.WriteAsync(TopicCommand.Write(step));
            Assert.Equal(Code.Ok, result.Code);
            return TopicReply.Parser.ParseFrom(result.Payload.Span).Results[0];
        }
    }

    private static TopicStep Step(Kind kind) => new() { Kind = kind, Topic = "t", Consumer = "c" };
}
