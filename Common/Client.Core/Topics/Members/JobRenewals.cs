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

    // A client without a timeout keeps all its requests during an outage.
    private const int UnansweredMax = 256;

    private static readonly TimeSpan GraceMax = TimeSpan.FromSeconds(10);

    private bool _isRunning;
    private int _unanswered;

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
        if (due.Length > 0 && _unanswered < UnansweredMax)
            Send(due, nowMs);
        _isRunning = false;
        Start();
    }

    // The next renewal does not wait for this one's response, which may be behind a message that takes many leases.
    private void Send(HeldJob[] jobs, long nowMs)
    {
        TopicStep step = worker.SettleStep(jobs.Select(job => job.ReceiptFor(JobAction.Extend, worker.Options.Lease)));
        foreach (HeldJob job in jobs)
            (job.LeasedMs, job.IsExcused) = (nowMs, worker.IsLeaving);
        _unanswered++;
        worker.Requests.Renew(TopicCommand.Write(step), (reply, error) =>
        {
            _unanswered--;
            worker.Outage = error;
            for (int i = 0; i < jobs.Length; i++)
            {
                // After a failure it is due again, unless a later renewal is under way.
                if (reply is null && jobs[i].LeasedMs == nowMs)
                    jobs[i].LeasedMs = nowMs - LeaseMs;
                if (reply is not null && !IsRenewed(reply, i))
                    jobs[i].Lose();
            }
        });
    }

    private static bool IsRenewed(TopicReply reply, int receipt) =>
        reply.Failure == Failure.None && reply.Results[0].Outcomes[receipt] == JobOutcome.Ok;
}
