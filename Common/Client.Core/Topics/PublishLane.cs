using Chorus.Common.Protocol;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Common.Client;

/// <summary>
/// Publishes the messages of one producer to one partition, in order. A few batches are under way at once; each names
/// the one before it, so the cluster refuses a batch that has overtaken another. If a batch fails, so do all after it.
/// </summary>
/// <param name="requests">The cluster.</param>
/// <param name="template">What all its steps have in common.</param>
/// <param name="isNamed">Whether the caller gives the sequences.</param>
/// <param name="gate">Guards the lane; held by the caller of <see cref="Add"/>.</param>
/// <param name="topicIsGone">Gets the refusal, with the gate held, and calls <see cref="RetireAsync"/>.</param>
/// <param name="skips">Used with the gate held.</param>
internal sealed class PublishLane(
    TopicRequests requests, TopicStep template, bool isNamed, Lock gate, Action<TopicException> topicIsGone,
    SkippedMessages skips)
{
    private const int WindowBatches = 3;
    private const int WindowBytes = 768 << 10;

    // A larger array is freed only by a full collection. A named producer needs larger batches, because it has fewer
    // under way: the cluster remembers only its last five.
    private readonly int _batchBytes = isNamed ? WindowBytes / WindowBatches : 64 << 10;

    private readonly Queue<Publication> _queued = new();
    private readonly Queue<Batch> _sent = new();
    private readonly List<Publication> _refused = [];
    private TaskCompletionSource? _retirement;
    private ulong _sequence;
    private ulong _lastSent;
    private ulong _failedSequence;
    private Exception? _failure;
    private bool _isRunning;
    private bool _wasBatchFull;

    // No batch is sent before all that are under way have ended.
    private bool _isDraining;

    /// <summary>Whether it may be dropped.</summary>
    public bool IsIdle => !_isRunning && _failedSequence == 0;

    /// <summary>The sequence of the first message that has failed or has no result yet; 0 if there is none.</summary>
    public ulong FirstUnsettled => _failedSequence != 0 ? _failedSequence
        : _sent.TryPeek(out Batch? batch) ? batch.Messages[0].Sequence
        : _queued.TryPeek(out Publication? queued) ? queued.Sequence
        : 0;

    /// <summary>Once it is retired: the messages that are certainly not published, and have no result.</summary>
    public IEnumerable<Publication> Unsent => _refused.Concat(_queued);

    private bool HasRoom => _sent.Count < WindowBatches
        || (!isNamed && _wasBatchFull && _sent.Sum(batch => batch.Step.Messages.Length) < WindowBytes);

    /// <summary>Queues a message.</summary>
    public void Add(Publication publication)
    {
        if (!isNamed)
            publication.Sequence = ++_sequence;
        // The cluster would take the failed message for a duplicate once a later one is published.
        else if (_failedSequence != 0 && publication.Sequence > _failedSequence)
        {
            publication.Fail(Overtakes());
            return;
        }
        _failedSequence = 0;
        _queued.Enqueue(publication);
        SendQueued();
        if (_isRunning)
            return;
        _isRunning = true;
        _ = RunAsync();
    }

    /// <summary>Sends no more. The task ends when all batches that are under way have their responses.</summary>
    public Task RetireAsync()
    {
        _retirement = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        return _isRunning ? _retirement.Task : Task.CompletedTask;
    }

    /// <summary>Gives up on messages that were not published, the oldest first.</summary>
    public void Fail(List<Publication> messages, Exception error)
    {
        if (messages.Count == 0)
            return;
        _failure = error;
        _failedSequence = isNamed ? messages[0].Sequence : 0;
        messages.ForEach(message => message.Fail(error));
    }

    /// <summary>The caller has dealt with <see cref="Unsent"/>.</summary>
    public void ForgetUnsent()
    {
        _refused.Clear();
        _queued.Clear();
    }

    /// <summary>The refusal of a message that follows a failed one, with that failure as its cause.</summary>
    public TopicException Overtakes() => new(
        TopicError.OutOfOrder, "the message was not published, because an earlier one of its producer has failed",
        _failure);

    private async Task RunAsync()
    {
        for (bool hasFailed = false; ;)
        {
            Batch batch;
            lock (gate)
            {
                if (_sent.Count == 0)
                    (_isDraining, hasFailed) = (false, false);
                SendQueued();
                _isRunning = _sent.Count > 0;
                if (!_isRunning)
                {
                    _retirement?.SetResult();
                    return;
                }
                batch = _sent.Peek();
            }
            // Always yields, so that no reply is taken within Add.
            await ((Task)batch.Reply)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ForceYielding);
            lock (gate)
                hasFailed |= !TakeReply(batch, hasFailed);
        }
    }

    // False if the batch has failed.
    private bool TakeReply(Batch batch, bool isAfterFailure)
    {
        TopicReply? reply = batch.Reply.IsCompletedSuccessfully ? batch.Reply.Result : null;
        if (reply is { Failure: Failure.NoTopic } && _retirement is null)
            topicIsGone(TopicException.Of(reply, template.Topic));
        if (reply is { Failure: Failure.NoTopic or Failure.OutOfOrder } && !isAfterFailure && _retirement is not null)
        {
            _refused.AddRange(_sent.Dequeue().Messages);
            return true;
        }
        if (reply is { Failure: Failure.OutOfOrder } && !isAfterFailure && batch.Step.After != 0)
        {
            // It had overtaken the one before it, which is published by now.
            (_isDraining, batch.Step.After) = (true, 0);
            batch.Reply = SendAsync(batch.Step, batch.Messages[0]);
            return true;
        }
        _sent.Dequeue();
        if (reply is { Failure: Failure.None })
        {
            if (template.Lasting && reply.Results[0].Skipped > 0)
                skips.Note(template.Producer, batch.Messages[0].Sequence, reply.Results[0].Skipped);
            Complete(batch.Messages, reply.Results[0]);
            return true;
        }
        Exception error = reply is null ? batch.Reply.Exception?.InnerException ?? new OperationCanceledException()
            : reply.Failure == Failure.OutOfOrder ? Overtakes() : TopicException.Of(reply, template.Topic);
        batch.Messages.ForEach(message => message.Fail(error));
        if (isAfterFailure)
            return false;
        (_isDraining, _failedSequence) = (true, isNamed ? batch.Messages[0].Sequence : 0);
        if (reply is not { Failure: Failure.OutOfOrder })
            _failure = error;
        while (_queued.TryDequeue(out Publication? queued))
            queued.Fail(error is WriteOutcomeUnknownException ? Overtakes() : error);
        return false;
    }

    private static void Complete(List<Publication> messages, TopicResult result)
    {
        int skipped = (int)result.Skipped;
        for (int i = 0; i < messages.Count; i++)
        {
            long offset = i >= skipped ? (long)result.Offset + i - skipped
                : skipped == messages.Count && result.HasOffset ? (long)result.Offset + i : -1;
            messages[i].Succeed(new PublishResult((int)result.Partition, offset, i < skipped));
        }
    }

    private void SendQueued()
    {
        while (!_isDraining && _retirement is null && HasRoom && _queued.TryPeek(out Publication? first)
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
                Content = messages[^1].Options.Content,
            };
            if (first.Options.ExpectedOffset is { } offset)
                step.Offset = (ulong)offset;
            _lastSent = messages[^1].Sequence;
            _sent.Enqueue(new Batch(messages, step) { Reply = SendAsync(step, messages[0]) });
        }
    }

    // The span of a batch joins the trace of its first message, and not that of the caller who happens to send it.
    private async Task<TopicReply> SendAsync(TopicStep step, Publication first)
    {
        TracedRequests.ContinueIn(first.Span);
        return await requests.TryAsync(step, default).ConfigureAwait(false);
    }

    // A message that expects an offset goes alone, so that its condition is about no other.
    private List<Publication> TakeBatch(out int length)
    {
        List<Publication> messages = [_queued.Dequeue()];
        (length, _wasBatchFull) = (messages[0].Bytes.Length, false);
        while (messages[0].Options.ExpectedOffset is null
            && _queued.TryPeek(out Publication? next) && next.Options.ExpectedOffset is null
            && next.Sequence > messages[^1].Sequence)
        {
            _wasBatchFull = length + next.Bytes.Length > _batchBytes;
            if (_wasBatchFull)
                break;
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
