using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Delivers the messages of one partition in order, until it is released or the consumer stops.</summary>
internal sealed class PartitionWorker : IDisposable
{
    // Between fetches that do not wait at the server.
    private static readonly TimeSpan PollPause = TimeSpan.FromMilliseconds(20);

    private readonly ConsumerContext _context;
    private readonly PartitionReader _reader;
    private readonly CancellationTokenSource _released;

    /// <summary>Starts it.</summary>
    public PartitionWorker(ConsumerContext context, PartitionReader reader, TopicStep commit, IDelivery delivery)
    {
        (_context, _reader) = (context, reader);
        _released = CancellationTokenSource.CreateLinkedTokenSource(context.Stopping);
        Ended = Task.Run(() => RunAsync(new PartitionCommits(context, commit, Release), delivery));
    }

    /// <summary>Ends when all that was handled is committed. A failure is that of the whole consumer.</summary>
    public Task Ended { get; }

    /// <summary>Makes the message in hand the last one.</summary>
    public void Release() => _released.Cancel();

    /// <inheritdoc/>
    public void Dispose() => _released.Dispose();

    private async Task RunAsync(PartitionCommits commits, IDelivery delivery)
    {
        CancellationToken released = _released.Token;
        Task deferred = commits.SendDeferredAsync();
        try
        {
            while (true)
            {
                List<StoredMessage> page =
                    await _context.PersistAsync(() => ReadAsync(released), released).ConfigureAwait(false);
                if (_reader.Gap is var (_, until))
                    commits.Defer(until);
                foreach (StoredMessage message in page)
                {
                    released.ThrowIfCancellationRequested();
                    await delivery.DeliverAsync(message, commits, released).ConfigureAwait(false);
                }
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
            commits.EndDeferring();
            await deferred.ConfigureAwait(false);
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
