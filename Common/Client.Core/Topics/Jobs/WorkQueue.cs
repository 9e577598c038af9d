using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>
/// What an operator does with one work queue, from <see cref="TopicClient.Queue"/>. Thread-safe.
/// </summary>
/// <remarks>
/// A job is named by the offset of its message, and by its partition if the topic has several. A refusal is a
/// <see cref="TopicException"/>. The calls for keys need a queue with order by key.
/// </remarks>
public sealed class WorkQueue
{
    private readonly TopicClient _topic;

    internal WorkQueue(TopicClient topic, string name)
    {
        _topic = topic;
        Name = name;
    }

    /// <summary>The name of its consumer.</summary>
    public string Name { get; }

    /// <summary>Counts its jobs and dead letters; null if the topic has no such work queue.</summary>
    public async Task<QueueDescription?> DescribeAsync(CancellationToken cancellation = default)
    {
        var query = new TopicQuery { Consumer = Name };
        TopicInfo? topic = await _topic.Requests.FindAsync(_topic.Name, query, cancellation).ConfigureAwait(false);
        return topic?.Consumers is [{ Shared: not null } consumer] ? new QueueDescription(consumer) : null;
    }

    /// <summary>Lists the jobs that were handed out and are not done, and then the dead ones, with their errors.
    /// </summary>
    /// <param name="status">Only these jobs; null for all.</param>
    /// <param name="cancellation">Ends the listing.</param>
    public async IAsyncEnumerable<JobDescription> ListJobsAsync(
        JobStatus? status = null, [EnumeratorCancellation] CancellationToken cancellation = default)
    {
        ConsumerAdmin admin = AdminFor(cancellation);
        string deadLetters = await admin.FindDeadLettersAsync().ConfigureAwait(false);
        string? state = status is null ? null : ListedJob.States[(int)status];
        await foreach (ListedJob job in admin.ListAsync(state, deadLetters).ConfigureAwait(false))
            yield return new JobDescription(job);
    }

    /// <summary>Hands out no more jobs. Those that are running may finish.</summary>
    public Task PauseAsync(CancellationToken cancellation = default) => AdminFor(cancellation).PauseAsync(pauses: true);

    /// <summary>Ends <see cref="PauseAsync"/>. Paused keys stay paused.</summary>
    public Task ResumeAsync(CancellationToken cancellation = default) =>
        AdminFor(cancellation).PauseAsync(pauses: false);

    /// <summary>Ends the delay of one job.</summary>
    public Task RetryAsync(long offset, int? partition = null, CancellationToken cancellation = default) =>
        AdminFor(cancellation).RetryAsync(PartitionOf(partition), OffsetOf(offset));

    /// <summary>Ends the delays of all jobs, and returns their number.</summary>
    public async Task<long> RetryAllAsync(CancellationToken cancellation = default) =>
        await AdminFor(cancellation).RetryAsync(partition: null, offset: null).ConfigureAwait(false);

    /// <summary>Makes a job that was handed out a dead letter. If it is running, its effects are refused.</summary>
    public async Task GiveUpAsync(long offset, int? partition = null, CancellationToken cancellation = default)
    {
        ConsumerAdmin admin = AdminFor(cancellation);
        string deadLetters = await admin.FindDeadLettersAsync().ConfigureAwait(false);
        await admin.GiveUpAsync(PartitionOf(partition), OffsetOf(offset), deadLetters).ConfigureAwait(false);
    }

