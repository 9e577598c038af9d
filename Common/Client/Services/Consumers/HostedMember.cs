using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Client;

/// <summary>Renews the lease of a hosted consumer, and runs a worker for each partition that it gets.</summary>
internal sealed class HostedMember(ConsumerContext context, IDelivery delivery)
{
    private readonly string _name = $"{Environment.ProcessId}-{Guid.NewGuid():N}"[..20];
    private readonly TimeSpan _interval = Min(context.Options.Lease / 3, TimeSpan.FromSeconds(1));
    private readonly Dictionary<uint, PartitionWorker> _workers = [];

    // Workers whose partitions have gone to other members.
    private readonly List<Task> _finishing = [];

    // A fetch that waits would make the time of a test cluster race, and so end the leases.
    private readonly TopicReading _reading = new(
        context.Requests, context.Topic.Name,
        new ReadOptions
        {
            StopAtEnd = context.Requests.Client is not RoutedClient,
            OnGap = context.Options.OnGap,
            OnUnavailable = static _ => { },
        });

    private bool _beginsAtEnd = context.Options.BeginsAtEnd;
    private TopicInfo? _topic;
    private ConsumerPosition[] _assigned = [];
    private Handover? _handover;
    private long _leaseEndMs = long.MinValue;

    /// <summary>Returns when the consumer is stopped and its workers have ended. Throws if it cannot go on.</summary>
    public async Task RunAsync()
    {
        while (!context.Stopping.IsCancellationRequested || _workers.Count > 0)
        {
            try
            {
                await RenewAsync().ConfigureAwait(false);
            }
            catch (TopicException error) when (error.Error == TopicError.NoTopic)
            {
                // It was deleted or restored, or has got more partitions.
                Follow([]);
                (_topic, _beginsAtEnd) = (null, false);
            }
            catch (ChorusClientException error) when (ConsumerContext.IsOutage(error))
            {
                // Another member may have the partitions by now, and would handle the same messages.
                bool hasExpired = Environment.TickCount64 >= _leaseEndMs;
                if (hasExpired)
                    Follow([]);
                bool hasLost = hasExpired && _leaseEndMs != long.MinValue;
                context.Health.Waits(this, hasLost ? $"it has no lease: {error.Message}" : error.Message);
            }
            await RestAsync().ConfigureAwait(false);
        }
    }

    /// <summary>Leaves the consumer once the workers have ended, or are aborted.</summary>
    public async Task LeaveAsync()
    {
        await Task.WhenAll(_workers.Values.Select(worker => worker.Ended)).WaitAsync(context.Aborted)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // If this fails, the lease ends by itself.
        if (_topic is not null)
        {
            await ((Task)context.Requests.TryAsync(StepOf(Kind.Leave), default).AsTask())
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static TimeSpan Min(TimeSpan one, TimeSpan other) => one < other ? one : other;

    private TopicStep StepOf(Kind kind) => new()
    {
        Kind = kind,
        Topic = context.Topic.Name,
        TopicId = _topic!.Id,
        Consumer = context.Name,
        Member = kind == Kind.Commit ? "" : _name,
    };

    private async Task RenewAsync()
    {
        if (_topic is null && !await TryOpenAsync().ConfigureAwait(false))
            return;
        TimeSpan lease = context.Options.Lease;
        await JoinAsync(lease).ConfigureAwait(false);
        if (_handover is not null && await _handover.IsOverAsync().ConfigureAwait(false))
        {
            // Again, for the offsets that the others have committed meanwhile.
            _handover = null;
            await JoinAsync(lease).ConfigureAwait(false);
        }
        if (_handover is null && !context.Stopping.IsCancellationRequested)
            StartWorkers();
        if (_handover is null)
            context.Health.Clear(this);
        else
            context.Health.Set(this, "it waits for other members to hand over its partitions", isStalled: false);

        // The new owners wait for further renewals. So a slow handler gets a longer lease, and no renewal.
        if (!await FinishAsync(_interval).ConfigureAwait(false))
        {
            TimeSpan longer = Min(lease + context.Options.Timeout, HostedConsumerOptions.LeaseMax);
            await JoinAsync(longer).ConfigureAwait(false);
            await FinishAsync(longer - lease).ConfigureAwait(false);
        }
        _finishing.Clear();
    }

    private async Task<bool> TryOpenAsync()
    {
        await DeadLetters.CheckAsync(context).ConfigureAwait(false);
        _topic = await context.Requests.FindAsync(context.Topic.Name, false, context.Stopping).ConfigureAwait(false);
        if (_topic is null)
            context.Health.Waits(this, "the topic does not exist yet", isStalled: false);
        _beginsAtEnd &= _topic is not null;
        return _topic is not null;
    }

    private async Task JoinAsync(TimeSpan lease)
    {
        TopicStep join = StepOf(Kind.Join);
        join.LeaseMs = (uint)lease.TotalMilliseconds;
        if (_beginsAtEnd)
            join.Offset = ulong.MaxValue;
        Follow([.. (await context.Requests.ApplyAsync(join, context.Aborted).ConfigureAwait(false)).Assigned]);
        _leaseEndMs = Environment.TickCount64 + join.LeaseMs;
    }

    private void Follow(ConsumerPosition[] assigned)
    {
        HashSet<(uint, ulong)> now = [.. assigned.Select(position => (position.Partition, position.Generation))];
        ConsumerPosition[] lost = [.. _assigned.Where(old => !now.Contains((old.Partition, old.Generation)))];
        foreach (PartitionWorker worker in lost.Select(old => _workers.GetValueOrDefault(old.Partition))
            .OfType<PartitionWorker>())
        {
            worker.Release();
            _finishing.Add(worker.Ended);
        }
        // Only a member that joins takes partitions from running ones; the others inherit from those that are gone.
        if (assigned.Length > 0 && lost.Length == _assigned.Length)
            _handover = new Handover(context, _name);
        if (lost.Length > 0 || assigned.Length != _assigned.Length)
            context.Health.Assigned(string.Join(", ", assigned.Select(position => position.Partition)));
        _assigned = assigned;
    }

    // A worker is removed before a renewal, so the offset of a partition without one is final.
    private void StartWorkers()
    {
        foreach (ConsumerPosition position in _assigned.Where(position => !_workers.ContainsKey(position.Partition)))
        {
            TopicStep commit = StepOf(Kind.Commit);
            (commit.Partition, commit.Generation, commit.From) =
                (position.Partition, position.Generation, position.Offset);
            PartitionReader reader = _reading.ReaderOf(_topic!, (int)position.Partition, position.Offset);
            _workers[position.Partition] = new PartitionWorker(context, reader, commit, delivery);
        }
    }

    private async Task<bool> FinishAsync(TimeSpan limit)
    {
        Task all = Task.WhenAll(_finishing);
        await all.WaitAsync(limit, context.Aborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return all.IsCompleted;
    }

    // Until the next renewal is due, or a worker ends.
    private async Task RestAsync()
    {
        Task due = Task.Delay(
            _handover is null && _topic is not null ? _interval : _interval / 5,
            _workers.Count > 0 ? context.Aborted : context.Stopping);
        await Task.WhenAny(_workers.Values.Select(worker => worker.Ended).Append(due)).ConfigureAwait(false);
        context.Aborted.ThrowIfCancellationRequested();
        foreach ((uint partition, PartitionWorker worker) in _workers.ToArray())
        {
            if (!worker.Ended.IsCompleted)
                continue;
            _workers.Remove(partition);
            worker.Dispose();
            await worker.Ended.ConfigureAwait(false);
        }
    }
}
