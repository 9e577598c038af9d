using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Common.Store;

/// <summary>
/// Refuses more partitions where they would separate the messages of a key for good. Older logs have such steps, so
/// <c>Apply</c> cannot refuse them. Needs the lock of the state.
/// </summary>
internal sealed class GrowthAdmission(Responder responder, TopicState state)
{
    /// <summary>Whether a valid command about topics may go into the log; refuses it if not.</summary>
    public bool Admits(in ReplyTarget target, in StoreCommand command)
    {
        if (TopicCommand.KindOf(command) != TopicStep.Types.Kind.Grow
            || command.ReadTopicSteps()?.Steps is not [{ } step] || state.Find(step.Topic) is not { } topic
            || step.Settings.Partitions <= topic.Partitions.Length)
            return true;
        if (topic.IsCompacted && topic.Partitions.Any(partition => partition.First < partition.End))
        {
            RefuseCompacted(target, topic);
            return false;
        }
        if (state.EnabledVersion >= CommandVersions.SafeDefaults
            || topic.Queues.Find(one => one.IsFifo) is not { } queue)
            return true;
        responder.FailForVersion(
            target, Code.Refused,
            $"topic {topic.Name} has the FIFO queue {queue.Name}, whose order would not hold with more partitions. "
                + $"That needs command version {CommandVersions.SafeDefaults}, which is not switched on here",
            "Upgrade all servers, Loggers and backup jobs, and then run: Client command-version "
                + $"{CommandVersions.SafeDefaults} -yes");
        return false;
    }

    private void RefuseCompacted(in ReplyTarget target, Topic topic)
    {
        var reply = new TopicReply
        {
            Failure = TopicReply.Types.Failure.Compacted,
            Message = $"topic {topic.Name} is or was compacted, and with more partitions a newer message or a "
                + "tombstone would no longer remove the older ones of its key; copy the messages to a new topic",
        };
        responder.Reply(target, Code.ConditionFailed, reply.ToByteArray(), index: 0);
    }
}
