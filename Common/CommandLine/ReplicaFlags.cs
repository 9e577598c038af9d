using System.CommandLine;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>The flags that every kind of replica has.</summary>
internal sealed class ReplicaFlags
{
    private const long SnapshotBytesMin = 1 << 20;
    internal const int TickMs = 10;
    private const int ElectionMsMin = 3 * TickMs;

    private readonly FlagOption<string?> _id = Flag.Text(
        "id", "NAME", "name of this replica, unique in its cluster");
    private readonly FlagOption<HostEndpoint?> _port = Flag.Endpoint("port",
        "listen for clients at this address (default: port 11000, on the host of -raft and on loopback)");
    private readonly FlagOption<HostEndpoint?> _raft = Flag.Endpoint(
        "raft", "listen for the other replicas at this address (default: the node's own -peer, or :12000)");
    private readonly FlagOption<HostEndpoint?> _hjoin = Flag.Endpoint(
        "hjoin", "accept new replicas at this address (default: off; with -join, a -peer on the network and no -raft: "
            + "that -peer's port + 1000)");
    private readonly FlagOption<HostEndpoint?> _join = Flag.Endpoint(
        "join", "join a cluster through the -hjoin address of any member; without -join, -peer and data, start a new "
            + "cluster");
    private readonly FlagOption<HostEndpoint?> _hrecov = Flag.Endpoint(
        "hrecov", "serve state transfer here (default: the port of -raft + 2000)");
    private readonly FlagOption<HostEndpoint?> _feed = Flag.Endpoint(
        "feed", "publish the committed log here (default: the port of -raft + 4000)");
    private readonly FlagOption<IReadOnlyList<HostPeer>> _peers = Flag.List(
        "peer", "ID=HOST:PORT", "bootstrap a cluster with these voters, once all are running and empty: one -peer for "
            + "each, including this one, with its -raft address; with -join, join the cluster if it exists",
        HostPeer.Parse);
    private readonly FlagOption<string?> _data = Flag.Text(
        "data", "FOLDER", "data directory: log, snapshots and votes (default data/NAME)");
    private readonly FlagOption<string?> _founded = Flag.Path(
        "founded", "FILE", "create this file, off the data's volume, once the replica belongs to a cluster; while it "
            + "exists, an empty replica only joins (default: it only joins while its former volume is not mounted; "
            + "'none': it may found a cluster even then)");
    private readonly FlagOption<bool> _checkFlags = StartCheck.NewFlag();
    private readonly FlagOption<bool> _inMemory = Flag.Switch(
        "inmem", "keep the log in memory only: nothing survives a restart");
    private readonly FlagOption<bool> _restored = Flag.Switch(
        "restored", "the data directory was restored from an older copy: do not vote until it has caught up; for one "
            + "start");
    private readonly FlagOption<string?> _logFolder = Flag.Value<string?>(
        "logfolder", "FOLDER", "also write each applied command to a log in this folder, and flush it before "
            + $"responding; its variable is {MisspeltVariables.ReplicaLogFolder}",
        text => text, null, null, MisspeltVariables.ReplicaLogFolder);
    private readonly FlagOption<bool> _logBatch = Flag.Switch(
        "logbatch", "with -logfolder: flush once for each batch of commands, not once for each command");
    private readonly FlagOption<string?> _reads = Flag.Text(
        "reads", "index|lease|log", "read mode for requests that do not specify one (default index)")
        .WithVariableIf(text => text != "stale" && !Flag.IsNumber(text));
    private readonly FlagOption<long> _snapshot = Flag.Value(
        "snapshot", "SIZE",
        "take a snapshot after this much log, such as 64M or 4G, or the size of the last snapshot if that is larger",
        text => SizeText.Parse("-snapshot", text, SnapshotBytesMin, "1M"), new SnapshotOptions().EveryBytes, "1G");
    private readonly FlagOption<long> _keep = Flag.Value(
        "keep", "SIZE", "log to keep for lagging members, or 'all'; up to twice as much while one still needs it",
        RetentionText.Bytes, new SnapshotOptions().KeepBytes, "1G");
    private readonly FlagOption<int> _keepSeconds = Flag.Value(
        "keepfor", "TIME", "keep the log of the last TIME (seconds, or as in 12h, 7d), up to twice -keep",
        RetentionText.Seconds, 600, "600");
    private readonly FlagOption<int> _priority = Flag.Integer(
        "priority", "0-100", "of two equally up-to-date replicas, the one with the higher priority becomes leader", 50,
        0, ReplicaHostOptions.PriorityMax);
    private readonly FlagOption<bool> _nonVoter = Flag.Switch(
        "nonvoter", "join as a replica that serves reads and gets no vote, also when it is replaced");
    private readonly FlagOption<int> _election = Flag.Milliseconds(
        "election", "minimum election timeout: a follower campaigns after one to two times this long without a "
            + "leader; should be the same on every replica", 300, ElectionMsMin, 60_000);
    private readonly FlagOption<int> _heartbeat = Flag.Milliseconds(
        "heartbeat", "heartbeat interval; at most a third of -election", 50, TickMs, 20_000);
    private readonly FlagOption<int> _batchWait = Flag.Milliseconds(
        "batch-wait", "maximum time that a write waits to be batched with others, unless flushes take longer; "
            + "0: no wait", 4, 0, TickMs);
    private readonly FlagOption<string?> _advertise = Flag.Text(
        "advertise", "HOST", "host name under which other machines reach this one, if -port and -raft do not name it");
    private readonly FlagOption<bool> _insecure = Flag.Switch(
        "insecure", "allow listening beyond this machine without a keyring: nothing is encrypted or authenticated");
    private readonly FlagOption<HostEndpoint?> _http = Flag.Endpoint(
        "http", "serve health, status and metrics over HTTP at this address (default: off)");
    private readonly TlsFlags _tls = new();
    private readonly FlagOption<bool> _auth = TrustedTokens.NewFlag();
    private readonly FlagOption<bool> _chaos = Flag.Switch(
        "chaos", "for testing: let 'Client chaos' inject network faults between this replica and the others");
    private readonly FlagOption<string?> _cpuProfile = ProfileFlags.Cpu();
    private readonly FlagOption<string?> _memoryProfile = ProfileFlags.Memory();
    private readonly FlagOption<LogForm> _logFormat = Flag.LogFormat();
    private readonly FlagOption<bool> _verbose = Flag.Switch("v", "show details on standard error");
    private readonly FlagOption<bool> _quiet = Flag.Switch("quiet", "show only warnings and errors");

