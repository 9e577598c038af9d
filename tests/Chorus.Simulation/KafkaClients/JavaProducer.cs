using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Simulation.KafkaClients;

/// <summary>
/// Reacts as Java's producer does. It sends new batches to a new leader while others are still in flight to the old
/// one, and retries only its oldest batch. It never stops, but may repeat batches in a new epoch.
/// </summary>
internal sealed class JavaProducer(KafkaWorld world, string name) : Producer(world, name)
{
    private uint _nextAcknowledged;

    protected override OpenBatch? NextToSend(bool hasMoved)
    {
        OpenBatch? next = Open.Find(batch => !batch.IsInFlight);
        return next?.Header is null || next == Open[0] ? next : null;
    }

    protected override void Succeeded(OpenBatch batch, KafkaBatch sent)
    {
        _nextAcknowledged = Math.Max(_nextAcknowledged, batch.Header!.Sequence + batch.Header.Count);
        Deliver(batch);
    }

    protected override void Failed(OpenBatch batch, KafkaBatch sent, KafkaError? error)
    {
        bool isRenumbered = sent.Epoch != Epoch;
        switch (error)
        {
            case KafkaError.OutOfOrderSequenceNumber when isRenumbered || sent.Sequence != _nextAcknowledged:
            case KafkaError.UnknownProducerId when isRenumbered:
            case KafkaError.NotEnoughReplicas or KafkaError.RequestTimedOut:
                Retry(batch, refreshes: false);
                break;
            case KafkaError.OutOfOrderSequenceNumber or KafkaError.UnknownProducerId:
                BeginEpoch();
                Retry(batch, refreshes: false);
                break;
            case null or KafkaError.UnknownTopicOrPartition or KafkaError.NotLeaderOrFollower
                or KafkaError.KafkaStorageError:
                Retry(batch, refreshes: true);
                break;
            default:
                GiveUp(batch, error.Value);
                BeginEpoch();
                break;
        }
    }

    protected override void BeginEpoch()
    {
        base.BeginEpoch();
        _nextAcknowledged = 0;
    }
}
