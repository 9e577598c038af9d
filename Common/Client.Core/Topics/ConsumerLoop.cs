using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Reads the partitions of one member in one loop, for <c>ConsumeAsync</c> and the command line.</summary>
internal sealed class ConsumerLoop(TopicClient client, string consumer, ConsumeOptions options)
{
    private readonly TopicReading _reading = new(client.Requests, client.Name, options);
    private readonly Dictionary<PartitionReader, OwnedPartition> _readers = [];
    private long? _failingSinceMs;

    /// <summary>Called once, when the cluster has accepted the member.</summary>
    public Action? OnJoined { get; set; }

    /// <summary>Hears what a new consumer omits, in place of the client's log.</summary>
    public Action<string>? OnOmitted { get; init; }

    /// <summary>
    /// Joins, delivers pages with their partitions, and leaves. The caller takes messages in hand with
    /// <see cref="OwnedPartition.TryBegin"/>, and has them until it asks for the next page.
    /// </summary>
    public async IAsyncEnumerable<(List<StoredMessage> Page, OwnedPartition Owned)> ReadAsync(
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        TopicInfo topic = await _reading.FindAsync(!options.StopAtEnd, cancellation).ConfigureAwait(false);
        if (!options.BeginsAtEnd)
            await _reading.PersistAsync(() => PrepareAsync(topic, cancellation), cancellation).ConfigureAwait(false);
        var poll = new PartitionPoll(cancellation);
        await using ConfiguredAsyncDisposable polling = poll.ConfigureAwait(false);
        var member = new RunningMember(client.Requests.Client, new MemberOptions(client.Name, consumer, options.Lease)
        {
            TopicId = topic.Id,
            BeginsAtEnd = options.BeginsAtEnd && !_reading.WasMissing,
        });
        try
        {
            while (true)
            {
                (MembershipStatus status, Task changed) = member.Observe();
                CheckProblems(status);
                Follow(status, topic, poll);
                if (options.StopAtEnd && poll.Count == 0 && status.IsSettled)
                    yield break;
                if (await NextAsync(poll, changed).ConfigureAwait(false) is not var (reader, page))
                    continue;
                OwnedPartition owned = _readers[reader];
                if (reader.Gap is var (from, until))
                    owned.SkipGap(from, until);
                ulong next = reader.Next;
                if (next < reader.Until)
                    poll.Add(reader);
                try
                {
                    yield return (page, owned);
                    owned.NoteDelivered(next);
                }
                finally
                {
                    owned.End();
                }
            }
        }
        finally
        {
            await member.LeaveAsync().ConfigureAwait(false);
        }
    }

    private async ValueTask<(PartitionReader, List<StoredMessage>)?> NextAsync(PartitionPoll poll, Task changed)
    {
        // Without a partition, only the member's timers can end the wait.
        using IDisposable? wait = poll.Count == 0 ? client.Requests.Context.Leases.BeginWait() : null;
        return await poll.NextAsync(changed).ConfigureAwait(false);
    }

    private async ValueTask<TopicInfo?> PrepareAsync(TopicInfo topic, CancellationToken cancellation)
    {
        var created = new NewConsumer(client.Requests, client.Name, consumer);
        if (options.IncludesHistory)
            await created.CreateInHistoryAsync(topic, options, cancellation).ConfigureAwait(false);
        else if (await created.DescribeOmittedAsync(topic, cancellation).ConfigureAwait(false) is { } omitted)
            (OnOmitted ?? LogOmitted)(omitted);
        return topic;
    }

    private void LogOmitted(string omitted) =>
        client.Requests.Context.Logger?.HistoryOmitted(consumer, client.Name, omitted);

    // Brings the readers in line with the member's partitions.
    private void Follow(MembershipStatus status, TopicInfo topic, PartitionPoll poll)
    {
        if (status.Assigned is not null)
        {
            OnJoined?.Invoke();
            OnJoined = null;
        }
        HashSet<OwnedPartition> gained = [.. status.Partitions];
        foreach ((PartitionReader reader, OwnedPartition owned) in _readers)
        {
            if (!gained.Remove(owned))
                _readers.Remove(reader);
        }
        poll.Remove(reader => !_readers.ContainsKey(reader));
        foreach (OwnedPartition owned in status.Partitions.Where(gained.Contains))
        {
            PartitionReader reader = _reading.ReaderOf(topic, owned);
            _readers[reader] = owned;
            poll.Add(reader);
        }
    }

    private void CheckProblems(MembershipStatus status)
    {
        if (status.Failure is { } failure)
            ExceptionDispatchInfo.Throw(failure);
        if (status.Outage is not { } error)
        {
            _failingSinceMs = null;
            return;
        }
        bool isRefusal = error is TopicException or ClientException { Result.Code: Code.Refused };
        if (isRefusal || (status.Assigned is null && !_reading.WaitsAtStart))
            ExceptionDispatchInfo.Throw(error);

        long now = client.Requests.Time.NowMs();
        _failingSinceMs ??= now;
        if (now - _failingSinceMs < options.Patience.TotalMilliseconds)
            return;
        _failingSinceMs = now;
        var outage = new TopicException(
            TopicError.Unavailable, $"consumer {consumer} cannot renew its lease: {error.Message}");
        (options.OnUnavailable ?? throw outage)(outage);
    }
}
