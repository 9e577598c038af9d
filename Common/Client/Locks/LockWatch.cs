using System.Diagnostics;
using System.Text;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A thread that watches a prefix at the client ports, and wakes the waiters for the locks under it. Its members are
/// used under the gate of its <see cref="LockHost"/>.
/// </summary>
internal sealed class LockWatch(ChorusClient client, Guid clusterId, byte[] prefix, Lock gate)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);

    // A watch outlives its last waiter, so that a lock which is often contended needs no new connection each time.
    private static readonly TimeSpan Linger = TimeSpan.FromSeconds(2);

    private readonly Dictionary<string, List<Action<KeyChange?>>> _waiters = [];
    private long _usedAt = Stopwatch.GetTimestamp();

    /// <summary>What the names of its locks have in common. It only gets shorter.</summary>
    public byte[] Prefix { get; private set; } = prefix;

    public bool HasEnded { get; private set; }

    public void Start() => new Thread(Run) { IsBackground = true, Name = "chorus-lock" }.UnsafeStart();

    /// <summary>Adds a waiter, and widens the prefix if its lock lies outside.</summary>
    public IDisposable Add(string name, Action<KeyChange?> changed)
    {
        int common = ValueCodec.Key(name).AsSpan().CommonPrefixLength(Prefix);
        if (common < Prefix.Length)
            Prefix = Prefix[..common];
        if (!_waiters.TryGetValue(name, out List<Action<KeyChange?>>? waiters))
            _waiters[name] = waiters = [];
        waiters.Add(changed);
        // The waiter has read before it was listed here.
        changed(null);
        return new Waiter(this, name, changed);
    }

    private void Remove(string name, Action<KeyChange?> changed)
    {
        lock (gate)
        {
            _usedAt = Stopwatch.GetTimestamp();
            if (_waiters.TryGetValue(name, out List<Action<KeyChange?>>? waiters)
                && waiters.Remove(changed) && waiters.Count == 0)
                _waiters.Remove(name);
        }
    }

    private void Run()
    {
        try
        {
            while (!HasEnded)
                WatchUntilWidened();
        }
        catch (Exception error) when (error is ChorusClientException or ZmqException or FormatException)
        {
            // The waiters still look at their intervals, and the next one starts a new watch.
            lock (gate)
                HasEnded = true;
        }
    }

    private void WatchUntilWidened()
    {
        byte[] watched;
        lock (gate)
            watched = Prefix;
        string[] servers = [.. client.KnownServers.OrderBy(server => server != client.Leader)];
        using KeyWatch watch = KeyWatch.AtClientPorts(clusterId, servers, watched, client.Options.Keys);
        for (int silent = watch.SilentFeeds.Count(); ;)
        {
            watch.TryReceive(LookEvery, out KeyChange? change);
            int silentBefore = silent;
            silent = watch.SilentFeeds.Count();
            lock (gate)
            {
                HasEnded = _waiters.Count == 0 && Stopwatch.GetElapsedTime(_usedAt) > Linger;
                if (HasEnded || Prefix != watched)
                    return;
                // What happened before a connection was made is not reported.
                if (silent != silentBefore)
                    WakeAll();
                else if (change is { Edit: not KvEdit.Touch })
                    Wake(change);
            }
        }
    }

    private void WakeAll()
    {
        foreach (Action<KeyChange?> waiter in _waiters.Values.SelectMany(waiters => waiters))
            waiter(null);
    }

    private void Wake(KeyChange change)
    {
        string key = Encoding.UTF8.GetString(change.Key.Span);
        _waiters.GetValueOrDefault(LockAttempt.LockOfTicket(key) ?? key)?.ForEach(waiter => waiter(change));
    }

    private sealed class Waiter(LockWatch watch, string name, Action<KeyChange?> changed) : IDisposable
    {
        public void Dispose() => watch.Remove(name, changed);
    }
}
