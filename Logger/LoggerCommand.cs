using System.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Kafka.Hosts;

namespace Chorus.Logger;

/// <summary>The command line of a running logger.</summary>
internal sealed class LoggerCommand
{
    private const string DefaultFolder = "data";
    private const string KeepAll = "all";
    private const string KeepVariable = "CHORUS_LOGGER_KEEP";
    private const long AllBytes = long.MaxValue;
    private const long KeepBytesMin = 1 << 20;
    private const string AutomaticPause = "auto";
    private const long AutomaticPauseMicros = -1;
    private const int FlushPauseMsMax = 1_000;

    private readonly FlagOption<IReadOnlyList<string>> _id = Flag.CommaList(
        "id", "NAME,...", "name of this observer in each cluster; one name for each cluster", text => text);
    private readonly FlagOption<IReadOnlyList<HostEndpoint>> _raft = Flag.Endpoints(
        "raft", "address that identifies this observer in each cluster; the default ports below follow from it");
    private readonly FlagOption<IReadOnlyList<HostEndpoint>> _join = Flag.Endpoints(
        "join", "-hjoin address of any member of each cluster; not needed once the folders hold a log");
    private readonly FlagOption<IReadOnlyList<HostEndpoint>> _hrecov = Flag.Endpoints(
        "hrecov", "serve the recorded log here (default: the port of -raft + 2000)");
    private readonly FlagOption<IReadOnlyList<HostEndpoint>> _feed = Flag.Endpoints(
        "feed", "publish the recorded log here (default: the port of -raft + 4000)");
    private readonly FlagOption<IReadOnlyList<string>> _logFolder = Flag.CommaList(
        "logfolder", "FOLDER", "base folder, which gets a folder for each name, or one folder for each cluster",
        text => text, DefaultFolder);
    private readonly FlagOption<LoggerFormat> _format = Flag.Value(
        "format", "records|text", "text also writes a readable text file", ParseFormat,
        LoggerFormat.Records, "records");
    private readonly FlagOption<long?> _keep = Flag.Value<long?>(
        "keep", "SIZE", "keep about this much log of each cluster, such as 500M or 20G, and as much each of text "
            + $"and of messages; its variable is {KeepVariable}",
        ParseSize, null, KeepAll, KeepVariable);
    private readonly FlagOption<bool> _newRecord = Flag.Switch(
        "newrecord", "accept each gap in the log in advance, and begin the new log even before a bucket has the old");
    private readonly FlagOption<bool> _unattended = Flag.Switch(
        "unattended", "has no effect: a Logger resumes by itself, and deletes files only with -keep or -bucket");
    private readonly FlagOption<long> _flushPause = Flag.Value(
        "flushpause", "TIME", "least time from one flush to the next, 0 to 1000ms: 0 for the least lag, more for less "
            + "load on the disk",
        ParseFlushPause, AutomaticPauseMicros, AutomaticPause);
    private readonly FlagOption<bool> _shards = Flag.Switch(
        "shards", "also record the other groups of a sharded store as they join, at the ports after those given "
            + "(default: on with one name in -id; -shards=false records only the group that it has joined)");
    private readonly FlagOption<IReadOnlyList<string>> _upstream = Flag.CommaList(
        "upstream", "NAME,...", "member to follow in each cluster as long as it answers, such as another observer",
        text => text);
    private readonly FlagOption<string?> _advertise = Flag.Text(
        "advertise", "HOST", "host name under which other machines reach this one, if the endpoints do not name it");
    private readonly FlagOption<bool> _insecure = Flag.Switch(
        "insecure", "allow listening beyond this machine without a keyring: nothing is encrypted or authenticated");
    private readonly FlagOption<int> _nice = Flag.Integer(
        "nice", "N", "run at a lower CPU priority (nice value), so that replicas on the same machine come first", 0, 0,
        Background.NiceMax);
    private readonly FlagOption<IReadOnlyList<HostEndpoint>> _http = Flag.Endpoints(
        "http", "serve messages, health, status and metrics over HTTP, at one address for each cluster or one for all "
            + "(default: off)");
    private readonly FlagOption<IReadOnlyList<HostEndpoint?>> _kafka = OptionalEndpoints(
        "kafka", "serve the archived messages of each cluster to Kafka's clients here, read-only; an empty item "
            + "leaves a cluster out (default: off)");
    private readonly FlagOption<IReadOnlyList<HostEndpoint?>> _kafkaAdvertise = OptionalEndpoints(
        "kafka-advertise", "the addresses that Kafka's clients are told (default: -kafka, at the host of -advertise)");
    private readonly FlagOption<bool> _checkFlags = StartCheck.NewFlag();
    private readonly BucketFlags _bucket = new();
    private readonly OriginFlag _origins = new();
    private readonly TlsFlags _tls = new();
    private readonly FlagOption<bool> _auth = TrustedTokens.NewFlag();
    private readonly FlagOption<bool> _chaos = Flag.Switch(
        "chaos", "for testing: let 'Client chaos' inject network faults");
    private readonly FlagOption<string?> _cpuProfile = ProfileFlags.Cpu();
    private readonly FlagOption<string?> _memoryProfile = ProfileFlags.Memory();
    private readonly FlagOption<LogForm> _logFormat = Flag.LogFormat();
    private readonly FlagOption<bool> _verbose = Flag.Switch("v", "show details on standard error");
    private readonly FlagOption<bool> _quiet = Flag.Switch("quiet", "show only warnings and errors");

