using Chorus.Common.Messaging;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// The ZeroMQ contexts of a Logger, one for each keyring. One gate decides on the callers of all sockets of a
/// context, so clusters that shared a context would admit each other's callers. Dispose it after all sockets.
/// </summary>
internal sealed class LoggerContexts(LoggerHostOptions options, ILoggerFactory loggers) : IDisposable
{
    private readonly List<ZmqContext> _contexts = [];

    // Not read while every cluster has keys of its own: the process's -keyring is then a list, and no folder.
    private readonly Lazy<Keyring?> _commonKeys = new(() => options.Keys ?? Keyring.OfProcess(options.Clusters[0].Id));

    /// <summary>The context for the sockets of a cluster.</summary>
    /// <exception cref="KeyringException">The keys of the process cannot be read.</exception>
    public ZmqContext Of(LoggerCluster cluster)
    {
        Keyring? keys = cluster.Keys ?? _commonKeys.Value;
        if (_contexts.Find(context => context.Keys == keys) is { } existing)
            return existing;
        _contexts.Add(new ZmqContext(keys) { Logger = loggers.CreateLogger("keys") });
        return _contexts[^1];
    }

    public void Dispose() => _contexts.ForEach(context => context.Dispose());
}
