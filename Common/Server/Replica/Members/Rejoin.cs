using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Replica;

/// <summary>
/// Brings a data directory that was restored from an older copy back into its cluster. It asks the other voters for
/// their terms, enters a higher one, and continues as a node that has lost entries: without a vote until it has caught
/// up. Until then the core gets neither messages nor ticks.
/// </summary>
/// <remarks>
/// A majority of the voters, without this node, includes one that took part in every election that the forgotten votes
/// decided. So the new term deposes every leader that counts a forgotten acknowledgement. Only voters that can vote are
/// counted, and nothing is changed before enough have answered: a cluster whose nodes are all started this way by
/// mistake works again when they are started normally.
/// </remarks>
internal sealed class Rejoin
{
    private const long AskMicros = 500_000;
    private const long ReportMicros = 10_000_000;

    private readonly ReplicaOptions _options;
    private readonly RaftNode _node;
    private readonly RecordLog _log;
    private readonly PeerLink _link;
    private readonly StartKeeper _starts;
    private readonly ILogger _logger;
    private readonly HashSet<NodeId> _answered = [];
    private Term _highest;
    private ulong? _number;
    private long _askAt;
    private long? _reportAt;

    /// <exception cref="ReplicaStoppedException">The other voters are too few to elect a leader.</exception>
    public Rejoin(
        ReplicaOptions options, RaftNode node, RecordLog log, PeerLink link, StartKeeper starts, ILogger logger)
    {
        (_options, _node, _log, _link, _starts, _logger) = (options, node, log, link, starts, logger);
        _highest = node.Term;
        if (!IsMajority(voter => voter != options.Id))
        {
            throw new ReplicaStoppedException(
                $"-restored: the other voters that {log.Location} names are not a majority, so they cannot elect a "
                    + "leader from which this node could catch up",
                "If the cluster has more voters by now, run 'Client members replace' and start with an empty data "
                    + "directory. Otherwise start a new cluster from the newest data with 'Client force-recovery', "
                    + "which loses the writes that this data lacks",
                null);
        }
        link.IsMarkWithheld = true;
    }

    /// <summary>Whether the new term and the new history are durable, so that the core may take part.</summary>
    public bool IsDone => _log.DurableHardStateNumber > _number;

    /// <summary>Takes a message from a peer in place of the core.</summary>
    /// <param name="message">The message.</param>
    /// <param name="frame">Its second frame.</param>
    public void Receive(Message message, ReadOnlySpan<byte> frame)
    {
        if (_number is not null || message is not PreVoteResponse
            || _node.Configuration.Find(message.From) is not { } member
            || (member.Incarnation != 0 && member.Incarnation != message.FromIncarnation)
            || (message.Term > _node.Term && message.Term.Value - _node.Term.Value > FarTermGate.AheadMax)
            || (ProcessFrame.TryDecode(frame, out ProcessFrame sender) && sender.HasLostEntries))
            return;
        _answered.Add(message.From);
        _highest = message.Term > _highest ? message.Term : _highest;
        if (!IsMajority(_answered.Contains))
            return;
        _number = _starts.Rejoin(_highest.Next);
        _link.Renumber(_number.Value);
        _node.Abstain(_highest.Next);
        _logger.Rejoins(_options.Id, _node.Term);
    }

    /// <summary>Once a tick, in place of the core's.</summary>
    public void Work(long nowMicros)
    {
        if (_number is not null || nowMicros < _askAt)
            return;
        NodeId[] others = [.. _node.Configuration.AllVoters.Where(voter => voter != _options.Id)];
        if (nowMicros >= (_reportAt ??= nowMicros + (2 * AskMicros)))
        {
            _reportAt = nowMicros + ReportMicros;
            _logger.RejoinWaits(_options.Id, string.Join(", ", others.Except(_answered)));
        }
        _askAt = nowMicros + AskMicros;
        _answered.Clear();
        // Every version refuses a pre-vote for term 1 and names its own term in the response.
        foreach (NodeId voter in others)
        {
            _link.Send(new Outgoing(
                new PreVoteRequest(_options.Id, _options.Incarnation, voter, new Term(1), LogIndex.Zero, Term.Zero),
                AfterHardState: false));
        }
    }

    private bool IsMajority(Func<NodeId, bool> counts)
    {
        return Holds(_node.Configuration) && (_node.Configuration.Previous is not { } previous || Holds(previous));

        bool Holds(Configuration half) => half.Voters.Count(counts) > half.Voters.Count / 2;
    }
}
