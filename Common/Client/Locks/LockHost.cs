using System.Runtime.CompilerServices;

namespace Chorus.Common.Client;

/// <summary>Tells the waiters for a lock about changes. The client of a test cluster does that itself.</summary>
internal interface ILockHost
{
    /// <summary>Reports changes of a lock's key and its queue, best effort, until the result is disposed.</summary>
    /// <param name="name">The name of the lock.</param>
    /// <param name="prefix">The lock's key, or one ticket. Changes of other keys need not be reported.</param>
    /// <param name="changed">Must not block. Null says that any key may have changed.</param>
    IDisposable? Watch(string name, byte[] prefix, Action<KeyChange?> changed);
}

/// <summary>Shares a few watches among all that wait for locks through one client. Thread-safe.</summary>
internal sealed class LockHost(ChorusClient? client) : ILockHost
{
    // Each has a thread and a connection. At the limit, one of them widens its prefix to cover a further name.
    private const int WatchesMax = 4;

    private static readonly ConditionalWeakTable<ChorusClient, LockHost> Hosts = [];

    private readonly Lock _gate = new();
    private readonly List<LockWatch> _watches = [];

    public static ILockHost Of(ICommandClient client) => client switch
    {
        ILockHost host => host,
        RoutedClient routed => Hosts.GetValue(routed.First, first => new LockHost(first)),
        _ => new LockHost(null),
    };

    public IDisposable? Watch(string name, byte[] prefix, Action<KeyChange?> changed)
    {
        if (client?.ClusterId is not { } clusterId)
            return null;
        byte[] key = ValueCodec.Key(name);
        lock (_gate)
        {
            _watches.RemoveAll(watch => watch.HasEnded);
            // The waiters for one lock share a watch, even if each needs another ticket.
            LockWatch? nearest = _watches.Find(watch => key.AsSpan().StartsWith(watch.Prefix))
                ?? _watches.Find(watch => watch.Prefix.AsSpan().StartsWith(key));
            if (nearest is null && _watches.Count == WatchesMax)
                nearest = _watches.MaxBy(watch => key.AsSpan().CommonPrefixLength(watch.Prefix));
            if (nearest is null)
            {
                nearest = new LockWatch(client, clusterId, _gate);
                _watches.Add(nearest);
            }
            return nearest.Add(name, prefix, changed);
        }
    }
}
