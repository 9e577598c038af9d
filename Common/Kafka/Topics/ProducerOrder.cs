using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>How far one connection has come with the batches of its idempotent producers. Thread-safe.</summary>
/// <remarks>
/// The store may not know a producer, and then cannot tell its next batch from one that has overtaken another. A
/// connection can: its client sends the batches of a partition in order, and after a failure the oldest one first.
/// </remarks>
internal sealed class ProducerOrder
{
    // Beyond it all are forgotten, which costs each of them one query.
    private const int ProducersMax = 65_536;
    private const uint SequenceMask = int.MaxValue;

    private readonly Dictionary<(Lane Lane, ulong Producer), Progress> _progress = [];

    /// <summary>Whether two batches are of one epoch of one idempotent producer.</summary>
    public static bool ShareEpoch(KafkaBatch first, KafkaBatch second) =>
        first.Producer != 0 && first.Producer == second.Producer && first.Epoch == second.Epoch;

    /// <summary>The sequence of the batch that follows another.</summary>
    public static uint SequenceAfter(KafkaBatch batch) => (batch.Sequence + batch.Count) & SequenceMask;

    /// <summary>Whether a batch is the next one after another.</summary>
    public static bool AreAdjacent(KafkaBatch first, KafkaBatch second) =>
        ShareEpoch(first, second) && SequenceAfter(first) == second.Sequence;

    /// <summary>Whether a batch comes somewhere before another one of its epoch.</summary>
    public static bool Precedes(KafkaBatch first, KafkaBatch second) => ShareEpoch(first, second)
        && ((second.Sequence - first.Sequence) & SequenceMask) is > 0 and < SequenceMask / 2;

    /// <summary>Whether no earlier batch can be missing, so that the store need not be asked first.</summary>
    public bool IsNext(Lane lane, KafkaBatch batch)
    {
        if (batch.Producer == 0)
            return true;
        // Nothing precedes a first batch, but its retry may repeat one that was stored and has been forgotten since.
        if (batch.Sequence == 0)
            return !IsRetry(lane, batch);
        return Find(lane, batch).Stored is { } stored && AreAdjacent(stored, batch);
    }

    /// <summary>Whether an earlier batch has failed, and is still to be sent again.</summary>
    public bool IsBehindFailure(Lane lane, KafkaBatch batch) =>
        Find(lane, batch).Failed is { } failed && Precedes(failed, batch);

    /// <summary>Whether the client has gone back to a batch after a failure. It has no earlier one left then.</summary>
    public bool IsRetry(Lane lane, KafkaBatch batch) =>
        Find(lane, batch).Failed is { } failed && ShareEpoch(failed, batch) && !Precedes(failed, batch);

    /// <summary>Whether this connection has had a batch of a later epoch.</summary>
    public bool HasSeenLaterEpoch(Lane lane, KafkaBatch batch) => Find(lane, batch).HighestEpoch > batch.Epoch;

    /// <summary>Notes what has become of a batch.</summary>
    public void Note(Lane lane, KafkaBatch batch, bool isStored)
    {
        if (batch.Producer == 0)
            return;
        lock (_progress)
        {
            if (_progress.Count >= ProducersMax)
                _progress.Clear();
            uint epoch = Math.Max(batch.Epoch, Find(lane, batch).HighestEpoch);
            _progress[(lane, batch.Producer)] =
                isStored ? new(batch, Failed: null, epoch) : new(Stored: null, batch, epoch);
        }
    }

    private Progress Find(Lane lane, KafkaBatch batch)
    {
        lock (_progress)
            return _progress.GetValueOrDefault((lane, batch.Producer));
    }

    // The last batch, which was either stored or not. An older failure may have been mended over another connection.
    private readonly record struct Progress(KafkaBatch? Stored, KafkaBatch? Failed, uint HighestEpoch);
}
