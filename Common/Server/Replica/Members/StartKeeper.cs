using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Keeps the <see cref="StartRecord"/> on disk up to date: this start, and what was heard from the peers. Both go with
/// the hard states that are written anyway; it asks for a write of its own only when none comes.
/// </summary>
internal sealed class StartKeeper
{
    private const long DelayMicrosMin = 2_000_000;

    private readonly RecordLog _log;
    private readonly PeerLink _link;
    private readonly ProcessGate _gate;
    private StartNotes _notes;
    private long _changes;
    private long _starts;
    private long _dueMicros = long.MaxValue;

    /// <summary>Must be made before the first hard state of the process is flushed.</summary>
    public StartKeeper(RecordLog log, PeerLink link, ProcessGate gate)
    {
        (_log, _link, _gate) = (log, link, gate);
        _notes = new StartNotes(link.Process, [.. gate.Heard]);
        log.Note(_notes);
    }

    /// <summary>Called for each step of the core, before its hard state is queued and its messages are sent.</summary>
    /// <param name="node">The core.</param>
    /// <param name="effects">The effects of the step.</param>
    public void BeforeEffects(RaftNode node, Effects effects)
    {
        _link.HasLostEntries = node.HasLostEntries;
        if (effects.HardState is not null)
            _dueMicros = long.MaxValue;
        if (_notes.HasHadLeader || node.Leader.IsNone)
            return;
        Note(_notes with { HasHadLeader = true });
        // Acknowledgements wait for this write, so a process that has acknowledged anything is in the history.
        bool messagesWaitAnyway = effects.HardState is not null && !effects.SavesOnlyCommit;
        if (messagesWaitAnyway || new StartHistory(_log.DurableStarts?.History).Latest.Process == _link.Process)
            return;
        long hardStates = _log.SaveHardStateAgain();
        _link.HardStateQueued(hardStates);
    }

    /// <summary>A restored directory begins a new history with the first hard state of a term.</summary>
    /// <returns>The number after which the history begins.</returns>
    public ulong Rejoin(Term term)
    {
        Note(_notes with { RejoinTerm = term });
        return _notes.RejoinNumber;
    }

    /// <summary>Once a tick: saves a peer's new start at once, and its progress after a delay.</summary>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <param name="commitSaveMicros">The interval at which this node saves its commit index under load.</param>
    public void Work(long nowMicros, long commitSaveMicros)
    {
        if (_gate.Changes != _changes)
        {
            long delayMicros = _gate.Starts != _starts ? 0 : Math.Max(DelayMicrosMin, 2 * commitSaveMicros);
            _dueMicros = Math.Min(_dueMicros, nowMicros + delayMicros);
            (_changes, _starts) = (_gate.Changes, _gate.Starts);
            Note(_notes with { Heard = [.. _gate.Heard] });
        }
        if (nowMicros >= _dueMicros)
            Save();
    }

    /// <summary>Queues what is not saved yet, before the process ends.</summary>
    public void Finish(long nowMicros)
    {
        Work(nowMicros, commitSaveMicros: 0);
        if (_dueMicros != long.MaxValue)
            Save();
    }

    private void Save()
    {
        _dueMicros = long.MaxValue;
        _log.SaveHardStateAgain();
    }

    private void Note(StartNotes notes) => _log.Note(_notes = notes);
}
