using Chorus.Common.Messaging;
using Chorus.Common.Replica;
using Chorus.Common.Store;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>Runs a replica as a process: profiles, log of events, application-level log, and the host itself.</summary>
internal static class ReplicaProcess
{
    /// <summary>Runs until stopped.</summary>
    /// <param name="options">What the command line says.</param>
    /// <param name="open">Opens the state machine; called once the log is recovered.</param>
    /// <param name="stop">Ends it.</param>
    /// <param name="makeState">As <see cref="ReplicaHost.MakeState"/>.</param>
    /// <returns>The exit code.</returns>
    public static int Run(
        ReplicaProcessOptions options, Func<StateSetting, HostedState> open, CancellationToken stop,
        Func<IStateMachine>? makeState = null)
    {
        ReplicaHostOptions host = options.Host;
        Keyring.UsualName = host.Id;
        if (options.OnlyChecks)
        {
            options.Settings?.Warn();
            return StartCheck.OfReplica(host, options.Tls);
        }
        using Profiler profiler = Profiler.StartTentatively(options.CpuProfile, options.MemoryProfile);
        using var daemon = new Daemon(
            host.Id, host.InMemory ? null : host.DataDirectory, options.Verbose, options.Quiet, options.LogForm);
        Func<StateSetting, HostedState> openLogged = options.LogFolder is { } logFolder
            ? setting => WithLog(open(setting), setting, logFolder, options, daemon.Loggers.CreateLogger("host"))
            : open;
        return daemon.Run(options.Settings, () =>
        {
            // A missing key ends the start before any port is opened.
            host = host with { Keys = host.Keys ?? Keyring.OfProcess(host.Id), Link = LinkTo(host) };
            var view = new ReplicaView();
            using var manager = new ServiceManager(stop);
            using ServerTls? tls = ServerTls.Open(options.Tls, daemon.Loggers);
            using var tokens = TrustedTokens.Open(host.Keys, options.RequiresTokens, host.Insecure, daemon.Loggers);
            daemon.ReloadAtHangUp(tls is null ? [] : [tls], [new ServerAccess(host.Keys, tokens)]);
            TopicReads? topicReads = null;
            var surroundings = new ReplicaSurroundings
            {
                Options = options,
                View = view,
                Loggers = daemon.Loggers,
                Stop = stop,
                Tls = tls,
                Tokens = tokens,
                Link = host.Link,
                TopicReads = () => topicReads,
            };
            using IDisposable? beside = options.Beside?.Invoke(surroundings);
            void Describe(Protocol.Status status)
            {
                status.Limits["-election"] = (ulong)(host.Raft.ElectionTimeoutTicks * ReplicaFlags.TickMs);
                if (tls?.Problem is { } problem)
                    (status.TlsProblem, status.TlsCure) = (problem.Cause, problem.Cure);
            }
            Protocol.AdvertisedPort[] ports =
                [.. ProcessHealth.PortsOf(options.Tls, ("-http", options.Http)), .. options.OtherPorts];
            ReplicaHostOptions described = host with
            {
                AddToStatus = host.AddToStatus + Describe,
                DescribeProcess = () => ProcessHealth.Describe(tls, ports),
                TokenGrants = () => tokens?.Grants,
            };
            return new ReplicaHost(described, openLogged, daemon.Loggers)
            {
                MakeState = makeState,
                View = beside is null ? null : view,
                ShardWorkers = options.ShardWorkers?.Invoke(surroundings) ?? [],
                TopicReadsChanged = reads => topicReads = reads,
                Started = () =>
                {
                    profiler.Confirm();
                    manager.Ready();
                },
                MeasureHeap = options.MemoryProfile is null ? null : profiler.MeasureHeap,
                WaitsFor = manager.WaitsFor,
            }.Run(stop);
        });
    }

    // A client may begin at the listening address, but other members redirect it to the advertised one.
    private static LocalLink LinkTo(ReplicaHostOptions host) =>
        new(host.ClientEndpoint.ToString(), host.AdvertisedClientEndpoint.ToString());

    private static HostedState WithLog(
        HostedState state, StateSetting setting, string folder, ReplicaProcessOptions options, ILogger logger)
    {
        try
        {
            var applied = AppliedLog.Open(state.Machine, folder, options.Host.Id, options.Host.InMemory, setting);
            logger.LogsCommands(applied.Path);
            applied.FlushesByBatch = options.FlushesLogByBatch;
            return new HostedState(applied)
            {
                Image = state.Image,
                Resuming = (restored, log) =>
                {
                    if (applied.ResumeAfter(restored, log) is { } hole)
                        logger.CommandsNotLogged(applied.Path, hole.First.Value, hole.Last.Value);
                },
                Stopping = state.Stopping + applied.NoteProgress,
                Owned = [applied, state],
            };
        }
        catch
        {
            state.Dispose();
            throw;
        }
    }
}

