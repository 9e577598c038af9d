using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>The batches of a connection that have failed, and that its producer will send again. Thread-safe.</summary>
/// <remarks>
/// Those behind such a batch must not be called out of order. librdkafka would begin a new epoch, and repeat in it all
/// batches whose outcome it does not know, which would then be stored twice.
/// </remarks>
internal sealed class AwaitedRetries
{
    // A producer has five batches of a partition in flight.
    private const int BatchesMax = 16;
    private const int PartitionsMax = 16_384;
    private const uint SequenceMask = int.MaxValue;

    private static readonly Appended Behind =
        new(new(KafkaError.NotEnoughReplicas, "an earlier batch has failed, and must be sent again first"));

    private readonly Dictionary<(string Topic, int Partition), List<KafkaBatch>> _failed = [];

    /// <summary>Notes what became of a batch, and returns what its producer is told.</summary>
    public Appended Note((string Topic, int Partition) lane, KafkaBatch batch, Appended result)
    {
        KafkaError error = result.Outcome.Error;
        if (batch.Producer == 0 || error == KafkaError.InvalidProducerEpoch)
            return result;
        lock (_failed)
        {
            List<KafkaBatch>? failed = _failed.GetValueOrDefault(lane);
            failed?.RemoveAll(one => (one.Producer, one.Epoch) != (batch.Producer, batch.Epoch)
                || one.Sequence == batch.Sequence || (error == KafkaError.None && Precedes(one, batch)));
            if (error == KafkaError.OutOfOrderSequenceNumber)
            {
                if (failed?.Exists(one => Precedes(one, batch)) != true)
                    return result;
                result = Behind;
            }
            if (error != KafkaError.None && failed is null && _failed.Count < PartitionsMax)
                _failed[lane] = [batch];
            else if (error != KafkaError.None && failed?.Count < BatchesMax)
                failed.Add(batch);
            else if (failed is [])
                _failed.Remove(lane);
        }
        return result;
    }

    private static bool Precedes(KafkaBatch first, KafkaBatch second) =>
        ((second.Sequence - first.Sequence) & SequenceMask) < SequenceMask / 2;
}
