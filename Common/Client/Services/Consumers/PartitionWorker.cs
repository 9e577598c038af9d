using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Delivers the messages of one partition in order, until it is lost or the consumer stops.</summary>
internal sealed class PartitionWorker : IDisposable
{
    // How long synchronous handlers of one partition keep a thread of the pool while other work waits for one.
    private const long TurnMs = 20;

    // Between fetches that do not wait at the server, because the client's timeout is too short for that.
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(20);

    // The least first delay after a failure that uses no try, and so can repeat without end.
    private static readonly TimeSpan OutageDelay = TimeSpan.FromMilliseconds(100);

    // A handler that keeps postponing by zero must not keep its thread.
    private static readonly TimeSpan PostponementMin = TimeSpan.FromMilliseconds(1);

    private readonly ConsumerContext _context;
    private readonly PartitionReader _reader;
    private readonly OwnedPartition _partition;
    private readonly IDelivery _delivery;
    private readonly RetrySchedule _retries;
    private readonly CancellationTokenSource _released;

    /// <summary>Starts it.</summary>
    public PartitionWorker(
        ConsumerContext context, PartitionReader reader, OwnedPartition partition, IDelivery delivery)
    {
        _context = context;
        _reader = reader;
        _partition = partition;
        _delivery = delivery;
        HostedConsumerOptions options = context.Options;
        _retries = new RetrySchedule(options.Tries, options.RetryDelay, options.RetryFor, keepsOrder: true);
        _released = CancellationTokenSource.CreateLinkedTokenSource(context.Stopping);
        Ended = Task.Run(RunAsync);
    }

    /// <summary>Ends after its last message. A failure is that of the whole consumer.</summary>
    public Task Ended { get; }

    /// <summary>Ends its waits for a page or a retry, because the partition is lost.</summary>
    public void Release() => _ = _released.CancelAsync();

    /// <inheritdoc/>
    public void Dispose() => _released.Dispose();

