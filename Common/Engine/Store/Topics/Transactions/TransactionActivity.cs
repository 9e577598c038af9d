using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>What has become of Kafka's transactions since this node started, for its status. Not replicated.</summary>
internal sealed class TransactionActivity
{
    private readonly TransactionSummary _totals = new();
    private Incident? _timeout;
    private Incident? _refusal;

    /// <summary>Hears the size of each transaction that has committed.</summary>
    public Action<long>? Committed { get; set; }

    /// <summary>Hears of each timeout.</summary>
    public Action<TransactionalIdInfo>? TimedOut { get; set; }

    /// <summary>Hears the id of each transaction that has committed without its messages for a deleted topic.</summary>
    public Action<string>? LostTopic { get; set; }

    /// <summary>The size of all transactions that have committed.</summary>
    public long CommittedBytes { get; private set; }

    public void NoteCommit(long bytes)
    {
        CommittedBytes += bytes;
        _totals.Committed++;
        Committed?.Invoke(bytes);
    }

    public void NoteAbort() => _totals.Aborted++;

    public void NoteTimeout(TransactionalIdInfo id, long timeMicros)
    {
        _totals.TimedOut++;
        _timeout = new Incident(id.Name, timeMicros);
        TimedOut?.Invoke(id);
    }

    /// <summary>A batch or offsets were refused for their size.</summary>
    public void NoteRefusal(string id, string cause, long timeMicros)
    {
        _totals.Refused++;
        _refusal = new Incident(id, timeMicros, cause);
    }

    /// <summary>Sums up a table at a time of the log; null if it has no ids.</summary>
    public TransactionSummary? Describe(TransactionTable table, long nowMicros)
    {
        if (table.Count == 0)
            return null;
        TransactionalIdInfo? oldest = table.Open.Select(id => id.Info).MinBy(info => info.BeginIndex);
        return new TransactionSummary(_totals)
        {
            Ids = (uint)table.Count,
            Open = (uint)table.Open.Count,
            StagedBytes = (ulong)table.StagedBytes,
            OldestOpen = oldest is null ? null : new Incident(oldest.Name, oldest.BeginMicros).Describe(nowMicros),
            LastTimeout = _timeout?.Describe(nowMicros),
            LastRefusal = _refusal?.Describe(nowMicros),
        };
    }

    private sealed record Incident(string Id, long TimeMicros, string Cause = "")
    {
        public TransactionSummary.Types.Event Describe(long nowMicros) => new()
        {
            TransactionalId = TransactionRules.Show(Id),
            AgeSeconds = (ulong)Math.Max(0, nowMicros - TimeMicros) / 1_000_000,
            Cause = Cause,
        };
    }
}