    /// <summary>Gives the command that is named like the program what makes it run.</summary>
    /// <param name="root">The program's command.</param>
    /// <param name="run">Runs a logger until it is stopped; returns the exit code.</param>
    public static void AddTo(RootCommand root, Func<LoggerOptions, CancellationToken, int> run)
    {
        var command = new LoggerCommand();
        command._id.Required = command._raft.Required = true;
        foreach (Option option in command.Options)
            root.Options.Add(option);
        root.SetAction((parsed, stop) =>
        {
            LoggerOptions options = command.Read(parsed);
            options.Validate();
            return run(options, stop);
        });
    }

    private IEnumerable<Option> Options =>
    [
        _id, _raft, _join, _hrecov, _feed, _logFolder, _format, _keep, _newRecord, _upstream, _advertise, _insecure,
        _nice, _chaos, _http, _cpuProfile, _memoryProfile, _logFormat, _verbose, _quiet, .. _tls.Options, _auth,
        _origins.Option, _shards, _unattended, _flushPause, _kafka, _kafkaAdvertise, .. _bucket.Options, _checkFlags,
    ];

    private LoggerOptions Read(ParseResult parsed) => new()
    {
        Host = new LoggerHostOptions
        {
            Clusters = ClustersOf(parsed),
            KeepBytes = KeepBytesOf(parsed),
            AcceptsGaps = parsed.GetValue(_newRecord),
            FlushPauseMicros = parsed.GetValue(_flushPause) is not AutomaticPauseMicros and var pause ? pause : null,
            FollowsShards = parsed.IsGiven(_shards) ? parsed.GetValue(_shards) : null,
            AdvertisedHost = parsed.GetValue(_advertise),
            Chaos = parsed.GetValue(_chaos),
            Tokens = TokenRuleOf(parsed),
        },
        Settings = StartSettings.Read(parsed),
        Format = parsed.GetValue(_format),
        Insecure = parsed.GetValue(_insecure),
        Nice = parsed.GetValue(_nice),
        Keyrings = KeyringChoice.Parse(Keyring.ChosenFolder, Keyring.ChosenName, parsed.GetValue(_id)!),
        Http = HttpPortsOf(parsed),
        HttpOrigins = _origins.Read(parsed, parsed.GetValue(_http) is [var http, ..] ? http : null),
        Kafka = KafkaPortsOf(parsed),
        Bucket = _bucket.Read(parsed, Environment.GetEnvironmentVariable),
        Certificates = LoggerCertificates.Parse(_tls.Read(parsed), parsed.GetValue(_id)!.Count),
        OnlyChecks = parsed.GetValue(_checkFlags),
        CpuProfile = parsed.GetValue(_cpuProfile),
        MemoryProfile = parsed.GetValue(_memoryProfile),
        LogForm = parsed.GetValue(_logFormat),
        Verbose = parsed.GetValue(_verbose),
        Quiet = parsed.IsOnUnless(_quiet, _verbose),
    };

    private TokenRule TokenRuleOf(ParseResult parsed) => TrustedTokens.RuleOf(
        parsed, _auth, HttpPortsOf(parsed).Count > 0 || KafkaPortsOf(parsed).Count > 0, _tls.Read(parsed));

    // CHORUS_KEEP may be meant for either. Taking it could delete the only history, and ignoring it could fill a disk.
    private long? KeepBytesOf(ParseResult parsed)
    {
        string ofReplicas = Flag.VariableOf("keep");
        if (!parsed.IsGiven(_keep) && Flag.FromVariable(parsed.CommandResult, ofReplicas) is not (null or KeepAll))
        {
            throw ChorusException.Usage(
                $"{ofReplicas} is set, which limits only the log of a replica, and {KeepVariable} is not",
                $"If it is meant for the replicas, set {KeepVariable}={KeepAll}. If this Logger is to delete its "
                    + $"oldest history, rename it to {KeepVariable}");
        }
        return parsed.GetValue(_keep) is not AllBytes and var keep ? keep : null;
    }

