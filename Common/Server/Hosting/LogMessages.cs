using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Every line that the hosting of a process writes to its log.</summary>
internal static partial class LogMessages
{
    [LoggerMessage(115, LogLevel.Warning,
        "NetMQ exits the process when a peer violates the ZeroMQ protocol, and {Address} can be reached from other "
            + "machines: run this server on Linux, without -zmq managed or CHORUS_ZMQ=managed")]
    public static partial void ExposedNetMQ(this ILogger logger, string address);

    [LoggerMessage(100, LogLevel.Information, "waiting to join through {Target}: {Why}")]
    public static partial void JoinWaits(this ILogger logger, string target, string why);

    [LoggerMessage(101, LogLevel.Information, "joined cluster {Cluster} through {Target}")]
    public static partial void Joined(this ILogger logger, Guid cluster, string target);

    [LoggerMessage(102, LogLevel.Information,
        "listening for clients at {Clients}, peers at {Peers}, joins: {Joins}; data in {Data}")]
    public static partial void Listening(this ILogger logger, string clients, string peers, string joins, string data);

    [LoggerMessage(149, LogLevel.Information, "memory quota (-maxmemory): {Quota}; heap limit: {HeapMiB} MiB")]
    public static partial void MemoryQuotaIs(this ILogger logger, string quota, long heapMiB);

    [LoggerMessage(103, LogLevel.Warning,
        "-inmem: nothing is written to disk; a restarted node loses everything that it acknowledged")]
    public static partial void InMemory(this ILogger logger);

    [LoggerMessage(104, LogLevel.Debug, "log recovered in {Milliseconds} ms: {Entries} entries")]
    public static partial void Recovered(this ILogger logger, long milliseconds, ulong entries);

    [LoggerMessage(105, LogLevel.Warning,
        "-insecure: connections are neither encrypted nor authenticated; anyone who can reach {Address} can read and "
            + "write")]
    public static partial void Insecure(this ILogger logger, string address);

    [LoggerMessage(4005, LogLevel.Warning,
        "the ZeroMQ ports are encrypted, but {Sentence}. Use tokens, and TLS beyond this machine, or close the port")]
    public static partial void OpenPort(this ILogger logger, string sentence);

    [LoggerMessage(4476, LogLevel.Warning,
        "cannot write {Path}, so a start without the data could found an empty cluster. Give -founded a file that "
            + "can be written, on another volume than the data: {Cause}")]
    public static partial void FoundedFileUnwritten(this ILogger logger, string path, string cause);

    [LoggerMessage(4479, LogLevel.Warning,
        "{Directory} has no data, although this node has belonged to a cluster. Its volume may be missing, so it "
            + "founds no other cluster, and serves nothing unless a leader admits it. {Cure}")]
    public static partial void OnlyJoins(this ILogger logger, string directory, string cure);

    [LoggerMessage(106, LogLevel.Information, "stopped")]
    public static partial void Stopped(this ILogger logger);

    [LoggerMessage(108, LogLevel.Information,
        "state opened and verified in {Milliseconds} ms: it holds the entries up to {Index}")]
    public static partial void StateRestored(this ILogger logger, long milliseconds, Chorus.Raft.LogIndex index);

    [LoggerMessage(111, LogLevel.Error, "skipped a snapshot: {Why}")]
    public static partial void SnapshotPassedOver(this ILogger logger, string why);

    [LoggerMessage(112, LogLevel.Debug,
        "snapshot of index {Index} verified in {Milliseconds} ms: {Bytes} bytes")]
    public static partial void SnapshotFound(
        this ILogger logger, long milliseconds, Chorus.Raft.LogIndex index, long bytes);

    [LoggerMessage(113, LogLevel.Error,
        "the log in {Location} cannot be repaired, because the disk is full: {Why}. Make room; it resumes "
            + "automatically")]
    public static partial void LogNeedsRoom(this ILogger logger, string location, string why);

    [LoggerMessage(118, LogLevel.Error, "{Why}; restarting to verify and repair the log")]
    public static partial void SkippedSegmentDamaged(this ILogger logger, string why);

    [LoggerMessage(107, LogLevel.Information,
        "starting from local data; {Target} did not confirm the membership: {Why}")]
    public static partial void JoinUnconfirmed(this ILogger logger, string target, string why);

    [LoggerMessage(9606, LogLevel.Warning,
        "-join {Target} leads to another cluster, so this node goes on with the members that it knows. {Cure}")]
    public static partial void JoinReachesOtherCluster(this ILogger logger, string target, string cure);

    [LoggerMessage(119, LogLevel.Warning,
        "-nonvoter applies when a node joins, and {Id} has joined with a vote. Client members demote takes it away")]
    public static partial void NonVoterVotes(this ILogger logger, string id);

    [LoggerMessage(4471, LogLevel.Warning,
        "-nonvoter has no effect without -join, so {Id} keeps its role. Client members demote takes a vote away")]
    public static partial void NonVoterWithoutJoin(this ILogger logger, string id);

    [LoggerMessage(114, LogLevel.Warning,
        "{Folder} is not locked, because its file system does not lock files and CHORUS_UNLOCKED=1 is set: a second "
            + "process on it would destroy what this one acknowledges")]
    public static partial void DirectoryUnlocked(this ILogger logger, string folder);

    [LoggerMessage(4101, LogLevel.Warning,
        "clients on other machines cannot reach this node at {Address}, so their writes fail while it leads: leave "
            + "out -port, or give it an address that they can reach")]
    public static partial void ClientPortIsLocal(this ILogger logger, string address);

    [LoggerMessage(4102, LogLevel.Warning,
        "{Flag} listens on loopback ({Address}), but others are told to connect to {Announced}: give it that host")]
    public static partial void AnnouncedButLocal(this ILogger logger, string flag, string address, string announced);

    [LoggerMessage(110, LogLevel.Critical,
        "stopped serving transfers after an unexpected error: restart this process and report this line")]
    public static partial void TransferStopped(this ILogger logger, Exception error);

    [LoggerMessage(116, LogLevel.Error,
        "{Machine} threw at entry {Index}, as on every other replica; its client gets the error, and changes that the "
            + "command had already made remain")]
    public static partial void StateMachineThrew(
        this ILogger logger, Exception error, string machine, Chorus.Raft.LogIndex index);

    [LoggerMessage(510, LogLevel.Warning, "readers of topic {Topic} wait for trimmed messages: {Cause}")]
    public static partial void HistoryUnavailable(this ILogger logger, string topic, string cause);

    [LoggerMessage(117, LogLevel.Critical, "the replica has stopped: {Why}. {Cure}")]
    public static partial void ReplicaEnded(this ILogger logger, Exception? error, string why, string cure);
}