/// <summary>What the command line of any replica says.</summary>
internal sealed record ReplicaProcessOptions
{
    /// <summary>The replica.</summary>
    public required ReplicaHostOptions Host { get; init; }

    /// <summary>What the start logs about the command line; null: there was none.</summary>
    internal StartSettings? Settings { get; init; }

    /// <summary>Whether it runs the <see cref="StartCheck"/> instead of the replica.</summary>
    internal bool OnlyChecks { get; init; }

    /// <summary>Folder of the application-level log; null: none.</summary>
    public string? LogFolder { get; init; }

    /// <summary>Whether that log is flushed once for a batch of commands instead of once for each.</summary>
    internal bool FlushesLogByBatch { get; init; }

    /// <summary>File of the CPU profile; null: none.</summary>
    public string? CpuProfile { get; init; }

    /// <summary>File of the heap profile; null: none.</summary>
    public string? MemoryProfile { get; init; }

    /// <summary>How the log is written. Default: as text.</summary>
    public LogForm LogForm { get; init; }

    /// <summary>Whether details go to standard error.</summary>
    public bool Verbose { get; init; }

    /// <summary>Whether only warnings and errors go to standard error.</summary>
    public bool Quiet { get; init; }

    /// <summary>Where health, figures and status are served by HTTP; null: nowhere.</summary>
    public HostEndpoint? Http { get; init; }

    /// <summary>The origins whose pages may use the messages there.</summary>
    internal IReadOnlyList<string> HttpOrigins { get; init; } = [];

    /// <summary>The TLS files of the HTTP and memcached ports; null: they speak plain text.</summary>
    internal TlsFiles? Tls { get; init; }

    /// <summary>The ports that the program opens beside those of ZeroMQ and HTTP.</summary>
    internal IReadOnlyList<Protocol.AdvertisedPort> OtherPorts { get; init; } = [];

    /// <summary>Whether the HTTP and memcached ports require a token.</summary>
    internal bool RequiresTokens => Host.Tokens is not (TokenRule.Unneeded or TokenRule.Waived);

    /// <summary>
    /// Starts what runs beside the loop, such as a web server, before the loop begins; it is disposed behind its end.
    /// Null from this function, or in its place: nothing does.
    /// </summary>
    public Func<ReplicaSurroundings, IDisposable?>? Beside { get; init; }

    /// <summary>Creates the jobs of sharding, which cannot rely on the view; null: there are none.</summary>
    internal Func<ReplicaSurroundings, IShardWorker[]>? ShardWorkers { get; init; }

    /// <summary>Checks what the flags say together.</summary>
    /// <exception cref="ChorusException">They contradict each other.</exception>
    public void Validate()
    {
        Host.Validate();
        HostEndpoint?[] others =
        [
            Host.ClientEndpoint, Host.PeerEndpoint, Host.TransferListenEndpoint, Host.FeedListenEndpoint,
            Host.JoinListenEndpoint,
        ];
        if (Http is { } http && others.Any(other => other?.Port == http.Port))
            throw ChorusException.Usage($"-http: another flag uses port {http.Port}", "Choose a different port");
        if (FlushesLogByBatch && LogFolder is null)
            throw ChorusException.Usage("-logbatch requires -logfolder", "Add -logfolder FOLDER, or drop -logbatch");
        if (Verbose && Quiet)
            throw ChorusException.Usage("-v and -quiet cannot be used together");
    }
}

/// <summary>What those see of a replica's process who run beside its loop.</summary>
internal sealed record ReplicaSurroundings
{
    /// <summary>What the command line says.</summary>
    public required ReplicaProcessOptions Options { get; init; }

    /// <summary>How the node is, at any time.</summary>
    public required ReplicaView View { get; init; }

    /// <summary>Where lines go.</summary>
    public required ILoggerFactory Loggers { get; init; }

    /// <summary>Cancelled when the node is asked to stop; the loop goes on for a moment then.</summary>
    public required CancellationToken Stop { get; init; }

    /// <summary>TLS for the HTTP and memcached ports; null: they speak plain text.</summary>
    internal ServerTls? Tls { get; init; }

    /// <summary>The tokens that those ports accept; null: they require none.</summary>
    internal TrustedTokens? Tokens { get; init; }

    /// <summary>Connects clients to the replica without a socket.</summary>
    internal LocalLink? Link { get; init; }

    /// <summary>Gives what answers fetches without a socket; null while there is none.</summary>
    internal Func<TopicReads?>? TopicReads { get; init; }
}
