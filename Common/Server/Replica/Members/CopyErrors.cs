using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>Why a node stops when an older copy of a data directory has been started.</summary>
internal static class CopyErrors
{
    /// <summary>This node runs on the copy.</summary>
    /// <param name="self">This node.</param>
    /// <param name="by">The peer that refused it.</param>
    /// <param name="other">Address of the process that the peer has heard before.</param>
    public static ReplicaStoppedException Refused(NodeId self, NodeId by, string other) => new(
        $"{by} has heard from another process of {self}, at {other}, with a newer state of its data directory. This "
            + "one is a copy, or an older state that was restored: it lacks the node's later votes and "
            + "acknowledged entries",
        $"Run one process of {self}, on its newest data directory. If that is lost, start this one once with "
            + $"-restored; or run Client members replace {self}, and start it with an empty one. A copy of a machine "
            + "needs a name and an empty data directory of its own",
        null)
    {
        IsOfCopy = true,
    };

    /// <summary>The others have elected a leader that lacks an entry which is committed here.</summary>
    /// <param name="self">This node.</param>
    /// <param name="message">What the leader sent.</param>
    /// <param name="index">The entry.</param>
    /// <param name="directory">This node's data directory.</param>
    public static ReplicaStoppedException Contradicted(
        NodeId self, Message message, LogIndex index, string directory) =>
        new(
            $"{message.From}, the leader of term {message.Term}, contradicts entry {index}, which is committed on this "
                + "node. The cluster has lost acknowledged writes, most likely because a member was started on an "
                + "older copy of its data directory",
            $"Keep {directory}: it may hold the only copy of those writes. 'Logger dump' prints them, and 'Client "
                + "force-recovery' starts a new cluster from them. To accept the loss instead, move the directory "
                + $"away, run Client members replace {self}, and start the node with an empty one",
            null);
}