    /// <summary>Declares the flags of a program.</summary>
    /// <param name="name">The program.</param>
    /// <param name="description">What it is, in a sentence.</param>
    /// <param name="own">The flags that only this kind of replica has.</param>
    public RootCommand Declare(string name, string description, params ReadOnlySpan<Option> own)
    {
        _id.Required = true;
        Option[] options =
        [
            _id, _port, _raft, _hjoin, _join, _hrecov, _feed, _peers, _data, _inMemory, _restored,
            _logFolder, _logBatch, .. own, _reads, _snapshot, _keep, _keepSeconds, _priority, _nonVoter, _election,
            _heartbeat, _batchWait, _advertise, _insecure, _http, _chaos, _cpuProfile, _memoryProfile, _logFormat,
            _verbose, _quiet, .. _tls.Options, _auth, _founded, _checkFlags,
        ];
        var root = new RootCommand(description);
        foreach (Option option in options)
            root.Add(option);
        CommandHelp.SetFlagGroups(root, ServerHelp.OfReplica);
        return root.WithExamples(
            new($"{name} -id node0 -hjoin :13000", "start a new cluster that others can join at port 13000"),
            new($"{name} -id node1 -port :11001 -raft :12001 -join :13000", "join it from the same machine"),
            new($"{name} -id node1 -port :11001 -raft :12001", "restart after a stop or a crash"),
            new(
                $"{name} -id a -peer a=:12000 -peer b=:12001 -peer c=:12002",
                "one of three voters that start together; add -join, and the same command works for every start"),
            new(
                $"{name} -id node0 -port 10.0.0.5:11000 -raft 10.0.0.5:12000 -hjoin 10.0.0.5:13000 -keyring keys",
                "accept encrypted connections from other machines; 'Client access -help' shows how to make keys"));
    }

