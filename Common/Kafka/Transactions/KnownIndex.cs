using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Kind = Chorus.Common.Protocol.KafkaTransactionStep.Types.Kind;
using Verdict = Chorus.Common.Protocol.TransactionReply.Types.Verdict;

namespace Chorus.Kafka.Transactions;

/// <summary>
/// What a connection knows of one index of a transactional id. A request must never name a value that the index got
/// after the client had given that request up.
/// </summary>
internal sealed class KnownIndex
{
    private ulong _value;
    private (Kind Kind, RequestPlace Place, ulong Value)? _refusal;

    /// <summary>The value that the step for a request names.</summary>
    public ulong For(Kind kind, RequestPlace place)
    {
        // Only a client that still waits for a request retries it.
        if (_refusal is { } refusal && refusal.Kind == kind && place.FollowsResponseTo(refusal.Place))
        {
            _value = refusal.Value;
            _refusal = null;
        }
        return _value;
    }

    /// <summary>Learns a value from another accepted request of the same connection. An index only rises.</summary>
    public void Raise(ulong value)
    {
        _value = Math.Max(_value, value);
        if (_refusal?.Value <= value)
            _refusal = null;
    }

    /// <summary>Learns from the reply to a step.</summary>
    public void Note(Kind kind, RequestPlace place, TransactionReply reply)
    {
        _refusal = reply.Verdict == Verdict.Stale ? (kind, place, reply.Index) : null;
        if (reply.Verdict == Verdict.Ok)
            _value = reply.Index;
    }
}
