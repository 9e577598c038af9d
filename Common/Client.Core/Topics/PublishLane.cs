using Chorus.Common.Protocol;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Common.Client;

/// <summary>
/// Publishes the messages of one producer to one partition, in order. A few batches are under way at once; each names
/// the one before it, so the cluster refuses a batch that has overtaken another. Several publishers may share a lane.
/// If a message fails, so do all of its publisher that wait behind it. Thread-safe.
/// </summary>
/// <param name="requests">The cluster.</param>
/// <param name="template">What all its steps have in common.</param>
/// <param name="isNamed">Whether the caller gives the sequences; such a lane has one publisher.</param>
internal sealed class PublishLane(TopicRequests requests, TopicStep template, bool isNamed)
{
    private const int WindowBatches = 3;
    private const int BatchesMax = 16;
    private const int WindowBytes = 768 << 10;

    // A larger array is freed only by a full collection. A named producer has fewer batches, and so needs larger ones.
    private readonly int _batchBytes = isNamed ? WindowBytes / WindowBatches : 64 << 10;

    private readonly Lock _gate = new();
    private readonly Queue<Batch> _sent = new();
    private Queue<Publication> _queued = new();
    private int _sentMessages;
    private int _sentBytes;
    private ulong _sequence;
    private ulong _lastSent;
    private ulong _failedSequence;
    private bool _isRunning;

    // No batch is sent before all that are under way have ended.
    private bool _isDraining;

    // While it drains: the publishers of failed messages, and the messages of others that were refused behind those.
    private readonly HashSet<Publisher> _failed = [];
    private readonly List<Publication> _refused = [];

    /// <summary>Whether it may be dropped.</summary>
    public bool IsIdle
    {
        get
        {
            lock (_gate)
                return !_isRunning && _failedSequence == 0;
        }
    }

    // Callers that are answered together come back together. Their first messages fill the window, and all others would
    // wait a round trip. So more batches may follow, while at least half as many messages wait as are under way.
    // Not those of a named producer, of which the cluster remembers five.
    private bool HasRoom => _sent.Count < WindowBatches
        || (!isNamed && _sent.Count < BatchesMax && _sentBytes < WindowBytes && 2 * _queued.Count >= _sentMessages);

    /// <summary>Queues a message.</summary>
    public void Add(Publication publication)
    {
        lock (_gate)
        {
            // The cluster would take the failed message for a duplicate once a later one is published.
            if (_failedSequence != 0 && publication.Sequence > _failedSequence)
            {
                publication.Done.SetException(Overtakes());
                return;
            }
            _failedSequence = 0;
            Enqueue(publication);
            SendQueued();
            if (_isRunning)
                return;
            _isRunning = true;
            _ = RunAsync();
        }
    }

    private static TopicException Overtakes() => new(
        TopicError.OutOfOrder, "the message was not published, because an earlier one of its producer has failed");

    private void Enqueue(Publication publication)
    {
        if (!isNamed)
            publication.Sequence = ++_sequence;
        _queued.Enqueue(publication);
    }

    private async Task RunAsync()
    {
        while (true)
        {
            Batch batch;
            lock (_gate)
            {
                if (_isDraining && _sent.Count == 0)
                    EndDraining();
                SendQueued();
                if (!(_isRunning = _sent.Count > 0))
                    return;
                batch = _sent.Peek();
            }
            // Always yields, so that no reply is taken within Add.
            await ((Task)batch.Reply)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
            lock (_gate)
                TakeReply(batch);
        }
    }

    private void TakeReply(Batch batch)
    {
        TopicReply? reply = batch.Reply.IsCompletedSuccessfully ? batch.Reply.Result : null;
        bool isOutOfOrder = reply is { Failure: Failure.OutOfOrder };
        if (isOutOfOrder && _failed.Count == 0 && batch.Step.After != 0)
        {
            // It had overtaken the one before it, which is published by now.
            (_isDraining, batch.Step.After) = (true, 0);
            batch.Reply = requests.TryAsync(batch.Step, default).AsTask();
            return;
        }
        _sent.Dequeue();
        (_sentMessages, _sentBytes) = (_sentMessages - batch.Messages.Count, _sentBytes - batch.Step.Messages.Length);
        if (reply is { Failure: Failure.None })
            Complete(batch.Messages, reply.Results[0]);
        else if (isOutOfOrder && _failed.Count > 0)
            _refused.AddRange(FailThoseOf(_failed, batch.Messages, Overtakes()));
        else
            Fail(batch, reply);
    }

