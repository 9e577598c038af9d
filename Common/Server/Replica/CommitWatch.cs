using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Measures how long a leader's commands take until they are committed. Looks once a round, and so counts the commands
/// of a round as one.
/// </summary>
internal sealed class CommitWatch(RaftNode node, ReplicaCounters counters)
{
    // A disk or a majority that hangs: what comes later is counted with the next ones.
    private const int WaitingMax = 4096;

    private readonly Queue<(LogIndex Last, long Commands, long AtMicros)> _waiting = new();
    private Term _term;
    private long _proposals;

    /// <summary>Once a round, behind what clients have sent.</summary>
    public void Work(long nowMicros)
    {
        if (node.Role != Role.Leader || node.Term != _term)
        {
            _waiting.Clear();
            (_term, _proposals) = (node.Term, counters.Proposals);
            return;
        }
        while (_waiting.Count > 0 && _waiting.Peek().Last <= node.Commit)
        {
            (_, long count, long at) = _waiting.Dequeue();
            counters.CommitDuration.Add(nowMicros - at, count);
        }
        long commands = counters.Proposals - _proposals;
        if (commands == 0 || _waiting.Count == WaitingMax)
            return;
        _proposals = counters.Proposals;
        _waiting.Enqueue((node.LastIndex, commands, nowMicros));
    }
}