    private LoggerCluster[] ClustersOf(ParseResult parsed)
    {
        IReadOnlyList<string> ids = parsed.GetValue(_id)!;
        IReadOnlyList<HostEndpoint> raft = OfEach(parsed, _raft, ids.Count);
        IReadOnlyList<HostEndpoint> join = OfEach(parsed, _join, ids.Count);
        IReadOnlyList<HostEndpoint> transfer = OfEach(parsed, _hrecov, ids.Count);
        IReadOnlyList<HostEndpoint> feed = OfEach(parsed, _feed, ids.Count);
        IReadOnlyList<string> upstream = OfEach(parsed, _upstream, ids.Count);
        IReadOnlyList<string> folders = parsed.GetValue(_logFolder)!;
        if (folders.Count != 1)
            CheckCount(_logFolder.Name, folders.Count, ids.Count);
        return
        [
            .. ids.Select((id, i) => new LoggerCluster
            {
                Id = id,
                PeerEndpoint = raft[i],
                JoinEndpoint = join.Count > 0 ? join[i] : null,
                TransferEndpoint = transfer.Count > 0
                    ? transfer[i]
                    : Shifted(raft[i], MemberAddresses.TransferPortOffset, _hrecov.Name),
                FeedEndpoint = feed.Count > 0
                    ? feed[i]
                    : Shifted(raft[i], MemberAddresses.FeedPortOffset, _feed.Name),
                IsTransferDerived = transfer.Count == 0,
                IsFeedDerived = feed.Count == 0,
                Folder = RecordFolder.Find(folders[folders.Count > 1 ? i : 0], id, isBase: folders.Count == 1),
                Upstream = upstream.Count > 0 ? upstream[i] : "",
            }),
        ];
    }

    private IReadOnlyList<HostEndpoint> HttpPortsOf(ParseResult parsed) =>
        parsed.GetValue(_http) is [var shared] ? [shared] : OfEach(parsed, _http, parsed.GetValue(_id)!.Count);

    private List<ArchivePort> KafkaPortsOf(ParseResult parsed)
    {
        IReadOnlyList<string> ids = parsed.GetValue(_id)!;
        IReadOnlyList<HostEndpoint?> ports = OfEach(parsed, _kafka, ids.Count);
        IReadOnlyList<HostEndpoint?> advertised = OfEach(parsed, _kafkaAdvertise, ids.Count);
        FlagChecks.Require(
            ports.Count >= advertised.Count, "-kafka-advertise requires -kafka",
            "Add -kafka :9592, or drop -kafka-advertise");
        List<ArchivePort> open = [];
        for (int i = 0; i < ports.Count; i++)
        {
            if (ports[i] is not { } port)
                continue;
            HostEndpoint usual = port.IsLoopback ? port : port.At(parsed.GetValue(_advertise));
            open.Add(new(ids[i], IsSharded: ids.Count == 1, port, advertised.ElementAtOrDefault(i) ?? usual));
        }
        FlagChecks.Require(ports.Count == 0 || open.Count > 0, "-kafka names no address", "Write one, as in :9592");
        return open;
    }

    private static FlagOption<IReadOnlyList<HostEndpoint?>> OptionalEndpoints(string name, string help) =>
        Flag.CommaList<HostEndpoint?>(
            name, "HOST:PORT,...", help, text => text.Length == 0 ? null : HostEndpoint.Parse(text, $"-{name}"));

    private static IReadOnlyList<T> OfEach<T>(ParseResult parsed, FlagOption<IReadOnlyList<T>> flag, int count)
    {
        IReadOnlyList<T> values = parsed.GetValue(flag)!;
        if (values.Count > 0)
            CheckCount(flag.Name, values.Count, count);
        return values;
    }

    /// <summary>Refuses a list that does not have one value for each name in <c>-id</c>.</summary>
    public static void CheckCount(string flag, int count, int ids)
    {
        if (count != ids)
            throw ChorusException.Usage(
                $"{flag} has {Plural.Of(count, "value")}, -id has {Plural.Of(ids, "value")}",
                "Give each cluster one value in every list, in the same order, with commas between them");
    }

    private static HostEndpoint Shifted(HostEndpoint raft, int offset, string flag) =>
        raft.Port + offset <= ushort.MaxValue
            ? raft with { Port = raft.Port + offset }
            : throw ChorusException.Usage(
                $"-raft: port {raft.Port} + {offset} is not a port for {flag}", $"Choose a lower one, or give {flag}");

    private static LoggerFormat ParseFormat(string text) => text switch
    {
        "records" => LoggerFormat.Records,
        "text" => LoggerFormat.Text,
        _ => throw ChorusException.Usage($"-format: unknown format '{text}'", "Use records or text"),
    };

    private static long ParseFlushPause(string text)
    {
        if (text == AutomaticPause)
            return AutomaticPauseMicros;
        return TimeText.Milliseconds(text) is { } ms and >= 0 and <= FlushPauseMsMax
            ? (long)ms * 1_000
            : throw ChorusException.Usage(
                $"-flushpause: '{text}' is not a time from 0 to {FlushPauseMsMax}ms",
                $"Write whole milliseconds, as in 0 or 100ms, or {AutomaticPause}");
    }

    private static long? ParseSize(string text) =>
        text == KeepAll ? AllBytes : SizeText.Parse("-keep", text, KeepBytesMin, "1M");
}
