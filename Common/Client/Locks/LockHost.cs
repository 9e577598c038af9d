using System.Diagnostics;
using System.Runtime.CompilerServices;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>What locks need besides reads and writes. The client of a test cluster has its own.</summary>
internal interface ILockHost
{
    TimeProvider Time { get; }

    /// <summary>Reports changes under a prefix, best effort, until the result is disposed.</summary>
    /// <param name="prefix">How the keys begin.</param>
    /// <param name="changed">Must not block. Null says that any key may have changed.</param>
    IDisposable? Watch(string prefix, Action<KeyChange?> changed);
}

/// <summary>Real time, and one watch at the client ports for all who wait for a lock through one client.</summary>
internal sealed class LockHost(ChorusClient? client) : ILockHost
{
    private static readonly ConditionalWeakTable<ChorusClient, LockHost> Hosts = [];
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);

    // A watch outlives its last waiter, so that a lock which is often contended needs no new connection each time.
    private static readonly TimeSpan Linger = TimeSpan.FromSeconds(2);

    private readonly Dictionary<string, List<Action<KeyChange?>>> _waiters = [];

    public TimeProvider Time => TimeProvider.System;

    public static ILockHost Of(ICommandClient client) => client switch
    {
        ILockHost host => host,
        RoutedClient routed => Hosts.GetValue(routed.First, first => new LockHost(first)),
        _ => new LockHost(null),
    };

    public IDisposable? Watch(string prefix, Action<KeyChange?> changed)
    {
        if (client?.ClusterId is not { } clusterId)
            return null;
        lock (_waiters)
        {
            if (!_waiters.TryGetValue(prefix, out List<Action<KeyChange?>>? waiters))
            {
                _waiters[prefix] = waiters = [];
                new Thread(() => Run(clusterId, prefix)) { IsBackground = true, Name = "chorus-lock" }.Start();
            }
            waiters.Add(changed);
            // The waiter has read before it was listed here.
            changed(null);
            return new Waiter(this, waiters, changed);
        }
    }

    private void Run(Guid clusterId, string prefix)
    {
        try
        {
            ChorusClientOptions options = client!.Options;
            string[] servers =
                [.. options.Servers.SelectMany(some => some.Split(',')).OrderBy(server => server != client.Leader)];
            using KeyWatch watch = KeyWatch.AtClientPorts(clusterId, servers, ValueCodec.Key(prefix), options.Keys);
            Forward(watch, prefix);
        }
        catch (Exception error) when (error is ChorusClientException or ZmqException or FormatException)
        {
            // The waiters still look at their intervals, and the next one starts a new watch.
            lock (_waiters)
                _waiters.Remove(prefix);
        }
    }

    private void Forward(KeyWatch watch, string prefix)
    {
        long usedAt = Stopwatch.GetTimestamp();
        for (int silent = watch.SilentFeeds.Count(); ;)
        {
            watch.TryReceive(LookEvery, out KeyChange? change);
            int silentBefore = silent;
            silent = watch.SilentFeeds.Count();
            lock (_waiters)
            {
                List<Action<KeyChange?>> waiters = _waiters[prefix];
                if (waiters.Count > 0)
                    usedAt = Stopwatch.GetTimestamp();
                else if (Stopwatch.GetElapsedTime(usedAt) > Linger && _waiters.Remove(prefix))
                    return;
                // What happened before a connection was made is not reported.
                if (silent != silentBefore)
                    waiters.ForEach(waiter => waiter(null));
                else if (change is { Edit: not KvEdit.Touch })
                    waiters.ForEach(waiter => waiter(change));
            }
        }
    }

    private sealed class Waiter(LockHost host, List<Action<KeyChange?>> all, Action<KeyChange?> own) : IDisposable
    {
        public void Dispose()
        {
            lock (host._waiters)
                all.Remove(own);
        }
    }
}
