using Chorus.Common.Protocol;
using Chorus.Kafka.Port;

namespace Chorus.Kafka.Topics;

/// <summary>One arrival of a transactional batch at a connection.</summary>
internal sealed class BatchArrival(KafkaBatch batch, RequestPlace place)
{
    public KafkaBatch Batch => batch;

    public RequestPlace Place => place;

    /// <summary>The sequences index that its step names.</summary>
    public ulong Index { get; init; }

    /// <summary>Whether the client has gone back to it after a failure, and so has no earlier batch open.</summary>
    public bool IsRetry { get; init; }

    /// <summary>Whether this connection knows of no earlier batch of its partition that is still open.</summary>
    public bool IsFirstOpen { get; init; }

    /// <summary>Null while it is under way.</summary>
    public bool? IsStaged { get; set; }

    /// <summary>The present index, if the store has refused it for naming another.</summary>
    public ulong OfferedIndex { get; set; }
}

/// <summary>
/// What one connection knows of the batches of one epoch of a transactional producer. A batch may name only an index
/// that was present before the client sent it.
/// </summary>
internal sealed class StagingOrder
{
    private readonly Dictionary<Lane, BatchArrival> _newest = [];
    private ulong _index;
    private long _settledMissedCount;
    private (RequestPlace Place, ulong Index) _offered;
    private (long Number, ulong Index) _request;

    /// <summary>The control index that the last accepted batch has found; 0 if none has.</summary>
    public ulong ControlIndex { get; set; }

    /// <summary>A step of this connection was accepted, and so was no late one. It has found an index.</summary>
    /// <remarks>The step begins or ends a transaction, so no batch that was missed before it is still open.</remarks>
    public void Offer(RequestPlace place, ulong index, long missedCount)
    {
        _offered = (place, index);
        _settledMissedCount = missedCount;
    }

    /// <summary>Takes the next batch.</summary>
    /// <param name="lane">Its partition.</param>
    /// <param name="batch">The batch.</param>
    /// <param name="place">That of its request.</param>
    /// <param name="missedCount">How many batches the connection has refused without knowing their producer.</param>
    /// <param name="before">The last arrival for the same partition.</param>
    public BatchArrival Add(Lane lane, KafkaBatch batch, RequestPlace place, long missedCount, out BatchArrival? before)
    {
        before = _newest.GetValueOrDefault(lane);
        // The batches behind a refused one may have waited unread. Only going back shows that the client is there.
        bool isRetry = before is { IsStaged: false } && place.FollowsResponseTo(before.Place)
            && !ProducerOrder.Precedes(before.Batch, batch);
        if (isRetry)
            _index = Math.Max(_index, before!.OfferedIndex);
        if (place.FollowsResponseTo(_offered.Place))
            _index = Math.Max(_index, _offered.Index);
        // A request is refused whole, since kafkajs partitions all its messages anew if a part of them fails.
        if (_request.Number != place.Number)
            _request = (place.Number, _index);
        return _newest[lane] = new BatchArrival(batch, place)
        {
            Index = _request.Index,
            IsRetry = isRetry,
            IsFirstOpen = before is null or { IsStaged: true } && missedCount == _settledMissedCount,
        };
    }
}
