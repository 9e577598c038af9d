using System.Text.Json.Nodes;
using Chorus.Common.Hosting;
using Chorus.Common.Metrics;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Microsoft.Extensions.Logging;

namespace Chorus.Web;

/// <summary>What a logger serves by HTTP, where <c>-http</c> asks for it.</summary>
public static class LoggerWeb
{
    /// <summary>Starts the server.</summary>
    /// <param name="name">Of the process, for people.</param>
    /// <param name="endpoint">Where; null: nowhere.</param>
    /// <param name="view">What the logger's loop shows.</param>
    /// <param name="loggers">Where lines go.</param>
    /// <param name="stop">Cancelled when the process is to stop.</param>
    /// <returns>Ends with the process; null without an endpoint.</returns>
    /// <exception cref="ChorusException">The port is in use, or the host is not one of this machine.</exception>
    public static IDisposable? Start(
        string name, HostEndpoint? endpoint, LoggerView view, ILoggerFactory loggers, CancellationToken stop) =>
        Start(name, endpoint, null, null, view, loggers, stop);

    /// <summary>The same, with TLS and tokens unless they are null, and with a guard for the messages.</summary>
    internal static IDisposable? Start(
        string name, HostEndpoint? endpoint, ServerTls? tls, TrustedTokens? tokens, LoggerView view,
        ILoggerFactory loggers, CancellationToken stop, DataGuard? guard = null, IReadOnlyList<string>? origins = null)
    {
        if (endpoint is not { } at)
            return null;
        var health = new LoggerHealth(view, new SystemClock(), stop);
        MetricSet Collect()
        {
            var set = new MetricSet();
            set.Add("chorus_ready", health.Ready().All(check => check.Trouble is null));
            LoggerMetrics.AddTo(set, view);
            ProcessMetrics.AddTo(set, view.Records.Count > 0 ? view.Records[0].Folder : ".");
            Https.AddMetrics(set, tls);
            return set;
        }

        // A logger of several clusters shows the first one.
        var probe = new ClusterProbe(() => MembersOf(view))
        {
            ClusterId = () => view.Records.Count > 0 ? view.Records[0].Describe()?.ClusterId : null,
        };
        var watch = new ClusterWatch(
            name, async () => await probe.AskAsync().ConfigureAwait(false), loggers.CreateLogger("web"))
        {
            Store = () => probe.Store,
        };
        var meter = new ChorusMeter(Collect, [new("id", name)]);
        var pages = new ArchivePages(view);
        DataGuard data = guard ?? new(at, tokens is not null, false);
        return OwnedWebServer.Start(
            at, tls, tokens, origins ?? [], loggers,
            [
                routes => HealthRoutes.Map(routes, health.Live, health.Ready),
                routes => routes.MapGetAndHead(
                    "/status", context => Json.AnswerAsync(context, Status(view, TokenGate.CallerOf(context)))),
                routes => MetricRoutes.Map(routes, _ => Collect()),
                routes => PageRoutes.Map(routes, watch, stop),
                routes => TopicReadRoute.Map(routes, pages, data, stop),
                routes => ArchiveRoutes.Map(routes, pages, data),
                routes => AccessRoute.Map(routes, data, AccessRoute.Archive, () => false),
            ],
            watch, probe, meter, pages);
    }

    private static string[] MembersOf(LoggerView view) => view.Records.Count == 0 ? [] :
    [
        .. view.Records[0].View.Configuration.All.Select(member => member.ClientAddress)
            .Where(address => address.Length > 0),
    ];

    private static JsonObject Status(LoggerView view, Principal? caller) => new()
    {
        ["loggers"] = StatusJson.Of(
            [.. view.Statuses.Select(one => one with { Description = VisibleTopics.For(one.Description, caller) })]),
    };
}
