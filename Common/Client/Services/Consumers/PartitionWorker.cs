using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Delivers the messages of one partition in order, until it is lost or the consumer stops.</summary>
internal sealed class PartitionWorker : IDisposable
{
    // How long synchronous handlers of one partition keep a thread of the pool while other work waits for one.
    private const long TurnMs = 20;

    // Between fetches that do not wait at the server.
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(20);

    private readonly ConsumerContext _context;
    private readonly PartitionReader _reader;
    private readonly OwnedPartition _partition;
    private readonly IDelivery _delivery;
    private readonly CancellationTokenSource _released;

    /// <summary>Starts it.</summary>
    public PartitionWorker(
        ConsumerContext context, PartitionReader reader, OwnedPartition partition, IDelivery delivery)
    {
        _context = context;
        _reader = reader;
        _partition = partition;
        _delivery = delivery;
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
            await Task.Delay(ConsumerContext.Pause, CancellationToken.None).ConfigureAwait(false);
        }
        finally
        {
            _context.Health.Clear(this);
            _partition.Release();
        }
    }

    private async Task DeliverAsync(List<StoredMessage> page, CancellationToken released)
    {
        long turnEndMs = Environment.TickCount64 + TurnMs;
        foreach (StoredMessage message in page)
        {
            if (Environment.TickCount64 >= turnEndMs)
            {
                await Task.Yield();
                turnEndMs = Environment.TickCount64 + TurnMs;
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
        int attempt = 1;
        for (int failures = 1; ; failures++)
        {
            if (await _delivery.TryAsync(message, attempt, claim, released).ConfigureAwait(false) is not { } failure)
                return;
            if (failure.IsFinal || (failure.Counts && attempt++ == _context.Options.Tries))
            {
                await GiveUpAsync(message, claim, failure).ConfigureAwait(false);
                return;
            }
            TimeSpan delay = failure.Delay ?? WorkerOptions.DelayAfter(failures, _context.Options.RetryDelay);
            _context.Health.Retries(claim, message, delay, failure.Error);
            await Task.Delay(delay, released).ConfigureAwait(false);
            if (!claim.TryBegin())
                return;
        }
    }

    // Publishes the message with the cause of its failure, and commits it, in one record.
    private async Task GiveUpAsync(StoredMessage message, PartitionClaim claim, FailedAttempt failure)
    {
        string name = _context.Options.DeadLetterTopic!;
        CancellationToken aborted = claim.Aborted;
        await _context.PersistAsync(() => DeadLetters.CreateAsync(_context.Requests, name, aborted), aborted)
            .ConfigureAwait(false);
        TopicStep[] letters = DeadLetters.StepsOf(name, _context.Topic.Name, _context.Name, message, failure.Cause);
        if (await claim.CommitAsync(new CommitEffects(null, letters)).ConfigureAwait(false) == CommitOutcome.Committed)
            _context.Health.GaveUp(message, name, failure.Error);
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
            await Task.Delay(PollPause, released).ConfigureAwait(false);
        return page;
    }
}
