using Chorus.Common.Protocol;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;
using JobState = Chorus.Common.Protocol.TopicRecord.Types.Job.Types.State;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>
/// What an operator does with a consumer and its jobs, in every interface. The jobs of an ordered
/// consumer are the messages at its offsets. A refusal is a <see cref="TopicException"/>.
/// </summary>
internal sealed class ConsumerAdmin(
    TopicRequests requests, string topic, string consumer, CancellationToken cancellation)
{
    /// <summary>The lease of a job that an operator has claimed.</summary>
    public const uint ClaimMs = 30_000;

    private const string Cause = "an operator has given it up";

    /// <summary>The id that the topic must have; 0: any.</summary>
    public ulong TopicId { get; init; }

    /// <summary>The topic of a shared consumer's last dead letter, or else the default.</summary>
    public async Task<string> FindDeadLettersAsync() =>
        ConsumerIn(await DescribeAsync().ConfigureAwait(false)).Shared is { DeadLetters.Length: > 0 } shared
            ? shared.DeadLetters
            : JobRules.DeadLettersOf(topic, consumer);

    /// <summary>The jobs that were handed out and are not done: by state, within each page of open jobs.</summary>
    /// <param name="state">Only those in this state; null: all.</param>
    /// <param name="deadLetters">The dead-letter topic.</param>
    /// <param name="skipped">How many the caller skips. They may lack their errors, each of which costs a read.</param>
    public async IAsyncEnumerable<ListedJob> ListAsync(string? state, string deadLetters, int skipped = 0)
    {
        if (state != ListedJob.Dead)
        {
            await foreach (ListedJob job in ListOpenAsync(state, skipped).ConfigureAwait(false))
                yield return job;
        }
        else if (TopicId != 0)
        {
            // It throws if the topic is another one by now.
            await DescribeAsync().ConfigureAwait(false);
        }
        if (state is not (null or ListedJob.Dead))
            yield break;
        await foreach (DeadLetter letter in LettersIn(deadLetters).ReadAsync(0, cancellation).ConfigureAwait(false))
        {
            yield return new ListedJob(ListedJob.Dead, letter.Origin.Partition, letter.Origin.Offset)
            {
                Attempt = letter.Origin.Attempts,
                Died = TimeOf(letter.First.TimeMicros),
                Error = letter.Origin.Cause,
                Letter = letter.First.Offset,
            };
        }
    }

    public Task PauseAsync(bool pauses) => ApplyAsync(StepOf(pauses ? Kind.Pause : Kind.Unpause));

    /// <summary>Pauses or resumes one key of a queue with order by key.</summary>
    public async Task PauseKeyAsync(ByteString key, bool pauses)
    {
        if (pauses && MayBeCut(key))
            RefuseIfListed(await DescribeAsync().ConfigureAwait(false), key);
        await ApplyAsync(new TopicStep(StepOf(pauses ? Kind.PauseKey : Kind.ResumeKey)) { JobKey = key })
            .ConfigureAwait(false);
        // If it is still listed, it was certainly not the key itself, so this can cover escapes too.
        if (!pauses && (MayBeCut(key) || key.Span.Contains((byte)'\\')))
            RefuseIfListed(await DescribeAsync().ConfigureAwait(false), key, onlyPaused: true);
    }

    /// <summary>Prepares the purge of the jobs that a key has now.</summary>
    /// <param name="key">The key.</param>
    /// <param name="deadLetters">The dead-letter topic.</param>
    /// <param name="ends">To go on with an earlier purge, its <see cref="KeyPurge.Ends"/>.</param>
    public async Task<KeyPurge> PlanPurgeAsync(ByteString key, string deadLetters, IEnumerable<ulong>? ends = null)
    {
        TopicInfo found = await DescribeAsync().ConfigureAwait(false);
        if (MayBeCut(key))
            RefuseIfListed(found, key);
        var claim = new TopicStep(StepOf(Kind.ClaimKey))
        {
            JobKey = key,
            LeaseMs = ClaimMs,
            Ends = { ends ?? found.Partitions.Select(partition => partition.End) },
        };
        return new KeyPurge(requests, claim, OwnTopicOf(LettersIn(deadLetters)), cancellation);
    }

    /// <summary>Sets how many jobs of a key run at once. A missing queue is created with order by key.</summary>
    public async Task SetJobsPerKeyAsync(int count)
    {
        await ApplyAsync(StepOf(Kind.ShareByKey)).ConfigureAwait(false);
        await ApplyAsync(new TopicStep(StepOf(Kind.SetJobsPerKey)) { Count = (uint)count }).ConfigureAwait(false);
    }

    /// <summary>Ends the delay of one job, or of all, and returns their number.</summary>
    public async Task<uint> RetryAsync(uint? partition, ulong? offset)
    {
        TopicStep retry = StepOf(Kind.Retry);
        if (offset is not null)
            retry = StepOf(Kind.Retry, await DescribeAsync().ConfigureAwait(false), partition, offset.Value);
        else if (partition is not null)
            retry.Partition = partition.Value;
        return (await ApplyAsync(retry).ConfigureAwait(false)).RetriedJobs;
    }

    /// <summary>Makes a job a dead letter. If it is running, the effects of that attempt are not applied.</summary>
    public async Task GiveUpAsync(uint? partition, ulong offset, string deadLetters)
    {
        TopicInfo found = await DescribeAsync().ConfigureAwait(false);
        TopicStep place = StepOf(Kind.Unknown, found, partition, offset);
        DeadLetterTopic letters = OwnTopicOf(LettersIn(deadLetters));
        if (ConsumerIn(found).Shared is null)
            await GiveUpMessageAsync(found, place, letters).ConfigureAwait(false);
        else
            await GiveUpJobAsync(place, letters).ConfigureAwait(false);
    }

    /// <summary>What can be done with the consumer's letters in a dead-letter topic.</summary>
    public async Task<DeadJobs> OpenDeadJobsAsync(string deadLetters)
    {
        TopicInfo found = await DescribeAsync(new TopicQuery { Consumers = true }).ConfigureAwait(false);
        return new DeadJobs(requests, found, consumer, LettersIn(deadLetters), cancellation) { TopicId = TopicId };
    }

    /// <summary>The partition of a job, which need not be named if the topic has only one.</summary>
    public static uint PartitionIn(TopicInfo found, uint? partition)
    {
        int count = found.Partitions.Count;
        if (partition < count || (partition is null && count == 1))
            return partition ?? 0;
        throw new TopicException(
            TopicError.NoPartition, $"topic {found.Name} has {Plural.Of(count, "partition")}; name that of the job");
    }

    private static DateTimeOffset TimeOf(long micros) => DateTimeOffset.FromUnixTimeMilliseconds(micros / 1_000);

    private static string NameOf(JobState state) => state switch
    {
        JobState.Leased => ListedJob.Running,
        JobState.Delayed => ListedJob.Delayed,
        _ => ListedJob.Waiting,
    };

    private static TopicException NoJob(TopicStep place, string why) =>
        new(TopicError.NoJob, $"job {place.Offset} of partition {place.Partition} {why}");

    private static bool MayBeCut(ByteString key) => key.Length > JobRules.LabelBytesMax && key.Span.EndsWith("..."u8);

    private void RefuseIfListed(TopicInfo found, ByteString key, bool onlyPaused = false)
    {
        if (ConsumerIn(found).Shared?.Jobs?.ByKey is not { } keys)
            return;
        string text = key.ToStringUtf8();
        if (keys.Paused.Concat(onlyPaused ? [] : keys.Longest).Any(one => one.Key == text))
        {
            throw new TopicException(
                TopicError.NoJob,
                $"that is not the key: listings cut a key after {JobRules.LabelBytesMax} bytes, and escape its control "
                    + "characters. Give the key itself");
        }
    }

    private DeadLetterTopic LettersIn(string name) => new(requests, name, topic, consumer);

    private DeadLetterTopic OwnTopicOf(DeadLetterTopic letters) => letters.Name == topic
        ? throw new TopicException(TopicError.Other, "the dead letters need a topic of their own")
        : letters;

    private TopicStep StepOf(Kind kind) => new() { Kind = kind, Topic = topic, TopicId = TopicId, Consumer = consumer };

    private TopicStep StepOf(Kind kind, TopicInfo found, uint? partition, ulong offset) =>
        new(StepOf(kind)) { TopicId = found.Id, Partition = PartitionIn(found, partition), Offset = offset };

    private Task<TopicInfo> DescribeAsync() => DescribeAsync(new TopicQuery { Consumers = true, Consumer = consumer });

    private async Task<TopicInfo> DescribeAsync(TopicQuery query)
    {
        TopicInfo found = await requests.PollAsync(topic, query, cancellation).ConfigureAwait(false)
            ?? throw new TopicException(TopicError.NoTopic, $"there is no topic {topic}");
        return TopicId == 0 || TopicId == found.Id
            ? found
            : throw new TopicException(TopicError.NoTopic, $"topic {topic} no longer has the id {TopicId}");
    }

    private ConsumerInfo ConsumerIn(TopicInfo found) => found.Consumers.FirstOrDefault(one => one.Name == consumer)
        ?? throw new TopicException(TopicError.NoConsumer, $"topic {topic} has no consumer {consumer}");

    private async IAsyncEnumerable<ListedJob> ListOpenAsync(string? state, int skipped)
    {
        var query = new TopicQuery { Consumers = true, Consumer = consumer, OpenJobs = true };
        do
        {
            TopicInfo found = await DescribeAsync(query).ConfigureAwait(false);
            IEnumerable<ListedJob> open = OpenJobsIn(found)
                .Where(job => state is null || job.State == state)
                .OrderBy(job => Array.IndexOf(ListedJob.States, job.State));
            foreach (ListedJob[] page in open.Chunk(JobErrors.QueriedMax))
            {
                skipped -= page.Length;
                foreach (ListedJob job in skipped >= 0 ? page : await AddErrorsAsync(found, page).ConfigureAwait(false))
                    yield return job;
            }
            query.JobsFrom = found.OpenJobs?.Next;
        }
        while (query.JobsFrom is not null);
    }

    private IEnumerable<ListedJob> OpenJobsIn(TopicInfo found)
    {
        ConsumerInfo info = ConsumerIn(found);
        if (info.Shared is null)
        {
            string state = TopicDescription.MembersOf(info) > 0 && !info.Paused ? ListedJob.Running : ListedJob.Waiting;
            return from position in info.Positions
                   where TopicDescription.LagOf(found, position) > 0
                   select new ListedJob(state, position.Partition, position.Offset);
        }
        return found.OpenJobs.Jobs.Select(job => new ListedJob(NameOf(job.State), job.Partition, job.Offset)
        {
            Attempt = job.Attempts,
            Due = job.DueMicros > 0 ? TimeOf(job.DueMicros) : null,
        });
    }

    private async Task<ListedJob[]> AddErrorsAsync(TopicInfo found, ListedJob[] jobs)
    {
        if (jobs.Length == 0 || ConsumerIn(found).Shared is null)
            return jobs;
        var query = new TopicQuery
        {
            Consumer = consumer,
            ErrorsOf = { jobs.Select(job => new JobReceipt { Partition = job.Partition, Offset = job.Offset }) },
        };
        TopicInfo? answer = await requests.PollAsync(topic, query, cancellation).ConfigureAwait(false);
        Dictionary<(uint, ulong), string> errors = (answer?.OpenJobs ?? new OpenJobs()).Jobs
            .Where(job => !job.Error.IsEmpty)
            .ToDictionary(job => (job.Partition, job.Offset), job => JobErrors.Decode(job.Error));
        return [.. jobs.Select(job => job with { Error = errors.GetValueOrDefault((job.Partition, job.Offset)) })];
    }

    private async Task GiveUpJobAsync(TopicStep place, DeadLetterTopic letters)
    {
        var query = new TopicQuery { Consumer = consumer };
        query.ErrorsOf.Add(new JobReceipt { Partition = place.Partition, Offset = place.Offset });
        TopicRecord.Types.Job? open = (await DescribeAsync(query).ConfigureAwait(false)).OpenJobs.Jobs.FirstOrDefault();
        string cause = open is { Error.IsEmpty: false }
            ? $"{Cause}; its last error: {JobErrors.Decode(open.Error)}"
            : Cause;
        var claim = new TopicStep(place) { Kind = Kind.Claim, LeaseMs = ClaimMs };
        JobReceipt receipt = (await ApplyAsync(claim).ConfigureAwait(false)).Jobs[0].Receipt;
        try
        {
            var ack = new TopicStep(StepOf(Kind.Settle)) { Receipts = { receipt }, DeadLetters = letters.Name };
            StoredMessage job = await ReadAsync(place).ConfigureAwait(false);
            TopicStep[] publishes =
                await letters.PrepareAsync(job, cause, open?.Attempts, cancellation).ConfigureAwait(false);
            await ApplyAsync([ack, .. publishes]).ConfigureAwait(false);
        }
        catch (ChorusClientException)
        {
            // If this fails too, the lease runs out.
            receipt.Action = JobAction.Refund;
            Task refund = ApplyAsync(new TopicStep(StepOf(Kind.Settle)) { Receipts = { receipt } });
            await refund.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }

    private async Task GiveUpMessageAsync(TopicInfo found, TopicStep place, DeadLetterTopic letters)
    {
        ConsumerPosition position = ConsumerIn(found).Positions[(int)place.Partition];
        if (position.Offset != place.Offset)
            throw NoJob(place, $"is not the next one: consumer {consumer} is ordered, and stands at {position.Offset}");
        // This also finds out, before anything is changed, whether the cluster has the version for the last step.
        await ApplyAsync(new TopicStep(place) { Kind = Kind.Mark }).ConfigureAwait(false);
        var commit = new TopicStep(place)
        {
            Kind = Kind.Commit,
            Generation = position.Generation,
            From = place.Offset,
            Offset = place.Offset + 1,
        };
        StoredMessage message = await ReadAsync(place).ConfigureAwait(false);
        TopicStep[] publishes = [];
        // Compaction may have removed the message, and the next one has done nothing wrong.
        bool isHole = (ulong)message.Offset != place.Offset;
        if (isHole)
            commit.Offset = (ulong)message.Offset;
        else
            publishes = await letters.PrepareAsync(message, Cause, attempts: null, cancellation).ConfigureAwait(false);
        await ApplyAsync([commit, .. publishes]).ConfigureAwait(false);
        // The owner would go on retrying the message.
        await RetryAsync(place.Partition, offset: null).ConfigureAwait(false);
        if (isHole)
            throw NoJob(place, $"was removed by compaction; consumer {consumer} now stands at {message.Offset}");
    }

    private async Task<StoredMessage> ReadAsync(TopicStep place)
    {
        List<StoredMessage> page = await new TopicReading(requests, topic, new ReadOptions { StopAtEnd = true })
            .ReadAsync(TopicPosition.At((long)place.Offset), (int)place.Partition, cancellation)
            .FirstOrDefaultAsync(one => one.Count > 0).ConfigureAwait(false)
            ?? throw NoJob(place, "does not exist");
        return page[0];
    }

    // Returns the result of the last step.
    private async Task<TopicResult> ApplyAsync(params TopicStep[] steps)
    {
        TopicReply reply = (await requests.TryAsync([], steps, cancellation).ConfigureAwait(false)).Reply!;
        return reply.Failure == Failure.None ? reply.Results[^1] : throw TopicException.Of(reply);
    }
}
