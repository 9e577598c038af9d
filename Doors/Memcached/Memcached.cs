using Chorus.Common.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.Doors;

/// <summary>The store as a memcached server: its text protocol, with the meta commands.</summary>
public static class Memcached
{
    /// <summary>Starts to listen.</summary>
    /// <param name="options">Where, and what is allowed.</param>
    /// <param name="door">The way to the store.</param>
    /// <param name="loggers">Where lines go.</param>
    /// <exception cref="ChorusException">The port is in use, or the host is not one of this machine.</exception>
    public static IDisposable Start(MemcachedOptions options, KeyDoor door, ILoggerFactory loggers)
    {
        ILogger logger = loggers.CreateLogger("memcached");
        var reads = new RecentReads();
        DoorServer? server = null;
        // A connection may come before the next line has ended.
        var started = new TaskCompletionSource<DoorCounters>(TaskCreationOptions.RunContinuationsAsynchronously);
        server = DoorServer.Start("-memcached", options.Endpoint, logger, async connection =>
        {
            DoorCounters counters = await started.Task.ConfigureAwait(false);
            await new MemcachedSession(connection, door.Store, options, counters, reads, logger).RunAsync()
                .ConfigureAwait(false);
        }, options.Tls);
        started.SetResult(server.Counters);
        return server;
    }
}
