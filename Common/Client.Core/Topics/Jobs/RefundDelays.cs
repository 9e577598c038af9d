using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Names a job of a consumer across its leases.</summary>
internal readonly record struct JobId(string Consumer, ulong Epoch, uint Partition, ulong Offset)
{
    public static JobId Of(string consumer, JobReceipt receipt) =>
        new(consumer, receipt.Epoch, receipt.Partition, receipt.Offset);
}

/// <summary>
/// Lets the delay of a job grow although it gets its attempts back, so that the cluster counts nothing. Thread-safe.
/// </summary>
internal sealed class RefundDelays
{
    // At that it forgets all, most of which are finished.
    private static int JobsMax => 4 * JobRules.OpenJobsMax;

    private const int RefundsAsAsked = 3;

    private readonly Lock _lock = new();
    private readonly Dictionary<JobId, int> _refunds = [];

    /// <summary>Counts a refund, and returns the least delay that goes with it.</summary>
    public TimeSpan Next(JobId job) => DelayAfter(Count(job));

    /// <summary>The same for a worker that asks for a delay, which alone counts for the first few refunds.</summary>
    public TimeSpan Next(JobId job, TimeSpan asked)
    {
        int excess = Count(job) - RefundsAsAsked;
        return excess > 0 ? RetrySchedule.Max(asked, DelayAfter(excess)) : asked;
    }

    private static TimeSpan DelayAfter(int count) => WorkerOptions.DelayAfter(count, WorkerOptions.DefaultRetryDelay);

    private int Count(JobId job)
    {
        lock (_lock)
        {
            if (_refunds.Count >= JobsMax && !_refunds.ContainsKey(job))
                _refunds.Clear();
            int refunds = _refunds.GetValueOrDefault(job) + 1;
            _refunds[job] = refunds;
            return refunds;
        }
    }
}