    // What is in memory only is taken no snapshots of: it would be there three times.
    private SnapshotOptions SnapshotsOf(ParseResult parsed) => new()
    {
        EveryBytes = parsed.GetValue(_inMemory) ? long.MaxValue : parsed.GetValue(_snapshot),
        KeepBytes = parsed.GetValue(_keep),
        KeepMicros = parsed.GetValue(_keepSeconds) * 1_000_000L,
    };

    private RaftOptions TimesOf(ParseResult parsed)
    {
        int election = parsed.GetValue(_election) / TickMs;
        int heartbeat = parsed.GetValue(_heartbeat) / TickMs;
        if (election < 3 * heartbeat)
            throw ChorusException.Usage(
                "-heartbeat: the interval is too long for the election timeout", "Choose at most a third of -election");
        var usual = new RaftOptions();
        return usual with
        {
            ElectionTimeoutTicks = election,
            HeartbeatTicks = heartbeat,
            DiskStallTicks = Math.Max(usual.DiskStallTicks, election),
        };
    }

    /// <summary>What the flags say.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="complete">Adds what only this kind of replica knows.</param>
    /// <param name="hasOtherPorts">Whether it opens a port for Kafka or memcached.</param>
    public ReplicaProcessOptions Read(
        ParseResult parsed, Func<ReplicaHostOptions, ReplicaHostOptions> complete, bool hasOtherPorts = false)
    {
        TlsFiles? tls = _tls.Read(parsed);
        bool hasPorts = hasOtherPorts || parsed.GetValue(_http) is not null;
        string id = parsed.GetValue(_id) ?? "";
        string? logFolder = parsed.GetValue(_logFolder);
        var host = new ReplicaHostOptions
        {
            Id = id,
            DataDirectory = parsed.GetValue(_data) ?? Path.Combine("data", id),
            JoinListenEndpoint = parsed.GetValue(_hjoin),
            JoinEndpoint = parsed.GetValue(_join),
            TransferEndpoint = parsed.GetValue(_hrecov),
            FeedEndpoint = parsed.GetValue(_feed),
            Peers = parsed.GetValue(_peers) ?? [],
            AdvertisedHost = parsed.GetValue(_advertise),
            FoundedPath = parsed.GetValue(_founded),
            InMemory = parsed.GetValue(_inMemory),
            Restored = parsed.GetValue(_restored),
            Insecure = parsed.GetValue(_insecure),
            Chaos = parsed.GetValue(_chaos),
            Priority = parsed.GetValue(_priority),
            NonVoter = parsed.GetValue(_nonVoter),
            BatchWaitMicros = parsed.GetValue(_batchWait) * 1_000L,
            Reads = ReadModes.ParseForServer(parsed.GetValue(_reads)),
            AppliesOnThread = logFolder is not null,
            Snapshots = SnapshotsOf(parsed),
            Raft = TimesOf(parsed),
            Tokens = TrustedTokens.RuleOf(parsed, _auth, hasPorts, tls),
        };
        host = NodeAddresses.OfMachine.Derive(host, parsed.GetValue(_raft), parsed.GetValue(_port));
        return new ReplicaProcessOptions
        {
            Host = complete(host),
            Settings = StartSettings.Read(parsed),
            OnlyChecks = parsed.GetValue(_checkFlags),
            LogFolder = logFolder,
            FlushesLogByBatch = parsed.GetValue(_logBatch),
            Http = parsed.GetValue(_http),
            Tls = tls,
            CpuProfile = parsed.GetValue(_cpuProfile),
            MemoryProfile = parsed.GetValue(_memoryProfile),
            LogForm = parsed.GetValue(_logFormat),
            Verbose = parsed.GetValue(_verbose),
            Quiet = parsed.IsOnUnless(_quiet, _verbose),
        };
    }
}