    private async Task RunAsync()
    {
        CancellationToken released = _released.Token;
        try
        {
            while (!_partition.IsLost)
            {
                List<StoredMessage> page =
                    await _context.PersistAsync(() => ReadAsync(released), released).ConfigureAwait(false);
                if (_reader.Gap is var (from, until))
                    _partition.SkipGap(from, until);
                await DeliverAsync(page, released).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (released.IsCancellationRequested)
        {
            // The usual end.
        }
        catch (TopicException error) when (error.Error == TopicError.NoTopic)
        {
            // The member hears of it when it renews its lease.
            await Task.Delay(ConsumerContext.Pause, _context.Time, CancellationToken.None).ConfigureAwait(false);
        }
        finally
        {
            _context.Health.Clear(this);
            _partition.Release();
        }
    }

    private async Task DeliverAsync(List<StoredMessage> page, CancellationToken released)
    {
        long turnEndMs = RunningCalls.HandlerTime.NowMs() + TurnMs;
        foreach (StoredMessage message in page)
        {
            if (RunningCalls.HandlerTime.NowMs() >= turnEndMs)
            {
                await Task.Yield();
                turnEndMs = RunningCalls.HandlerTime.NowMs() + TurnMs;
            }
            released.ThrowIfCancellationRequested();
            if (!_partition.TryBegin((ulong)message.Offset + 1))
                return;
            var claim = new PartitionClaim(_partition, message.Offset, _context.Aborted);
            try
            {
                await DeliverAsync(message, claim, released).ConfigureAwait(false);
            }
            finally
            {
                _context.Health.Clear(claim);
                _partition.End();
            }
        }
    }

    // Returns when the message is handled or a dead letter, or its partition is lost.
    private async Task DeliverAsync(StoredMessage message, PartitionClaim claim, CancellationToken released)
    {
        CrashWatch? watch = _partition.Assignment.Watch;
        int crashes = watch?.Offset == (ulong)message.Offset ? (int)watch.Crashes : 0;
        // The first crash may be that of another partition's handler.
        if (crashes >= Math.Max(2, _context.Options.Tries ?? WorkerOptions.DefaultTries))
        {
            FailedAttempt crash = FailedAttempt.Of($"the process has crashed {crashes} times while it handled this");
            await GiveUpAsync(message, claim, crash, crashes).ConfigureAwait(false);
            return;
        }
        int attempt = 1 + crashes;
        for (int failures = 0, outages = 0; ;)
        {
            FailedAttempt? failure = watch.Suspects((ulong)message.Offset)
                ? await TryMarkedAsync(message, attempt, claim, runsAlone: crashes > 0, released).ConfigureAwait(false)
                : await _delivery.TryAsync(message, attempt, claim, released).ConfigureAwait(false);
            if (failure is null)
            {
                _context.Health.Succeeded();
                return;
            }
            if (failure.Postponement is { } postponement)
            {
                _context.Health.Clear(claim);
                if (await TryAwaitAsync(RetrySchedule.Max(postponement, PostponementMin)).ConfigureAwait(false))
                    continue;
                return;
            }
            TopicResponses.ThrowIfRoleExcludesEffects(failure.Error);
            // What the handler needs may be stopping, too.
            bool counts = failure.Counts && !_context.Stopping.IsCancellationRequested;
            if (failure.IsFinal || (counts && attempt >= _retries.Tries))
            {
                await GiveUpAsync(message, claim, failure, attempt).ConfigureAwait(false);
                return;
            }
            TimeSpan delay = _retries.DelayAfter(++failures, failure.Delay, Random.Shared.NextDouble());
            if (counts)
                attempt++;
            else
                delay = RetrySchedule.Max(delay, WorkerOptions.DelayAfter(++outages, OutageDelay));
            _context.Health.Retries(claim, message, delay, failure.Error);
            if (!await TryAwaitAsync(delay).ConfigureAwait(false))
                return;
        }

        // False if the partition is lost meanwhile.
        async Task<bool> TryAwaitAsync(TimeSpan delay)
        {
            // Operators name the message by the stored offset, which may lie in the hole before it.
            if (message.IsCompacted)
                _partition.CommitLater((ulong)message.Offset);
            using (_context.Activity?.BeginRetryDelay(message.Partition, delay))
                await Task.Delay(delay, _context.Time, released).ConfigureAwait(false);
            return claim.TryBegin();
        }
    }

    // Tells the cluster of the call, so that a crash counts against this message and no other.
    private async Task<FailedAttempt?> TryMarkedAsync(
        StoredMessage message, int attempt, PartitionClaim claim, bool runsAlone, CancellationToken released)
    {
        ulong offset = (ulong)message.Offset;
        await RunningMember.CommitAsync(_partition, offset, CommitEffects.None, claim.Aborted).ConfigureAwait(false);
        if (runsAlone)
            await _context.SuspectTurn.WaitAsync(released).ConfigureAwait(false);
        try
        {
            await MarkAsync(begins: true).ConfigureAwait(false);
            FailedAttempt? failure = null;
            if (claim.TryBegin())
                failure = await _delivery.TryAsync(message, attempt, claim, released).ConfigureAwait(false);
            // Otherwise the commit ends the mark, though not before the next suspect could begin.
            if (failure is not null || runsAlone)
                await MarkAsync(begins: false).ConfigureAwait(false);
            return failure;
        }
        finally
        {
            if (runsAlone)
                _context.SuspectTurn.Release();
        }

        // If the topic or the consumer is gone, the next commit finds out.
        Task MarkAsync(bool begins) => _context.PersistAsync(
            () => _context.Requests.TryAsync(_partition.MarkOf(offset, begins), released), released);
    }

    // Publishes the message with the cause of its failure, and commits it, in one record.
    private async Task GiveUpAsync(StoredMessage message, PartitionClaim claim, FailedAttempt failure, int attempts)
    {
        DeadLetterTopic letters = _context.DeadLetters;
        TopicStep[] steps = await _context
            .PersistAsync(() => letters.PrepareAsync(message, failure.Text, attempts, claim.Aborted), claim.Aborted)
            .ConfigureAwait(false);
        if (await claim.CommitAsync(new CommitEffects(null, steps)).ConfigureAwait(false) == CommitOutcome.Committed)
            _context.Health.GaveUp(message, letters.Name, failure.Error);
    }

    private async ValueTask<List<StoredMessage>> ReadAsync(CancellationToken released)
    {
        released.ThrowIfCancellationRequested();
        List<StoredMessage> page = await _reader.ReadAsync(released).ConfigureAwait(false);
        if (_reader.Failure is { } cause)
            _context.Health.Waits(this, cause);
        else
            _context.Health.Clear(this);
        if (page.Count == 0 && _reader.WaitMs == 0)
            await Task.Delay(PollPause, _context.Time, released).ConfigureAwait(false);
        return page;
    }
}
