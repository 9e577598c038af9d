using Chorus.Common.Protocol;
using Google.Protobuf;
using Failure = Chorus.Common.Protocol.TopicReply.Types.Failure;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Publishes a numbered stream with several batches under way, and repeats each until it is acknowledged. After a
/// restart a named producer repeats its last messages in other batches; any other begins a new stream.
/// </summary>
internal sealed class TopicProducer
{
    private readonly TopicCaller _caller;
    private readonly string _topic;
    private readonly bool _isNamed;
    private readonly int _windowBatches;
    private readonly int _bytesMax;
    private readonly double _thinkMicros;
    private readonly List<Batch> _sent = [];
    private TopicStep? _template;
    private int _streams;
    private int _batchesLeft;
    private long _next;
    private long _acknowledged;

    public TopicProducer(TopicCaller caller, string topic)
    {
        (_caller, _topic) = (caller, topic);
        _isNamed = caller.Random.Chance(0.5);
        _windowBatches = caller.Random.Pick([1, 3, 3, 5]);
        _bytesMax = caller.Random.Pick([10, 100, 300]);
        _thinkMicros = caller.Random.Pick([30_000.0, 80_000]);
        // Some fall silent, so that old messages stay in a topic that no longer grows.
        _batchesLeft = caller.Random.Pick([20, int.MaxValue, int.MaxValue]);
        Think();
    }

    /// <summary>Whether all that it has begun is acknowledged.</summary>
    public bool IsIdle => _sent.Count == 0;

    private void Think()
    {
        if (!_caller.IsRunning || _batchesLeft <= 0)
            return;
        if (_caller.Random.Chance(0.04))
            Restart();
        _template ??= BeginStream();
        for (int i = _caller.Random.Pick([1, 1, 3]); i > 0 && _template is not null
            && _sent.Count < _windowBatches; i--)
        {
            var batch = new Batch(_template, _next, 1 + _caller.Random.Next(4));
            (_next, _batchesLeft) = (_next + batch.Count, _batchesLeft - 1);
            _sent.Add(batch);
            Send(batch);
        }
        _caller.After(_thinkMicros, Think);
    }

    private void Restart()
    {
        _sent.Clear();
        if (_isNamed)
            _next = Math.Max(1, _acknowledged + 1 - _caller.Random.Next(8));
        else
            _template = null;
    }

    private TopicStep? BeginStream()
    {
        if (_caller.Ledger.Find(_topic) is not { } topic)
            return null;
        (_next, _acknowledged) = (1, 0);
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            KnowsPartitioner = true,
            Topic = _topic,
            TopicId = topic.Id,
            Producer = $"{_caller.Name}.{++_streams}",
            // Wrong clocks move the log's time by more than the ten minutes for which others are remembered.
            Lasting = true,
        };
        if (_caller.Random.Chance(0.5))
            step.Partition = (uint)_caller.Random.Next(topic.Partitions.Length);
        return step;
    }

    private void Send(Batch batch)
    {
        if (!_sent.Contains(batch))
            return;
        long[] numbers = [.. Enumerable.Range(0, batch.Count).Select(i => batch.First + i)];
        string stream = batch.Template.Producer;
        var messages = new TopicMessages
        {
            Messages = { numbers.Select(n => TopicLedger.MessageOf(stream, n, (int)(n * 37 % _bytesMax))) },
        };
        var step = new TopicStep(batch.Template)
        {
            Messages = messages.ToByteString(),
            Sequences = { numbers.Skip(_isNamed ? 0 : batch.Count - 1).Select(number => (ulong)number) },
            After = batch.First - 1 > _acknowledged ? (ulong)batch.First - 1 : 0,
        };
        _caller.Write(TopicCommand.Write(step), reply => Take(batch, reply));
    }

    private void Take(Batch batch, TopicReply? reply)
    {
        if (reply is { Failure: Failure.None })
        {
            _caller.Ledger.CheckAcknowledged(batch.Template.Producer, batch.First, batch.Count, reply.Results[0]);
            if (_sent.Remove(batch))
                _acknowledged = Math.Max(_acknowledged, batch.First + batch.Count - 1);
        }
        else if (reply is { Failure: Failure.NoTopic } && _sent.Contains(batch))
        {
            _sent.Clear();
            _template = null;
        }
        else
            _caller.After(reply is { Failure: Failure.Full } ? 200_000 : 1_000, () => Repeat(batch, reply));
    }

    // A batch that was out of order would be refused again while the one before it is not acknowledged.
    private void Repeat(Batch batch, TopicReply? reply)
    {
        if (reply is { Failure: Failure.OutOfOrder } && _sent.IndexOf(batch) > 0)
            _caller.After(20_000, () => Repeat(batch, reply));
        else
            Send(batch);
    }

    private sealed class Batch(TopicStep template, long first, int count)
    {
        public TopicStep Template => template;

        public long First => first;

        public int Count => count;
    }
}
