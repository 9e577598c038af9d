using Chorus.Common.Protocol;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;
using JobAction = Chorus.Common.Protocol.JobReceipt.Types.Action;

namespace Chorus.Common.Client;

/// <summary>Renews the leases of a worker's jobs, after a third of their time. Needs the worker's lock.</summary>
/// <param name="worker">The worker.</param>
/// <param name="held">Its jobs.</param>
internal sealed class JobRenewals(JobWorker worker, IReadOnlyCollection<HeldJob> held)
{
    // A new leader spares leases only for some seconds, however long they are.
    private const long LookMsMax = 500;

    private static readonly TimeSpan GraceMax = TimeSpan.FromSeconds(10);

    private bool _isRunning;

    private long LeaseMs => (long)worker.Options.Lease.TotalMilliseconds;

    /// <summary>The time that a handler has to react to its timeout.</summary>
    public static TimeSpan GraceOf(TimeSpan lease) => RetrySchedule.Min(lease, GraceMax);

    /// <summary>Goes on for as long as the worker has jobs.</summary>
    public void Start()
    {
        if (_isRunning || held.Count == 0)
            return;
        _isRunning = true;
        worker.Requests.After(Math.Min(LeaseMs / 8, LookMsMax), Renew);
    }

    private void Continue()
    {
        _isRunning = false;
        Start();
    }

    private bool IsHung(HeldJob job, long nowMs) =>
        nowMs - job.BeganMs >= (worker.Options.Timeout + GraceOf(worker.Options.Lease)).TotalMilliseconds;

    // A worker that stops says so at once, because it may be killed before its handlers have ended.
    private bool IsDue(HeldJob job, long nowMs) => !job.Lost.IsCancellationRequested && !IsHung(job, nowMs)
        && (nowMs - job.LeasedMs >= LeaseMs / 3 || (worker.IsLeaving && !job.IsExcused));

    private void Renew()
    {
        long nowMs = worker.Requests.NowMs;
        foreach (HeldJob job in held.Where(job => IsHung(job, nowMs)))
        {
            job.Hung?.Invoke();
            job.Hung = null;
        }
        HeldJob[] due = [.. held.Where(job => IsDue(job, nowMs)).Take(JobRules.CountMax)];
        if (due.Length == 0)
        {
            Continue();
            return;
        }
        TopicStep extend = worker.SettleStep(due.Select(job => job.ReceiptFor(JobAction.Extend, worker.Options.Lease)));
        worker.Requests.Write(TopicCommand.Write(extend), (reply, error) =>
        {
            worker.Outage = error;
            for (int i = 0; reply is not null && i < due.Length; i++)
            {
                due[i].IsExcused = extend.Receipts[i].Stopping;
                if (reply.Failure == Failure.None && reply.Results[0].Outcomes[i] == JobOutcome.Ok)
                    due[i].LeasedMs = nowMs;
                else
                    due[i].Lose();
            }
            Continue();
        });
    }
}
