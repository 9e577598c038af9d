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
            try
            {
                await _delivery.DeliverAsync(message, _partition, released).ConfigureAwait(false);
            }
            finally
            {
                _partition.End();
            }
        }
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
