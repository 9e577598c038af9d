namespace Chorus.Common.Hosting;

/// <summary>
/// The headings under which the servers list their flags, from everyday tasks to experiments. A server leaves out the
/// flags that it does not have.
/// </summary>
internal static class ServerHelp
{
    private static readonly CommandGroup Access = new(
        "flags for encryption and access",
        "-keyring", "-as", "-tls-cert", "-tls-key", "-tls-client-ca", "-auth", "-insecure");

    private static readonly CommandGroup Protocols = new(
        "flags for HTTP and other protocols",
        "-http", "-http-origin", "-history", "-kafka", "-kafka-advertise", "-kafka-partitions", "-kafka-group-delay",
        "-kafka-group-session", "-kafka-transaction-memory", "-memcached", "-memcached-flush");

    private static readonly CommandGroup Output = new(
        "flags for output", "-logformat", "-v", "-quiet", "-check-flags", "-help", "-version");

    /// <summary>Those of Kvstore and DiskStorage.</summary>
    public static CommandGroup[] OfReplica =>
    [
        new("flags for starting a cluster",
            "-id", "-port", "-raft", "-hjoin", "-join", "-peer", "-advertise", "-data", "-founded"),
        Access,
        Protocols,
        new("flags for memory and disk",
            "-file", "-slots", "-slotsize", "-maxmemory", "-keymax", "-valuemax", "-snapshot", "-keep", "-keepfor"),
        new("flags for replication",
            "-nonvoter", "-priority", "-reads", "-election", "-heartbeat", "-batch-wait", "-hrecov", "-feed", "-zmq"),
        new("flags for recovery", "-restored"),
        Output,
        new("flags for experiments",
            "-inmem", "-logfolder", "-logbatch", "-preload", "-discard", "-cs733", "-chaos", "-cpuprofile",
            "-memprofile"),
    ];

    /// <summary>Those of Logger.</summary>
    public static CommandGroup[] OfLogger =>
    [
        new("flags for recording clusters", "-id", "-raft", "-join", "-advertise", "-logfolder", "-shards"),
        Access,
        Protocols,
        new("flags for the disk", "-keep", "-unattended", "-newrecord", "-format"),
        new("flags for a bucket",
            "-bucket", "-bucket-endpoint", "-bucket-insecure", "-bucket-addressing", "-bucket-sse", "-bucket-every",
            "-bucket-base", "-bucket-keep", "-bucket-history", "-bucket-cache", "-bucket-audit"),
        new("flags for replication", "-upstream", "-flushpause", "-nice", "-hrecov", "-feed", "-zmq"),
        Output,
        new("flags for experiments", "-chaos", "-cpuprofile", "-memprofile"),
    ];
}
