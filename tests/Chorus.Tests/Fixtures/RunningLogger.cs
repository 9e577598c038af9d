using Chorus.Common.Health;
using Chorus.Common.Hosting;
using Chorus.Common.Overview;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Fixtures;

/// <summary>A logger in this process, with the files that it writes beside the records.</summary>
internal sealed class RunningLogger : ServerThread
{
    private readonly LoggerHostOptions _options;
    private readonly ILoggerFactory _loggers;
    private readonly List<RecordedLog> _records = [];
    private int _code = -1;

    public RunningLogger(params LoggerCluster[] clusters)
        : this(new LoggerHostOptions { Clusters = clusters })
    {
    }

    public RunningLogger(LoggerHostOptions options, ILoggerFactory? loggers = null, LoggerView? view = null)
    {
        (_options, _loggers, View) = (options, loggers ?? Recent, view ?? new());
        Start();
    }

    public LoggerView View { get; }

    protected override string Name => string.Join(", ", _options.Clusters.Select(cluster => cluster.Id));

    /// <summary>Its finding of a kind; null if it has none.</summary>
    public Finding? FindingOf(FindingKind kind) =>
        View.Statuses.SelectMany(LoggerFindings.Of).FirstOrDefault(finding => finding.Kind == kind);

    public static LoggerCluster Cluster(string id, string folder, HostEndpoint? join)
    {
        HostEndpoint[] free = FreePorts.Endpoints(3);
        return new LoggerCluster
        {
            Id = id,
            Folder = folder,
            JoinEndpoint = join,
            PeerEndpoint = free[0],
            TransferEndpoint = free[1],
            FeedEndpoint = free[2],
        };
    }

    /// <summary>Last durable index of a record.</summary>
    public ulong Durable(string id)
    {
        lock (_records)
            return _records.Find(record => record.Id == id)?.View.Extent?.Limit.Index.Value ?? 0;
    }

    /// <summary>Waits until a record has come to an index.</summary>
    public void WaitFor(string id, ulong index) => Waiting.Until(() => Durable(id) >= index, $"{id} has {index}");

    /// <summary>Stops it.</summary>
    /// <returns>The exit code.</returns>
    public new int Stop()
    {
        Cancel();
        return WaitForEnd();
    }

    public int WaitForEnd()
    {
        Assert.Null(AwaitEnd());
        return _code;
    }

    protected override void Run(CancellationToken stop)
    {
        using var scribe = new Chorus.Logger.Recording.Scribe(writesText: true, NullLogger.Instance);
        var host = new LoggerHost(_options, _loggers)
        {
            View = View,
            Opened = record =>
            {
                lock (_records)
                    _records.Add(record);
                scribe.Add(record);
            },
        };
        _code = host.Run(stop);
    }
}
