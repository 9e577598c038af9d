using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>
/// A named producer that spreads its messages over all partitions by their sequence, as the client library does. When
/// the topic has got more partitions, what it repeats goes to other ones: it may be stored twice, but never be lost.
/// </summary>
internal sealed class SpreadingProducer(TopicCaller caller, string topicName)
{
    // For each message that is not acknowledged, the streams that it was sent in.
    private readonly SortedDictionary<long, List<string>> _open = [];
    private ModelTopic? _topic;
    private long _next = 1;

    /// <summary>Sends one message to most partitions, and repeats that for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        caller.After(60_000, Think);
        if (_topic is not { IsDeleted: false })
        {
            _open.Clear();
            _topic = caller.Ledger.Find(topicName);
            return;
        }
        long until = _open.Keys.DefaultIfEmpty(_next).First() + _topic.Partitions.Length;
        for (; _next < until; _next++)
            _open[_next] = [];
        // The others wait for their batch, so later sequences get ahead of them.
        foreach ((long sequence, List<string> streams) in _open.Where(_ => caller.Random.Chance(0.6)))
            Send(_topic, sequence, streams);
    }

    private void Send(ModelTopic topic, long sequence, List<string> streams)
    {
        string stream = $"{caller.Name}.{sequence}@{topic.Id:x}";
        if (!streams.Contains(stream))
            streams.Add(stream);
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = topic.Name,
            TopicId = topic.Id,
            Partition = (uint)PartitionChoice.Of(topic.Partitions.Length, false, default, caller.Name, sequence)!,
            KnowsPartitioner = true,
            Producer = caller.Name,
            Lasting = true,
            Sequences = { (ulong)sequence },
            Messages = new TopicMessages { Messages = { TopicLedger.MessageOf(stream, 1, 5) } }.ToByteString(),
        };
        caller.Write(TopicCommand.Write(step), reply =>
        {
            if (reply is { Failure: TopicReply.Types.Failure.None } && _open.Remove(sequence))
                caller.Ledger.CheckAcknowledged(streams);
        });
    }
}