    /// <summary>Gives a dead job back to this queue alone, under its old offset and with fresh attempts.</summary>
    /// <param name="offset">Of the job.</param>
    /// <param name="partition">Of the job.</param>
    /// <param name="toAllConsumers">
    /// Publishes its message again instead. That also works if the topic no longer has the original.
    /// </param>
    /// <param name="cancellation">Ends the wait.</param>
    public async Task ReplayAsync(
        long offset, int? partition = null, bool toAllConsumers = false, CancellationToken cancellation = default)
    {
        DeadJobs jobs = await OpenDeadJobsAsync(cancellation).ConfigureAwait(false);
        DeadLetter letter = await jobs.FindAsync(PartitionOf(partition), OffsetOf(offset)).ConfigureAwait(false);
        if (toAllConsumers)
        {
            jobs.CheckTarget(_topic.Name);
            await jobs.PublishAsync(letter, _topic.Name).ConfigureAwait(false);
            return;
        }
        try
        {
            jobs.CheckReopening();
            await jobs.ReopenAsync(letter).ConfigureAwait(false);
        }
        catch (NotReopenedException refusal)
        {
            throw new TopicException(
                TopicError.WrongOffset, $"{refusal.Message}. Pass toAllConsumers to publish the message again");
        }
    }

    /// <summary>Removes a dead letter without running its job. This cannot be undone.</summary>
    public async Task DiscardAsync(long offset, int? partition = null, CancellationToken cancellation = default)
    {
        DeadJobs jobs = await OpenDeadJobsAsync(cancellation).ConfigureAwait(false);
        DeadLetter letter = await jobs.FindAsync(PartitionOf(partition), OffsetOf(offset)).ConfigureAwait(false);
        await jobs.DiscardAsync(letter).ConfigureAwait(false);
    }

    /// <summary>Hands out no more jobs of a key, including future ones. Those that are running may finish.</summary>
    public Task PauseKeyAsync(string key, CancellationToken cancellation = default) =>
        AdminFor(cancellation).PauseKeyAsync(BytesOf(key), pauses: true);

    /// <summary>Lets a key go on. It also succeeds if the key is not paused.</summary>
    public Task ResumeKeyAsync(string key, CancellationToken cancellation = default) =>
        AdminFor(cancellation).PauseKeyAsync(BytesOf(key), pauses: false);

    /// <summary>Makes dead letters of all unfinished jobs that a key has now, also of running ones.</summary>
    /// <param name="key">If the purge fails or is cancelled, it stays paused until the next purge or resume.</param>
    /// <param name="discard">Drops the jobs instead. This cannot be undone.</param>
    /// <param name="cancellation">Ends the purge.</param>
    /// <returns>The number of jobs.</returns>
    public async Task<long> PurgeKeyAsync(string key, bool discard = false, CancellationToken cancellation = default)
    {
        ConsumerAdmin admin = AdminFor(cancellation);
        string deadLetters = await admin.FindDeadLettersAsync().ConfigureAwait(false);
        KeyPurge purge = await admin.PlanPurgeAsync(BytesOf(key), deadLetters).ConfigureAwait(false);
        await purge.RunAsync(discard).ConfigureAwait(false);
        return purge.Count;
    }

    /// <summary>Sets how many jobs of a key run at once. A missing queue is created with order by key.</summary>
    /// <param name="count">From 1, the default, to 1,024. With more than 1, the jobs of a key have no order.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public Task SetJobsPerKeyAsync(int count, CancellationToken cancellation = default)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(count, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(count, JobRules.CountMax);
        return AdminFor(cancellation).SetJobsPerKeyAsync(count);
    }

    private static ByteString BytesOf(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return ByteString.CopyFromUtf8(key);
    }

    private static ulong OffsetOf(long offset)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(offset);
        return (ulong)offset;
    }

    private static uint? PartitionOf(int? partition)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(partition ?? 0, nameof(partition));
        return (uint?)partition;
    }

    private ConsumerAdmin AdminFor(CancellationToken cancellation) =>
        new(_topic.Requests, _topic.Name, Name, cancellation);

    private async Task<DeadJobs> OpenDeadJobsAsync(CancellationToken cancellation)
    {
        ConsumerAdmin admin = AdminFor(cancellation);
        string deadLetters = await admin.FindDeadLettersAsync().ConfigureAwait(false);
        return await admin.OpenDeadJobsAsync(deadLetters).ConfigureAwait(false);
    }
}
