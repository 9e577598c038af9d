using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>
/// Refuses more partitions where they would separate the messages of a key for good, before command version 10. Older
/// logs have such steps, so <c>Apply</c> cannot refuse them there. Needs the lock of the state.
/// </summary>
internal sealed class GrowthAdmission(Responder responder, TopicState state)
{
    /// <summary>Whether a valid command about topics may go into the log; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, in StoreCommand command)
    {
        if (state.EnabledVersion >= CommandVersions.SafeDefaults
            || TopicCommand.KindOf(command) != TopicStep.Types.Kind.Grow
            || command.ReadTopicSteps()?.Steps is not [{ } step] || state.Find(step.Topic) is not { } topic
            || step.Settings.Partitions <= topic.Partitions.Length)
            return true;
        if (TopicConditions.CheckCompactedGrowth(topic) is { } refusal)
        {
            responder.Reply(target, Code.ConditionFailed, refusal.ToByteArray(), index: 0);
            return false;
        }
        if (topic.Queues.Find(one => one.IsFifo) is not { } queue)
            return true;
        responder.FailForVersion(
            target, Code.Refused,
            $"topic {topic.Name} has the FIFO queue {queue.Name}, whose order would not hold with more partitions. "
                + $"That needs command version {CommandVersions.SafeDefaults}, which is not switched on here",
            "Upgrade all servers, Loggers and backup jobs, and then run: Client command-version "
                + $"{CommandVersions.SafeDefaults} -yes");
        return false;
    }
}
