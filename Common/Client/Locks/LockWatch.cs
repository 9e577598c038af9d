using System.Diagnostics;
using System.Text;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// A thread that watches a prefix at the client ports, and wakes the waiters for the locks under it. Its members are
/// used under the gate of its <see cref="LockHost"/>.
/// </summary>
internal sealed class LockWatch(ChorusClient client, Guid clusterId, Lock gate)
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromMilliseconds(100);

    // A watch outlives its last waiter, and narrows only when none has come or gone for this long. So a lock that is
    // often contended needs no new connection each time.
    private static readonly TimeSpan Linger = TimeSpan.FromSeconds(2);

    private readonly Dictionary<string, List<Waiter>> _waiters = [];

    // When a waiter last came or went; null once the prefix has been fitted to those that remain.
    private long? _changedAt;
    private bool _hasStarted;

    /// <summary>It covers what all waiters need. The thread of a former prefix ends by itself.</summary>
    public byte[] Prefix { get; private set; } = [];

    public bool HasEnded { get; private set; }

    /// <summary>Adds a waiter, and widens the prefix if the waiter's own lies outside.</summary>
    public IDisposable Add(string name, byte[] prefix, Action<KeyChange?> changed)
    {
        Use(_hasStarted ? CommonPrefix(Prefix, prefix) : prefix);
        if (!_waiters.TryGetValue(name, out List<Waiter>? waiters))
            _waiters[name] = waiters = [];
        var waiter = new Waiter(this, name, prefix, changed);
        waiters.Add(waiter);
        _changedAt = Stopwatch.GetTimestamp();
        // The waiter has read before it was listed here.
        changed(null);
        return waiter;
    }

    private static byte[] CommonPrefix(byte[] one, byte[] other) => one[..one.AsSpan().CommonPrefixLength(other)];

    private void Remove(string name, Waiter waiter)
    {
        lock (gate)
        {
            _changedAt = Stopwatch.GetTimestamp();
            if (_waiters.TryGetValue(name, out List<Waiter>? waiters) && waiters.Remove(waiter) && waiters.Count == 0)
                _waiters.Remove(name);
        }
    }

    // A new thread takes over at once, whereas the present one may be asleep.
    private void Use(byte[] prefix)
    {
        if (_hasStarted && prefix.AsSpan().SequenceEqual(Prefix))
            return;
        (Prefix, _hasStarted) = (prefix, true);
        new Thread(() => Run(prefix)) { IsBackground = true, Name = "chorus-lock" }.UnsafeStart();
    }

    private void FitToWaiters()
    {
        if (_changedAt is not { } changedAt || Stopwatch.GetElapsedTime(changedAt) <= Linger)
            return;
        _changedAt = null;
        if (_waiters.Count == 0)
            HasEnded = true;
        else
            Use(AllWaiters().Select(waiter => waiter.Prefix).Aggregate(CommonPrefix));
    }

    private IEnumerable<Waiter> AllWaiters() => _waiters.Values.SelectMany(waiters => waiters);

    private void Run(byte[] watched)
    {
        try
        {
            WatchUntilReplaced(watched);
        }
        catch (Exception error) when (error is ChorusClientException or ZmqException or FormatException)
        {
            // The waiters still look at their intervals, and the next one starts a new watch.
            lock (gate)
                HasEnded |= Prefix == watched;
        }
    }

    private void WatchUntilReplaced(byte[] watched)
    {
        string[] servers = [.. client.KnownServers.OrderBy(server => server != client.Leader)];
        using KeyWatch watch = KeyWatch.AtClientPorts(clusterId, servers, watched, client.Options.Keys);
        for (int silent = watch.SilentFeeds.Count(); ;)
        {
            watch.TryReceive(LookEvery, out KeyChange? change);
            int silentBefore = silent;
            silent = watch.SilentFeeds.Count();
            lock (gate)
            {
                // What happened before a connection was made is not reported.
                if (silent != silentBefore)
                    WakeAll();
                else if (change is { Edit: not KvEdit.Touch })
                    Wake(change);
                if (Prefix == watched)
                    FitToWaiters();
                if (HasEnded || Prefix != watched)
                    return;
            }
        }
    }

    private void WakeAll()
    {
        foreach (Waiter waiter in AllWaiters())
            waiter.Changed(null);
    }

    private void Wake(KeyChange change)
    {
        string key = Encoding.UTF8.GetString(change.Key.Span);
        _waiters.GetValueOrDefault(LockAttempt.LockOfTicket(key) ?? key)?.ForEach(waiter => waiter.Changed(change));
    }

    private sealed class Waiter(LockWatch watch, string name, byte[] prefix, Action<KeyChange?> changed) : IDisposable
    {
        public byte[] Prefix => prefix;

        public Action<KeyChange?> Changed => changed;

        public void Dispose() => watch.Remove(name, this);
    }
}
