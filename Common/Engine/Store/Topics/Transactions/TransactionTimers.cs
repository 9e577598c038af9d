using Chorus.Common.Protocol;
using Chorus.Raft;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Measures the timeouts of open transactions. Not replicated: a timer begins when the leader first looks at it, so a
/// producer has its whole timeout again after an outage or a fail-over.
/// </summary>
internal sealed class TransactionTimers(TransactionTable table)
{
    private const int DueCommandsMax = 64;

    // A leader that has stood still has taken no commit meanwhile, so its timers count at most this much of that.
    private const long PauseMicrosMax = 500_000;

    // Nor do they run once the log has not advanced for this long, as when the disks of the followers hang.
    private const long StallMicrosMax = 2_000_000;

    private (Term Term, long MonotonicMicros) _looked;
    private (LogIndex Applied, long MonotonicMicros) _progress;
    private long _nowMicros;

    /// <summary>Advances the timers, before <see cref="AddDue"/>.</summary>
    /// <param name="term">In which this node leads.</param>
    /// <param name="monotonicMicros">The time; a step of the wall clock must not abort transactions.</param>
    /// <param name="applied">The last index that it has applied.</param>
    /// <param name="last">The last index of its log.</param>
    public void Advance(Term term, long monotonicMicros, LogIndex applied, LogIndex last)
    {
        if (applied == last || applied != _progress.Applied)
            _progress = (applied, monotonicMicros);
        if (monotonicMicros - _progress.MonotonicMicros < StallMicrosMax)
            _nowMicros += Math.Clamp(monotonicMicros - _looked.MonotonicMicros, 0, PauseMicrosMax);
        if (term != _looked.Term)
        {
            foreach (TransactionalId id in table.Open)
                id.Open!.SeenMicros = null;
        }
        _looked = (term, monotonicMicros);
    }

    /// <summary>Adds the commands that abort transactions whose time is over.</summary>
    public void AddDue(List<byte[]> commands)
    {
        if (table.Open.Count == 0)
            return;
        int until = commands.Count + DueCommandsMax;
        foreach (TransactionalId id in table.Open)
        {
            id.Open!.SeenMicros ??= _nowMicros;
            if (_nowMicros - id.Open.SeenMicros < id.Info.TimeoutMs * 1_000L || commands.Count == until)
                continue;
            var step = new KafkaTransactionStep { Kind = Kind.Expire, Index = id.Info.BeginIndex };
            commands.Add(TransactionRules.Write(id.Info.Name, step));
        }
    }
}
