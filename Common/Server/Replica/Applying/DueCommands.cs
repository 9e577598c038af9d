using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Writes the commands that the state machine wants because time has passed (<see cref="IStateMachine.Due"/>), on the
/// node that leads. The next ones follow when these are applied. Used by the loop's thread.
/// </summary>
internal sealed class DueCommands(
    RaftNode node, RecordLog log, Proposals proposals, IStateMachine machine, IClock clock, LogClock time)
{
    /// <summary>How often it is looked for them, in microseconds.</summary>
    public const long IntervalMicros = 100_000;

    private IReadOnlyList<byte[]> _found = [];
    private LogIndex _last;
    private Term _term;
    private long _lookAt;

    /// <summary>Whether commands were found that the next round writes.</summary>
    public bool HasWork => _found.Count > 0;

    /// <summary>Asks the state machine, while nothing is being applied.</summary>
    /// <param name="applied">Last index applied.</param>
    /// <param name="appliedTerm">Its term.</param>
    public void Look(LogIndex applied, Term appliedTerm)
    {
        long now = clock.MonotonicMicros;
        // With an entry of this term, all those of earlier leaders are applied.
        if (now < _lookAt || node.Role != Role.Leader || appliedTerm != node.Term)
            return;
        // What a former leader has written may be gone.
        if (_term == node.Term && applied < _last)
            return;
        (_term, _lookAt) = (node.Term, now + IntervalMicros);
        proposals.TopicWrites.Forget(_term, applied);
        _found = machine.Due(time.NowMicros);
    }

    /// <summary>Writes what was found, if this node still leads.</summary>
    public void Work()
    {
        if (_found.Count == 0)
            return;
        foreach (byte[] command in _found)
        {
            if (node.Role != Role.Leader || node.Term != _term || !node.TransferTarget.IsNone
                || !log.HasRoom(RecordHeader.SizeBytes + command.Length))
                break;
            // A TRIM was planned by the applied settings, and would remove what newer ones keep.
            if (proposals.TopicWrites.Outdates(command))
                continue;
            _last = proposals.Append(RecordKind.Command, time.NowMicros, command, machine.VersionOf(command));
            // There may be more: it is looked for as soon as these are gone.
            _lookAt = 0;
        }
        _found = [];
    }
}
