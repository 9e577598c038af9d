using Chorus.Common.Log;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps the <see cref="RunRecord"/> on disk up to date. It goes with the hard states that are written anyway, and gets
/// a write of its own only in the cases that <see cref="Work"/> names.
/// </summary>
internal sealed partial class RunKeeper
{
    private const long NoteMicros = 60_000_000;
    private const long SaveMicros = 3_600_000_000;

    private readonly RaftNode _node;
    private readonly RecordLog _log;
    private readonly LogClock _time;
    private readonly long _ownPromiseMicros;
    private RunRecord _run;
    private RunRecord _saved;

    /// <summary>Must be made before the first hard state of the process is flushed.</summary>
    public RunKeeper(ReplicaContext replica)
    {
        (_node, _log, _time) = (replica.Node, replica.Log, replica.Time);
        _ownPromiseMicros = replica.Options.Raft.ElectionTimeoutTicks * replica.Options.TickMicros;
        RunRecord previous = _log.PreviousRun ?? new RunRecord(0, 0);
        _saved = previous;
        _run = previous with { PromiseMicros = Math.Max(previous.PromiseMicros, _ownPromiseMicros) };
        _log.NoteRun(_run);
        if (_node.KeepsLongerPromise && !_node.Configuration.IsOnlyVoter(_node.Self))
            KeepsLongerPromise(replica.Logger, previous.PromiseMicros / 1_000);
    }

    /// <summary>See <see cref="RaftOptions.InheritedPromiseTicks"/>.</summary>
    public static int InheritedPromiseTicks(RecordLog log, long tickMicros)
    {
        long micros = log.PreviousRun?.PromiseMicros ?? 0;
        return (int)Math.Clamp((micros + tickMicros - 1) / tickMicros, 0, int.MaxValue);
    }

    /// <summary>Called once a tick.</summary>
    public void Work()
    {
        // The next start need not wait for a promise that has ended.
        if (_run.PromiseMicros > _ownPromiseMicros && !_node.KeepsLongerPromise)
        {
            _log.NoteRun(_run = _run with { PromiseMicros = _ownPromiseMicros });
            Save();
        }
        if (!_time.IsRunning)
            return;
        long lagMicros = _time.LagMicros ?? _run.LagMicros;
        if (_time.NowMicros - _run.LogTimeMicros < NoteMicros && Math.Abs(lagMicros - _run.LagMicros) < NoteMicros)
            return;
        _log.NoteRun(_run = _run with { LogTimeMicros = _time.NowMicros, LagMicros = lagMicros });

        // The next start would jump over a lag that it does not know of, and keep one that has ended.
        bool hasLagChanged =
            lagMicros - _saved.LagMicros >= NoteMicros || _saved.LagMicros - lagMicros >= SaveMicros
            || (lagMicros == 0 && _saved.LagMicros > 0);

        // A single voter must be able to tell weeks without a write from weeks for which it was switched off.
        long unrecordedMicros = _run.LogTimeMicros - Math.Max(_saved.LogTimeMicros, _log.LastTimeMicros);
        if (hasLagChanged || (unrecordedMicros >= SaveMicros && _node.Configuration.IsOnlyVoter(_node.Self)))
            Save();
    }

    private void Save()
    {
        _saved = _run;
        _log.SaveHardStateAgain();
    }

    [LoggerMessage(7001, LogLevel.Information,
        "it last ran with -election {Ms}, and a leader may still rely on that. For so long it takes part in no "
            + "election but a handover")]
    private static partial void KeepsLongerPromise(ILogger logger, long ms);
}
