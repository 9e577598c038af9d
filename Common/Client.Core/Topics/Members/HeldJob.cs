using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Protocol;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;

namespace Chorus.Common.Client;

/// <summary>
/// A job that a <see cref="JobWorker"/> has taken. It takes up one of the worker's places until it is acknowledged,
/// released or committed; after the first of these, the others do nothing. Thread-safe.
/// </summary>
[SuppressMessage("Design", "CA1001", Justification = "The source has neither a timer nor a linked token.")]
internal sealed class HeldJob(JobWorker worker, TakenJob taken, TopicResult topic, long takenMs)
{
    private readonly CancellationTokenSource _lost = new();

    /// <summary>What the cluster has handed out.</summary>
    public TakenJob Taken => taken;

    /// <summary>The id and the partitions of its topic at that time.</summary>
    public TopicResult Topic => topic;

    /// <summary>How often it is tried, and after which delays.</summary>
    public RetrySchedule Retries => worker.RetriesOf(topic);

    /// <summary>From 1.</summary>
    public int Attempt => (int)Math.Min(taken.Attempt, int.MaxValue);

    /// <summary>Whether it has had its tries, so that it must become a dead letter without another.</summary>
    public bool IsExhausted => Retries.IsExhausted(taken);

    /// <summary>Whether it becomes a dead letter if this attempt fails.</summary>
    public bool IsLastTry => Attempt >= Retries.Tries;

    /// <summary>Fires when another worker may have it.</summary>
    public CancellationToken Lost => _lost.Token;

    /// <summary>Called once, with the worker's lock, if its handler runs on well past its timeout.</summary>
    public Action? Hung { get; set; }

    /// <summary>Whether the cluster was told that its worker stops. Needs the worker's lock.</summary>
    internal bool IsExcused { get; set; }

    /// <summary>When the last request for its lease was sent. Needs the worker's lock.</summary>
    internal long LeasedMs { get; set; } = takenMs;

    /// <summary>Since when its handler runs; null if it does not. Needs the worker's lock.</summary>
    internal long? BeganMs { get; set; }

    /// <summary>A call of its handler begins; false if it must not, because it is lost or the worker stops.</summary>
    public bool TryBegin() => worker.TryBegin(this);

    /// <summary>It is done, and has no effects. The acknowledgement shares a record with others.</summary>
    public void Acknowledge() => worker.Finish(this, ReceiptFor(JobAction.Ack, TimeSpan.Zero));

    /// <summary>It comes again after a delay, and shows the error until then.</summary>
    public void Release(TimeSpan delay, bool usesAttempt, string error = "")
    {
        JobReceipt receipt = ReceiptFor(usesAttempt ? JobAction.Release : JobAction.Refund, delay);
        receipt.Error = JobErrors.Encode(error);
        worker.Finish(this, receipt);
    }

    /// <summary>Acknowledges it in one record with effects. It stays in hand if they are refused.</summary>
    /// <param name="effects">The effects.</param>
    /// <param name="deadLetters">The topic to which they publish it as a dead letter; otherwise empty.</param>
    /// <param name="done">Called with the worker's lock.</param>
    public void Commit(CommitEffects effects, string deadLetters, Action<CommitResult> done) =>
        worker.Handle(new JobCommit(worker, this, effects, deadLetters, done).Enqueue);

    internal JobReceipt ReceiptFor(JobAction action, TimeSpan after) => new(taken.Receipt)
    {
        Action = action,
        Stopping = action == JobAction.Extend && worker.IsLeaving,
        AfterMs = (uint)Math.Min(Math.Ceiling(after.TotalMilliseconds), JobRules.DelayMsMax),
    };

    // The callbacks of the token are the application's, so they run on the thread pool.
    internal void Lose() => _ = _lost.CancelAsync();
}
