using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>What a replica logs about topics and their files.</summary>
#pragma warning disable SYSLIB1015 // the node is a field of every event; the line shows it already, before the message
internal static partial class TopicLog
{
    [LoggerMessage(4400, LogLevel.Warning,
        "the message file {Path} is damaged or missing; it is repaired from other nodes or from the log")]
    public static partial void ExtentDamaged(this ILogger logger, NodeId node, string path);

    [LoggerMessage(4401, LogLevel.Information, "holds all messages again, after repairing {Count} files")]
    public static partial void ExtentsRepaired(this ILogger logger, NodeId node, int count);

    [LoggerMessage(4402, LogLevel.Error,
        "no member or Logger has all of the messages {First} to {Last} of partition {Partition} of topic {Topic}; the "
            + "intact ones can still be read by their offsets. Start the nodes that are down, or write a backup of "
            + "{Path} over it without shortening it (dd conv=notrunc). Client topic trim with that -partition and "
            + "-before {End} gives them up")]
    public static partial void ExtentUnavailable(
        this ILogger logger, NodeId node, ulong first, ulong last, int partition, string topic, string path, ulong end);

    [LoggerMessage(4403, LogLevel.Error,
        "cannot write messages, because the disk is full; the log keeps them. Make room, and it resumes")]
    public static partial void MessagesWithoutRoom(this ILogger logger, NodeId node);

    [LoggerMessage(4483, LogLevel.Warning,
        "cannot give back up to {WastedMiB} MiB of removed data, because the disk has no room to copy the messages "
            + "between them. Make {NeededMiB} MiB of room, and it resumes")]
    public static partial void ReclaimNeedsRoom(this ILogger logger, NodeId node, long wastedMiB, long neededMiB);

    [LoggerMessage(9603, LogLevel.Warning,
        "a timer with a date was set while the time in the log is {Minutes} min behind the clocks, so it fires up to "
            + "that much late. See Client doctor")]
    public static partial void TimerSetInLag(this ILogger logger, NodeId node, long minutes);

    [LoggerMessage(9604, LogLevel.Warning,
        "cannot make hard links to its log in {Folder}, so large batches are written twice, at about half the speed. "
            + "Keep the whole data directory on one file system that has hard links")]
    public static partial void LinkRefused(this ILogger logger, NodeId node, string folder);

    [LoggerMessage(4404, LogLevel.Information, "fetches {Bytes} bytes of messages before it installs the snapshot")]
    public static partial void FetchesMessages(this ILogger logger, NodeId node, long bytes);

    [LoggerMessage(4405, LogLevel.Information, "rebuilds {Count} message files from its log, from index {Index} on")]
    public static partial void ReplaysLog(this ILogger logger, NodeId node, int count, LogIndex index);

    [LoggerMessage(4406, LogLevel.Warning, "cannot rebuild message files from its log: {Cause}")]
    public static partial void ReplayFailed(this ILogger logger, NodeId node, string cause);

    [LoggerMessage(4407, LogLevel.Error,
        "its log has the missing messages, but replaying it needs a second copy of the keys, beyond the memory quota "
            + "of {Bytes} bytes. Restart this node with a higher -maxmemory. Until then it keeps the log")]
    public static partial void ReplayNeedsMemory(this ILogger logger, NodeId node, long bytes);

    [LoggerMessage(4408, LogLevel.Information, "asks the remaining voters to verify their messages before a removal")]
    public static partial void VerifiesBeforeRemoval(this ILogger logger, NodeId node);

    [LoggerMessage(4409, LogLevel.Warning,
        "cannot compact partition {Partition} of topic {Topic}, because {Cause}. {Cure}")]
    public static partial void CompactionWaits(
        this ILogger logger, NodeId node, int partition, string topic, string cause, string cure);

    [LoggerMessage(4425, LogLevel.Warning, "{Trouble}. {Cure}")]
    public static partial void LiveDataExceedsLimit(this ILogger logger, NodeId node, string trouble, string cure);

    [LoggerMessage(4427, LogLevel.Warning,
        "aborted the Kafka transaction of transactional.id '{Id}' after its transaction.timeout.ms of {Ms}")]
    public static partial void TransactionTimedOut(this ILogger logger, NodeId node, string id, uint ms);

    [LoggerMessage(4428, LogLevel.Warning,
        "the Kafka transaction of transactional.id '{Id}' has committed without its messages for a deleted topic")]
    public static partial void TransactionLostTopic(this ILogger logger, NodeId node, string id);

    [LoggerMessage(4430, LogLevel.Warning,
        "the cluster serves only keys until it has switched to command version {Version}: {Cause}. {Cure}")]
    public static partial void SwitchIsHeldUp(
        this ILogger logger, NodeId node, byte version, string cause, string cure);

    [LoggerMessage(4431, LogLevel.Warning, "{Trouble}. {Cure}")]
    public static partial void ConsumerAtLimit(this ILogger logger, NodeId node, string trouble, string cure);

    [LoggerMessage(4432, LogLevel.Warning,
        "retention has removed {Messages} that consumer {Consumer} of topic {Topic} had not read. {Cure}")]
    public static partial void UnreadRemoved(
        this ILogger logger, NodeId node, string messages, string consumer, string topic, string cure);

    [LoggerMessage(4495, LogLevel.Warning,
        "cannot update the index of keys, so reads by key may be slow: {Cause}. Check the folder topics/index and its "
            + "disk; the folder may be deleted")]
    public static partial void KeyIndexFails(this ILogger logger, NodeId node, string cause);
}
