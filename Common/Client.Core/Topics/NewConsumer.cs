using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Creates a consumer among trimmed messages, for the library, the shell and HTTP. The store itself begins each new
/// consumer at the oldest messages of the replicas.
/// </summary>
internal sealed class NewConsumer(TopicRequests requests, string name, string consumer)
{
    // Each may need a listing of a bucket.
    private const int PartitionsAtOnce = 8;

    /// <summary>Sends a step, and throws if it is refused.</summary>
    public Func<TopicStep, CancellationToken, Task> Apply { get; init; } =
        (step, cancellation) => requests.ApplyAsync(step, cancellation).AsTask();

    /// <summary>How long counting the omitted messages may delay the first join.</summary>
    public TimeSpan CountTime { get; init; } = TimeSpan.FromSeconds(2);

    /// <summary>Creates it with all partitions at the lowest of some offsets, so that a failure skips nothing.
    /// </summary>
    /// <param name="resets">A RESET for each partition.</param>
    /// <param name="cancellation">Ends the wait.</param>
    /// <returns>False if it exists: finding the offsets may have taken seconds.</returns>
    public async Task<bool> TryCreateAsync(IEnumerable<TopicStep> resets, CancellationToken cancellation)
    {
        if (!await IsMissingAsync(cancellation).ConfigureAwait(false))
            return false;
        var create = new TopicStep(resets.MinBy(reset => reset.Offset)!);
        create.ClearPartition();
        await Apply(create, cancellation).ConfigureAwait(false);
        return true;
    }

    /// <summary>Creates it at an offset for each partition, unless it exists.</summary>
    public Task CreateAtAsync(ulong topicId, IReadOnlyList<ulong> offsets, CancellationToken cancellation) =>
        CreateAtAsync(topicId, offsets, initial: offsets.Min(), cancellation);

    /// <summary>Creates it at the oldest messages of any server, unless it exists. Waits as a reader does.</summary>
    public async Task CreateInHistoryAsync(TopicInfo topic, DeliveryOptions options, CancellationToken cancellation)
    {
        if (!IsTrimmed(topic) || !await IsMissingAsync(cancellation).ConfigureAwait(false))
            return;
        var reading = new TopicReading(requests, name, options);
        ulong[] offsets = await ForEachPartitionAsync(
            topic, number => reading.ReaderOf(topic, number, 0).SeekAsync(topic.Partitions[number].First, cancellation))
            .ConfigureAwait(false);
        try
        {
            // A command takes only one RESET, so a crash or another member can leave partitions at the initial
            // offset. From 0, their readers find the oldest message themselves.
            await CreateAtAsync(topic.Id, offsets, initial: 0, cancellation).ConfigureAwait(false);
        }
        catch (TopicException error) when (error.Error == TopicError.Fenced)
        {
            // Another process has joined meanwhile.
        }
    }

    /// <summary>What it would omit, and a Logger has, as in "3 older messages"; null if nothing.</summary>
    public async Task<string?> DescribeOmittedAsync(TopicInfo topic, CancellationToken cancellation)
    {
        if (!IsTrimmed(topic) || !await IsMissingAsync(cancellation).ConfigureAwait(false))
            return null;
        var sources = new TopicSources(requests.Client, name);
        if (await sources.LoggersAsync(cancellation).ConfigureAwait(false) is not [_, ..] && !sources.ExpectsLogger)
            return null;
        ulong?[] firsts = await FindFirstsAsync(topic, sources, cancellation).ConfigureAwait(false);
        long count = topic.Partitions.Zip(firsts, (kept, first) => (long)kept.First - (long)(first ?? 0))
            .Sum(older => Math.Max(older, 0));
        string limit = firsts.Contains(null) ? "up to " : "";
        return count == 0 ? null : $"{limit}{count} older {(count == 1 ? "message" : "messages")}";
    }

    private static bool IsTrimmed(TopicInfo topic) =>
        !topic.Compacted && topic.Partitions.Any(range => range.First > 0);

    private static async Task<T[]> ForEachPartitionAsync<T>(TopicInfo topic, Func<int, ValueTask<T>> find)
    {
        List<T> found = [];
        foreach (int[] some in Enumerable.Range(0, topic.Partitions.Count).Chunk(PartitionsAtOnce))
            found.AddRange(await Task.WhenAll(some.Select(number => find(number).AsTask())).ConfigureAwait(false));
        return [.. found];
    }

    private async Task CreateAtAsync(
        ulong topicId, IReadOnlyList<ulong> offsets, ulong initial, CancellationToken cancellation)
    {
        TopicStep[] resets =
        [
            .. offsets.Select((offset, partition) => new TopicStep
            {
                Kind = TopicStep.Types.Kind.Reset,
                Topic = name,
                TopicId = topicId,
                Consumer = consumer,
                Partition = (uint)partition,
                Offset = offset,
            }),
        ];
        if (!await TryCreateAsync([new TopicStep(resets[0]) { Offset = initial }], cancellation).ConfigureAwait(false))
            return;
        await Task.WhenAll(resets.Where(reset => reset.Offset > initial).Select(reset => Apply(reset, cancellation)))
            .ConfigureAwait(false);
    }

    // Null for a partition whose first offset is not known.
    private async Task<ulong?[]> FindFirstsAsync(TopicInfo topic, TopicSources sources, CancellationToken cancellation)
    {
        using var timeout = new CancellationTokenSource(CountTime, requests.Time);
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(cancellation, timeout.Token);
        try
        {
            ReadResult[] starts = await ForEachPartitionAsync(
                topic, number => sources.Open().FindFirstAsync(topic.Id, number, ended.Token)).ConfigureAwait(false);
            return [.. starts.Select(start => start.GapEnd)];
        }
        catch (OperationCanceledException) when (!cancellation.IsCancellationRequested)
        {
            return new ulong?[topic.Partitions.Count];
        }
    }

    private async Task<bool> IsMissingAsync(CancellationToken cancellation) =>
        await requests.FindAsync(name, withConsumers: true, cancellation).ConfigureAwait(false) is { } topic
        && topic.Consumers.All(one => one.Name != consumer);
}
