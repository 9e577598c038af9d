using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>One member of a consumer: renews its lease, and reads the partitions that the cluster gives it.</summary>
#pragma warning disable CA1001 // the semaphore never makes a wait handle
internal sealed class ConsumerMembership(TopicClient client, string consumer, ConsumeOptions options)
{
    private const double RenewMsMax = 2_000;

    private readonly TopicReading _reading = new(client.Requests, client.Name, options);
    private readonly Dictionary<PartitionReader, (uint Number, OwnedPartition Owned)> _readers = [];
    private readonly string _member = $"{Environment.ProcessId}-{Guid.NewGuid():N}"[..20];
    private readonly SemaphoreSlim _renewing = new(1);
    private readonly double _renewMs = Math.Min(options.Lease.TotalMilliseconds / 3, RenewMsMax);
    private volatile TaskCompletionSource _changed = NewSignal();
    private volatile TopicResult? _assignment;
    private volatile Exception? _failure;
    private volatile bool _mustRenew;
    private TopicInfo _topic = new();
    private long? _failingSinceMs;

    /// <summary>Joins, delivers pages with the partition that commits them, and leaves.</summary>
    public async IAsyncEnumerable<(List<StoredMessage> Page, OwnedPartition Owned)> ReadAsync(
        [EnumeratorCancellation] CancellationToken cancellation)
    {
        _topic = await _reading.FindAsync(!options.StopAtEnd, cancellation).ConfigureAwait(false);
        var poll = new PartitionPoll(cancellation);
        await using ConfiguredAsyncDisposable polling = poll.ConfigureAwait(false);
        using var stop = new CancellationTokenSource();
        Task renewals = Task.CompletedTask;
        try
        {
            _assignment = await _reading
                .BeginAsync(() => client.Requests.ApplyAsync(StepOf(Kind.Join), cancellation), cancellation)
                .ConfigureAwait(false);
            renewals = RenewRegularlyAsync(stop.Token);
            // Counted beside the clock, because a test cluster's time passes in these waits.
            for (double waitedMs = 0; ;)
            {
                Task changed = (_changed = NewSignal()).Task;
                if (_mustRenew || waitedMs >= _renewMs)
                {
                    waitedMs = 0;
                    await RenewAsync(cancellation).ConfigureAwait(false);
                }
                Follow(poll);
                if (options.StopAtEnd && poll.Count == 0 && !_mustRenew)
                    yield break;
                if (await poll.NextAsync(changed).ConfigureAwait(false) is not var (reader, page))
                    continue;
                (uint number, OwnedPartition owned) = _readers[reader];
                if (reader.Gap is var (from, until))
                    await owned.SkipAsync(from, until, cancellation).ConfigureAwait(false);
                waitedMs += page.Count == 0 ? (double)reader.WaitMs / (poll.Count + 1) : 0;
                if (!options.StopAtEnd || reader.Next < _topic.Partitions[(int)number].End)
                    poll.Add(reader);
                yield return (page, owned);
            }
        }
        finally
        {
            await stop.CancelAsync().ConfigureAwait(false);
            await renewals.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await LeaveAsync().ConfigureAwait(false);
        }
    }

    private static TaskCompletionSource NewSignal() => new(TaskCreationOptions.RunContinuationsAsynchronously);

    private TopicStep StepOf(Kind kind)
    {
        var step = new TopicStep
        {
            Kind = kind,
            Topic = client.Name,
            TopicId = _topic.Id,
            Consumer = consumer,
            Member = kind == Kind.Commit ? "" : _member,
        };
        if (kind == Kind.Join)
            step.LeaseMs = (uint)Math.Clamp(options.Lease.TotalMilliseconds, 0, uint.MaxValue);
        if (kind == Kind.Join && options.BeginsAtEnd && !_reading.WasMissing)
            step.Offset = ulong.MaxValue;
        return step;
    }

    // Brings the readers in line with the newest assignment.
    private void Follow(PartitionPoll poll)
    {
        if (_failure is { } failure)
            System.Runtime.ExceptionServices.ExceptionDispatchInfo.Throw(failure);
        if (Interlocked.Exchange(ref _assignment, null) is not { } assignment)
            return;
        Dictionary<uint, ConsumerPosition> added = assignment.Assigned.ToDictionary(position => position.Partition);
        foreach ((PartitionReader reader, (uint number, OwnedPartition owned)) in _readers.ToArray())
        {
            if (!owned.IsLost && added.GetValueOrDefault(number)?.Generation == owned.Generation)
                added.Remove(number);
            else
                owned.IsLost = _readers.Remove(reader);
        }
        poll.Remove(reader => !_readers.ContainsKey(reader));
        foreach (ConsumerPosition position in added.Values)
        {
            TopicStep commit = StepOf(Kind.Commit);
            (commit.Partition, commit.Generation, commit.From) =
                (position.Partition, position.Generation, position.Offset);
            PartitionReader reader = _reading.ReaderOf(_topic, (int)position.Partition, position.Offset);
            _readers[reader] = (position.Partition, new OwnedPartition(client, commit, AskAgain));
            poll.Add(reader);
        }
    }

    private void AskAgain()
    {
        _mustRenew = true;
        _changed.TrySetResult();
    }

    // In the background, so that a slow handler does not lose its partitions.
    private async Task RenewRegularlyAsync(CancellationToken stop)
    {
        while (_failure is null)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(_renewMs), stop).ConfigureAwait(false);
            await RenewAsync(stop).ConfigureAwait(false);
            _changed.TrySetResult();
        }
    }

    private async Task RenewAsync(CancellationToken cancellation)
    {
        await _renewing.WaitAsync(cancellation).ConfigureAwait(false);
        bool wasNeeded = _mustRenew;
        _mustRenew = false;
        try
        {
            _assignment = await client.Requests.ApplyAsync(StepOf(Kind.Join), cancellation).ConfigureAwait(false);
            _failingSinceMs = null;
        }
        catch (ChorusClientException error)
        {
            _mustRenew |= wasNeeded;
            NoteFailure(error);
        }
        finally
        {
            _renewing.Release();
        }
    }

    private void NoteFailure(ChorusClientException error)
    {
        long now = Environment.TickCount64;
        _failingSinceMs ??= now;
        if (error is TopicException or ClientException { Result.Code: Code.BadRequest or Code.Refused })
            _failure = error;
        else if (now - _failingSinceMs >= options.Patience.TotalMilliseconds)
        {
            _failingSinceMs = now;
            var outage = new TopicException(
                TopicError.Unavailable, $"consumer {consumer} cannot renew its lease: {error.Message}");
            if (options.OnUnavailable is { } report)
                report(outage);
            else
                _failure = outage;
        }
    }

    private async Task LeaveAsync()
    {
        foreach ((uint _, OwnedPartition owned) in _readers.Values)
            owned.IsLost = true;
        try
        {
            await client.Requests.TryAsync(StepOf(Kind.Leave), default).ConfigureAwait(false);
        }
        catch (Exception error) when (error is ChorusClientException or ObjectDisposedException)
        {
            // The lease ends by itself.
        }
    }
}
