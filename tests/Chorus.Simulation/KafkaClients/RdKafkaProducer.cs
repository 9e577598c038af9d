using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Simulation.KafkaClients;

/// <summary>
/// Reacts as librdkafka does. After a failure it waits for all responses, and then sends all open batches again at
/// once. It stops for good when it cannot explain a response.
/// </summary>
internal sealed class RdKafkaProducer(KafkaWorld world, string name) : Producer(world, name)
{
    private uint _nextAcknowledged;
    private uint _nextFailing;
    private bool _drains;
    private bool _bumpsEpoch;

    protected override OpenBatch? NextToSend(bool hasMoved)
    {
        _drains = InFlight > 0 && (_drains || hasMoved || _bumpsEpoch);
        if (_drains)
            return null;
        if (_bumpsEpoch)
            BeginEpoch();
        return Open.Find(batch => !batch.IsInFlight);
    }

    protected override void BeginEpoch()
    {
        base.BeginEpoch();
        _bumpsEpoch = false;
        _nextAcknowledged = 0;
        _nextFailing = 0;
    }

    protected override void Succeeded(OpenBatch batch, KafkaBatch sent)
    {
        if (batch == Open[0] && sent.Sequence != _nextAcknowledged && sent.Sequence == _nextFailing)
            throw Death(sent, "it succeeds where a failure is expected");
        // A success stands for all earlier batches, whatever their responses were.
        foreach (OpenBatch earlier in Open[..(Open.IndexOf(batch) + 1)])
            Deliver(earlier);
        if (_nextFailing == _nextAcknowledged)
            _nextFailing = sent.Sequence + sent.Count;
        _nextAcknowledged = sent.Sequence + sent.Count;
    }

    protected override void Failed(OpenBatch batch, KafkaBatch sent, KafkaError? error)
    {
        bool isExpected = !batch.IsRetried && sent.Sequence == _nextFailing;
        _nextFailing = sent.Sequence + sent.Count;
        _drains = true;
        switch (error)
        {
            case KafkaError.OutOfOrderSequenceNumber when sent.Sequence > _nextAcknowledged:
            case KafkaError.UnknownProducerId when isExpected:
                _bumpsEpoch = true;
                Retry(batch, refreshes: false);
                break;
            case KafkaError.OutOfOrderSequenceNumber or KafkaError.UnknownProducerId:
                throw Death(sent, $"{error}");
            case KafkaError.UnknownTopicOrPartition or KafkaError.NotLeaderOrFollower:
                Retry(batch, refreshes: true);
                break;
            case null or KafkaError.KafkaStorageError or KafkaError.NotEnoughReplicas or KafkaError.RequestTimedOut:
                batch.IsRetried = true;
                Retry(batch, refreshes: error is null or KafkaError.KafkaStorageError);
                break;
            default:
                _bumpsEpoch = true;
                GiveUp(batch, error.Value);
                break;
        }
    }
}