    private void Fail(Batch batch, TopicReply? reply)
    {
        Exception error = reply is null ? batch.Reply.Exception?.InnerException ?? new OperationCanceledException()
            : reply.Failure == Failure.OutOfOrder ? Overtakes() : TopicException.Of(reply);
        if (_failed.Count == 0)
            (_isDraining, _failedSequence) = (true, isNamed ? batch.Messages[0].Sequence : 0);
        // What a publisher has queued since its first failure is no longer behind that.
        HashSet<Publisher> publishers = [.. batch.Messages.Select(message => message.Publisher).Except(_failed)];
        _failed.UnionWith(publishers);
        foreach (Publisher publisher in reply is { Failure: Failure.NoTopic } ? publishers : [])
            publisher.Forget(template.TopicId);
        batch.Messages.ForEach(message => message.Done.SetException(error));
        _queued = new(FailThoseOf(publishers, _queued, error is WriteOutcomeUnknownException ? Overtakes() : error));
    }

    // Returns the other messages.
    private static List<Publication> FailThoseOf(
        HashSet<Publisher> publishers, IEnumerable<Publication> messages, Exception error)
    {
        List<Publication> others = [];
        foreach (Publication message in messages)
        {
            if (publishers.Contains(message.Publisher))
                message.Done.SetException(error);
            else
                others.Add(message);
        }
        return others;
    }

    // Refused messages get new sequences, so that a failed batch that arrives after them is skipped as a duplicate.
    private void EndDraining()
    {
        _refused.AddRange(_queued);
        _queued.Clear();
        _refused.ForEach(Enqueue);
        _refused.Clear();
        _failed.Clear();
        _isDraining = false;
    }

    private static void Complete(List<Publication> messages, TopicResult result)
    {
        int skipped = (int)result.Skipped;
        for (int i = 0; i < messages.Count; i++)
        {
            long offset = i >= skipped ? (long)result.Offset + i - skipped
                : skipped == messages.Count && result.HasOffset ? (long)result.Offset + i : -1;
            messages[i].Done.SetResult(new PublishResult((int)result.Partition, offset, i < skipped));
        }
    }

    private void SendQueued()
    {
        while (!_isDraining && HasRoom && _queued.TryPeek(out Publication? first)
            && (_sent.Count == 0 || first.Sequence > _lastSent))
        {
            List<Publication> messages = TakeBatch(out int length);
            byte[] bytes = new byte[length];
            length = 0;
            foreach (Publication message in messages)
            {
                message.Bytes.CopyTo(bytes, length);
                length += message.Bytes.Length;
            }
            var step = new TopicStep(template)
            {
                Messages = UnsafeByteOperations.UnsafeWrap(bytes),
                Sequences = { isNamed ? messages.Select(message => message.Sequence) : [messages[^1].Sequence] },
                After = _sent.Count > 0 ? _lastSent : 0,
            };
            if (first.Options.ExpectedOffset is { } offset)
                step.Offset = (ulong)offset;
            _lastSent = messages[^1].Sequence;
            (_sentMessages, _sentBytes) = (_sentMessages + messages.Count, _sentBytes + length);
            _sent.Enqueue(new Batch(messages, step) { Reply = requests.TryAsync(step, default).AsTask() });
        }
    }

    // A message that expects an offset goes alone, so that its condition is about no other.
    private List<Publication> TakeBatch(out int length)
    {
        List<Publication> messages = [_queued.Dequeue()];
        length = messages[0].Bytes.Length;
        while (messages[0].Options.ExpectedOffset is null
            && _queued.TryPeek(out Publication? next) && next.Options.ExpectedOffset is null
            && next.Sequence > messages[^1].Sequence && length + next.Bytes.Length <= _batchBytes)
        {
            messages.Add(_queued.Dequeue());
            length += next.Bytes.Length;
        }
        return messages;
    }

    private sealed record Batch(List<Publication> Messages, TopicStep Step)
    {
        public required Task<TopicReply> Reply { get; set; }
    }
}
