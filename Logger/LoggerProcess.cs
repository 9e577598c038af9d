using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Logger.Recording;
using Chorus.Web;

namespace Chorus.Logger;

/// <summary>Puts a logger together and runs it.</summary>
internal static class LoggerProcess
{
    /// <summary>Runs until stopped, or until every cluster has failed.</summary>
    /// <returns>The exit code.</returns>
    public static int Run(LoggerOptions options, CancellationToken stop)
    {
        Background.EnterProcess(options.Nice);
        using Profiler profiler = Profiler.Start(options.CpuProfile, options.MemoryProfile);
        string name = options.Attachments.Count == 1 ? options.Attachments[0].Id : "logger";
        Keyring.UsualName = options.Attachments[0].Id;
        string folder = Path.Combine(options.Attachments[0].Folder, "log");
        using HostLogging logging = HostLogging.Open(name, folder, options.Verbose, options.Quiet, options.LogForm);
        return logging.Guard(() =>
        {
            using var scribe = new Scribe(
                options.Format == LoggerFormat.Text, logging.Factory.CreateLogger("scribe"), options.KeepBytes);
            var view = new LoggerView();
            using ServerTls? tls = ServerTls.Open(options.Tls, logging.Factory);
            using var tokens = TrustedTokens.Open(options.RequiresTokens, options.Insecure, logging.Factory);
            using IDisposable? web =
                LoggerWeb.Start(name, options.Http, tls, tokens, view, logging.Factory, stop, GuardOf(options));
            using var manager = new ServiceManager(stop);
            // It records whatever clusters it finds, now or later.
            manager.Ready();
            return new LoggerHost(HostOptions(options), logging.Factory) { Opened = scribe.Add, View = view }.Run(stop);
        });
    }

    private static DataGuard? GuardOf(LoggerOptions options) => options.Http is { } endpoint
        ? new DataGuard(endpoint, options.RequiresTokens || options.Tls?.ClientCa is not null, options.Insecure)
        {
            AdvertisedHost = options.AdvertisedHost,
        }
        : null;

    private static LoggerHostOptions HostOptions(LoggerOptions options) => new()
    {
        AdvertisedHost = options.AdvertisedHost,
        KeepBytes = options.KeepBytes,
        BeginsAnewAtGap = options.NewRecord,
        FlushPauseMicros = options.FlushPauseMicros,
        FollowsShards = options.FollowsShards,
        Chaos = options.Chaos,
        Clusters =
        [
            .. options.Attachments.Select(attachment => new LoggerCluster
            {
                Id = attachment.Id,
                PeerEndpoint = attachment.PeerEndpoint,
                TransferEndpoint = attachment.TransferEndpoint,
                FeedEndpoint = attachment.FeedEndpoint,
                JoinEndpoint = attachment.JoinEndpoint,
                Folder = attachment.Folder,
                Upstream = attachment.Upstream ?? "",
            }),
        ],
    };
}
