using Chorus.Common.Protocol;
using Chorus.Simulation.Topics;
using Google.Protobuf;

namespace Chorus.Simulation.Compaction;

/// <summary>Updates and deletes the keys of a topic. It repeats no publish, so each message has a number of its own.
/// </summary>
/// <param name="caller">Its connection.</param>
/// <param name="name">The topic.</param>
/// <param name="writer">Keeps its numbers apart from those of other writers.</param>
internal sealed class TableWriter(TopicCaller caller, string name, int writer)
{
    private const int BurstMessages = 4;

    private readonly double _burstShare = caller.Random.Pick([0.0, 0.0, 0.5]);
    private readonly int _keys = caller.Random.Pick([3, 12, 50]);
    private readonly double _tombstoneShare = caller.Random.Pick([0.0, 0.2, 0.5, 1.0]);
    private readonly double _thinkMicros = caller.Random.Pick([8_000.0, 25_000]);
    private long _number = (writer + 1) * 1_000_000L;

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        if (caller.Ledger.Find(name) is not { } topic)
        {
            caller.After(20_000, Think);
            return;
        }
        var messages = new TopicMessages();
        for (int count = caller.Random.Pick([1, 2, 6]); count > 0; count--)
            messages.Messages.Add(NextMessage());
        // One busy key fills a small topic before a pass can make room.
        for (int count = caller.Random.Chance(_burstShare) ? BurstMessages : 0; count > 0; count--)
            messages.Messages.Add(TopicLedger.MessageOf("busy", ++_number, bytes: 200));
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = name,
            TopicId = topic.Id,
            Partition = (uint)caller.Random.Next(topic.Partitions.Length),
            KnowsPartitioner = true,
            Messages = messages.ToByteString(),
        };
        caller.Write(TopicCommand.Write(step), _ => caller.After(_thinkMicros, Think));
    }

    // Some keys are used only once, and keys and values may be empty.
    private TopicMessage NextMessage()
    {
        _number++;
        int key = caller.Random.Next(_keys);
        string text = caller.Random.Chance(0.1) ? $"once{_number}" : new string('k', key);
        TopicMessage message = TopicLedger.MessageOf(text, _number, caller.Random.Pick([0, 5, 60]));
        if (caller.Random.Chance(_tombstoneShare))
            message.ClearValue();
        if (caller.Random.Chance(0.02))
            message.ClearKey();
        return message;
    }
}
