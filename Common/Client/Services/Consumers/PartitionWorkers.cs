using System.Runtime.ExceptionServices;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Runs a worker for each partition of a hosted consumer's member, and reports the member's health.</summary>
internal sealed class PartitionWorkers(ConsumerContext context, IDelivery delivery) : IConsumerWorkers
{
    private readonly Dictionary<OwnedPartition, PartitionWorker> _workers = [];
    private readonly object _commitsPart = new();
    private readonly TopicReading _reading = new(
        context.Requests, context.Topic.Name,
        new ConsumeOptions
        {
            IncludesHistory = context.Options.IncludesHistory,
            OnGap = context.Options.OnGap,
            OnUnavailable = static _ => { },
        });

    private RunningMember? _member;
    private Task? _left;
    private string _assigned = "";

    /// <inheritdoc/>
    public async Task RunAsync()
    {
        try
        {
            if (!context.Options.BeginsAtEnd)
                await context.PersistAsync(PrepareAsync, context.Stopping).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (context.Stopping.IsCancellationRequested)
        {
            return;
        }
        _member = new RunningMember(
            context.Requests.Client,
            new MemberOptions(context.Topic.Name, context.Name, context.Options.Lease)
            {
                BeginsAtEnd = context.Options.BeginsAtEnd,
                FinishTime = context.Options.Timeout,
                RetriesMessages = true,
            });
        context.Aborted.Register(_member.Abort);
        var stopping = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        context.Stopping.Register(stopping.SetResult);
        while (_workers.Count > 0 || _left is not { IsCompleted: true })
        {
            if (context.Stopping.IsCancellationRequested)
                _left ??= _member.LeaveAsync();
            (MembershipStatus status, Task changed) = _member.Observe();
            if (status.Failure is { } failure)
                ExceptionDispatchInfo.Throw(failure);
            Follow(status);
            Report(status);

            List<Task> events = [changed, .. _workers.Values.Select(worker => worker.Ended)];
            if (_left is not { IsCompleted: true } || _workers.Count == 0)
                events.Add(_left ?? stopping.Task);
            await Task.WhenAny(events).WaitAsync(context.Aborted).ConfigureAwait(false);
            await RemoveEndedAsync().ConfigureAwait(false);
        }
    }

    /// <inheritdoc/>
    public Task LeaveAsync() => _left ??= _member?.LeaveAsync() ?? Task.CompletedTask;

    private async ValueTask PrepareAsync()
    {
        CancellationToken stopping = context.Stopping;
        if (await context.Requests.PollAsync(context.Topic.Name, stopping).ConfigureAwait(false) is not { } topic)
            return;
        var created = new NewConsumer(context.Requests, context.Topic.Name, context.Name);
        // The caller repeats it, and shows the cause in the health check meanwhile.
        var hasty = new ReadOptions { Patience = TimeSpan.Zero };
        try
        {
            if (context.Options.IncludesHistory)
                await created.CreateInHistoryAsync(topic, hasty, stopping).ConfigureAwait(false);
            else if (await created.DescribeOmittedAsync(topic, stopping).ConfigureAwait(false) is { } omitted)
                context.Health.Omits(omitted);
        }
        catch (TopicException error) when (error.Error == TopicError.NoTopic)
        {
            throw TopicException.Unavailable(error.Message);
        }
    }

    private void Follow(MembershipStatus status)
    {
        foreach ((OwnedPartition partition, PartitionWorker worker) in _workers)
        {
            if (partition.IsLost)
                worker.Release();
        }
        foreach (OwnedPartition partition in status.Partitions)
        {
            if (_workers.ContainsKey(partition) || context.Stopping.IsCancellationRequested)
                continue;
            PartitionReader reader = _reading.ReaderOf(status.Topic!, partition);
            _workers[partition] = new PartitionWorker(context, reader, partition, delivery);
        }
    }

    private void Report(MembershipStatus status)
    {
        ConsumerHealth health = context.Health;
        string assigned = string.Join(", ", status.Assigned ?? []);
        if (assigned != _assigned)
            health.Assigned(assigned);
        _assigned = assigned;

        if (status.CommitOutage is { } commitOutage)
            health.Waits(_commitsPart, commitOutage.Message);
        else
            health.Clear(_commitsPart);

        if (status.HasLostLease)
            health.Waits(this, $"it has no lease: {status.Outage?.Message ?? "the renewal has taken too long"}");
        else if (status.Outage is { } outage)
            health.Waits(this, outage.Message);
        else if (status.AwaitsTopic)
            health.Waits(this, "the topic does not exist yet", isStalled: false);
        else if (status.IsPaused)
            health.Waits(this, JobRules.PausedText(context.Topic.Name, context.Name), isStalled: false);
        else if (status.AwaitsHandover)
            health.Set(this, "it waits for other members to hand over its partitions", isStalled: false);
        else if (status.Assigned is not null)
            health.Clear(this);
    }

    // The failure of a worker is that of the whole consumer.
    private async Task RemoveEndedAsync()
    {
        foreach ((OwnedPartition partition, PartitionWorker worker) in _workers.ToArray())
        {
            if (!worker.Ended.IsCompleted)
                continue;
            _workers.Remove(partition);
            worker.Dispose();
            await worker.Ended.ConfigureAwait(false);
        }
    }
}
