using System.Diagnostics;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Sends the steps for each timer of a topic in the order of the calls, so that a cancel never overtakes the step that
/// sets its timer. One command is under way at a time, and the steps that wait go together. Thread-safe.
/// </summary>
internal sealed class TimerLane(TopicRequests requests)
{
    private const int BatchBytes = 64 << 10;

    private readonly Lock _lock = new();
    private readonly Queue<Call> _queued = new();
    private bool _isRunning;

    /// <summary>Queues a step.</summary>
    public Task<TopicResult> SendAsync(TopicStep step)
    {
        var call = new Call(step);
        bool starts;
        lock (_lock)
        {
            _queued.Enqueue(call);
            starts = !_isRunning;
            _isRunning = true;
        }
        if (starts)
            _ = RunAsync();
        return call.Task;
    }

    // Nothing has changed, and other steps may pass. None would if the topic cannot be created.
    private static bool IsRefusal(Exception error) => error
        is TopicException { Error: TopicError.Full or TopicError.NoKey or TopicError.NoPartition }
        or ClientException { Result.Code: Code.BadRequest or Code.TooLarge or Code.Refused };

    private async Task RunAsync()
    {
        while (TakeBatch() is [_, ..] batch)
        {
            try
            {
                await SendAsync(batch).ConfigureAwait(false);
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                FailAll(batch, error);
            }
        }
    }

    private List<Call> TakeBatch()
    {
        List<Call> batch = [];
        lock (_lock)
        {
            int bytes = 0;
            while (batch.Count < TopicLimits.StepsMax && bytes < BatchBytes && _queued.TryDequeue(out Call? call))
            {
                batch.Add(call);
                bytes += call.Step.Messages.Length;
            }
            _isRunning = batch.Count > 0;
        }
        return batch;
    }

    private async Task SendAsync(List<Call> batch)
    {
        TracedRequests.ContinueIn(batch[0].Span);
        try
        {
            TopicStep[] steps = [.. batch.Select(call => call.Step)];
            (TopicReply? reply, _) = await requests.TryAsync([], steps, default).ConfigureAwait(false);
            if (reply!.Failure != TopicReply.Types.Failure.None)
                throw TopicException.Of(reply, steps[0].Topic);
            foreach ((Call call, TopicResult result) in batch.Zip(reply.Results))
                call.SetResult(result);
        }
        catch (Exception error) when (IsRefusal(error))
        {
            if (batch is [var only])
            {
                only.SetException(error);
                return;
            }
            // One bad timer must not fail the others, and a cancel must pass at the memory quota.
            await Task.WhenAll(batch.GroupBy(call => call.Step.Timer.Name).Select(SendSinglyAsync))
                .ConfigureAwait(false);
        }
    }

    private async Task SendSinglyAsync(IEnumerable<Call> calls)
    {
        foreach (Call call in calls)
        {
            try
            {
                await SendAsync([call]).ConfigureAwait(false);
            }
            catch (ChorusClientException error)
            {
                // The others get the first error of all, which might hide that this outcome is unknown.
                call.SetException(error);
                throw;
            }
        }
    }

    // Those that wait fail too. Otherwise each batch would take a timeout of its own during an outage.
    private void FailAll(List<Call> batch, Exception error)
    {
        Exception unsent = error is WriteOutcomeUnknownException
            ? new TopicException(
                TopicError.OutOfOrder, "the timer was not changed, because an earlier call for its topic has failed",
                error)
            : error;
        lock (_lock)
        {
            foreach (Call call in batch)
                call.TrySetException(error);
            while (_queued.TryDequeue(out Call? call))
                call.SetException(unsent);
        }
    }

    private sealed class Call(TopicStep step)
        : TaskCompletionSource<TopicResult>(TaskCreationOptions.RunContinuationsAsynchronously)
    {
        public TopicStep Step => step;

        public Activity? Span { get; } = Activity.Current;
    }
}
