using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Simulation.Topics;

/// <summary>Publishes jobs with a few keys that last, so that more partitions move them, and some without a key.
/// </summary>
/// <param name="caller">Its connection.</param>
/// <param name="topic">The topic of the shared consumer.</param>
internal sealed class AccountProducer(TopicCaller caller, string topic)
{
    // Other producers number their messages without a key from 1.
    private long _number = 1_000_000;

    /// <summary>Its keys.</summary>
    public static string[] Accounts { get; } = [.. Enumerable.Range(0, 6).Select(number => $"account{number}")];

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        if (caller.Ledger.Find(topic) is { } found)
            caller.Write(NextPublish(found), _ => caller.After(40_000, Think));
        else
            caller.After(40_000, Think);
    }

    private byte[] NextPublish(ModelTopic found)
    {
        string account = caller.Random.Pick(Accounts);
        bool hasKey = caller.Random.Chance(0.9);
        var batch = new TopicMessages();
        for (int left = caller.Random.Pick([1, 1, 1, 3, 3, 9]); left > 0; left--)
        {
            batch.Messages.Add(TopicLedger.MessageOf(account, ++_number, bytes: 4));
            if (!hasKey)
                batch.Messages[^1].ClearKey();
        }
        return TopicCommand.Write(new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = topic,
            TopicId = found.Id,
            Messages = batch.ToByteString(),
        });
    }
}
