using System.Diagnostics;
using Chorus.Common.Feed;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Watches the keys with a prefix on one of several feeds, and switches to the next feed if that one falls silent. Best
/// effort: it misses changes that the feed drops and changes made during a switch. Each change arrives at most once, in
/// log order. Not thread-safe. To receive every change, use a <see cref="Hosting.LogSubscription"/>.
/// </summary>
/// <remarks>
/// In a sharded store it also connects to the other groups, as they come and go. Then the changes of each key are in
/// order, and have no usable cursor; <see cref="KeyChangeLog"/> has every change.
/// </remarks>
public sealed class KeyWatch : IDisposable
{
    /// <summary>
    /// How long a feed may be silent before the watch switches to the next one. Heartbeats arrive every 100 ms.
    /// </summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private const int LookMs = 200;

    private readonly ZmqContext _context;
    private readonly Poller _poller = new();
    private readonly KeyListener _first;
    private readonly List<KeyListener> _listeners;
    private readonly byte[] _prefix;
    private readonly bool _usesClientPorts;
    private int _at;
    private ShardMap? _map;
    private ulong[]? _versions;

    /// <summary>Connects in the background.</summary>
    /// <param name="clusterId">The cluster; messages of others are dropped.</param>
    /// <param name="feeds"><c>host:port</c> of feeds, in order of preference; at least one.</param>
    /// <param name="prefix">The key prefix; empty for all keys.</param>
    /// <exception cref="FormatException">An address is invalid; the message says why.</exception>
    public KeyWatch(Guid clusterId, IReadOnlyList<string> feeds, ReadOnlySpan<byte> prefix)
        : this(clusterId, feeds, prefix, null)
    {
    }

    /// <summary>Connects in the background, with the given CURVE keys.</summary>
    /// <param name="clusterId">The cluster; messages of others are dropped.</param>
    /// <param name="feeds"><c>host:port</c> of feeds, in order of preference; at least one.</param>
    /// <param name="prefix">The key prefix; empty for all keys.</param>
    /// <param name="keys">Null uses the keyring of the process, if any.</param>
    /// <exception cref="FormatException">An address is invalid; the message says why.</exception>
    public KeyWatch(Guid clusterId, IReadOnlyList<string> feeds, ReadOnlySpan<byte> prefix, Keyring? keys)
        : this(clusterId, feeds, prefix, keys, usesClientPorts: false)
    {
    }

    /// <summary>Uses feeds or client ports.</summary>
    internal KeyWatch(
        Guid clusterId, IReadOnlyList<string> feeds, ReadOnlySpan<byte> prefix, Keyring? keys, bool usesClientPorts)
    {
        (_prefix, _usesClientPorts) = (prefix.ToArray(), usesClientPorts);
        _context = SharedContext.Take(keys);
        try
        {
            _listeners = [_first = new KeyListener(_context, _poller, clusterId, feeds, _prefix, usesClientPorts)];
        }
        catch
        {
            SharedContext.Return(_context);
            throw;
        }
    }

    /// <summary>The current feed; in a sharded store, that of one group.</summary>
    public string Feed => _listeners[0].Feed;

    /// <summary>Whether the feed of each group has sent anything yet; from then on it reports every write.</summary>
    public bool IsHeard => _listeners.TrueForAll(listener => listener.IsHeard);

    /// <summary>The role that the feed reports.</summary>
    public FeedRole Role => _listeners[0].Role;

    /// <summary>Messages that were malformed, or came from another cluster.</summary>
    public long GarbageTotal => _listeners.Sum(listener => listener.GarbageTotal);

    /// <summary>How long an outage lasts before <see cref="Outage"/> shows it. Default 20 s.</summary>
    public TimeSpan UnavailableAfter { get; init; } = ChangesUnavailableException.DefaultAfter;

    /// <summary>
    /// Set while the watch cannot tell a quiet log from missed changes: no feed is reachable, or none is in contact
    /// with a leader. Updated by <see cref="TryReceive"/>, which keeps trying.
    /// </summary>
    public ChangesUnavailableException? Outage { get; private set; }

    /// <summary>The feeds of the groups from which nothing is received.</summary>
    internal IEnumerable<string> SilentFeeds =>
        _listeners.Where(listener => !listener.IsHeard).SelectMany(listener => listener.Feeds);

    /// <summary>Whether the last change belongs to a command that asks for several.</summary>
    internal bool IsInTransaction { get; private set; }

    /// <summary>
    /// Watches through the client ports of replicas, for a CURVE key with a prefix limit, which feeds refuse. It
    /// notices a replica that falls silent, but not one that has lost its leader. Changes carry no usable cursor.
    /// </summary>
    /// <param name="clusterId">The cluster; messages of others are dropped.</param>
    /// <param name="servers">Client addresses, <c>host:port</c>, in order of preference; at least one.</param>
    /// <param name="prefix">The key prefix.</param>
    /// <param name="keys">Null uses the keyring of the process, if any.</param>
    /// <exception cref="FormatException">An address is invalid; the message says why.</exception>
    public static KeyWatch AtClientPorts(
        Guid clusterId, IReadOnlyList<string> servers, ReadOnlySpan<byte> prefix, Keyring? keys) =>
        new(clusterId, servers, prefix, keys, usesClientPorts: true);

    /// <summary>Waits for the next change.</summary>
    /// <param name="wait">The timeout, in whole milliseconds.</param>
    /// <param name="change">The change.</param>
    /// <returns>False on timeout; <see cref="Feed"/> may have changed meanwhile.</returns>
    /// <exception cref="WrongClusterException">The feeds now belong to another cluster.</exception>
    /// <exception cref="UnknownCommandException">A watched key was changed by a command of a newer version.</exception>
    /// <exception cref="ClientException">At client ports: the CURVE key may not watch this prefix.</exception>
    public bool TryReceive(TimeSpan wait, out KeyChange? change)
    {
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            TimeSpan left = wait - Stopwatch.GetElapsedTime(start);
            FollowGroups();
            Outage = null;
            foreach (KeyListener listener in _listeners)
            {
                listener.Work(UnavailableAfter);
                Outage ??= listener.Outage;
            }
            change = Receive();
            if (change is not null)
                return true;
            if (left <= TimeSpan.Zero)
                return false;
            _poller.Wait((int)Math.Clamp(left.TotalMilliseconds, 1, LookMs));
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _listeners.ForEach(listener => listener.Dispose());
        SharedContext.Return(_context);
    }

    private KeyChange? Receive()
    {
        // The changes of a transaction come together.
        for (int turns = 0, at = _at + (IsInTransaction ? 0 : 1); turns < _listeners.Count; turns++, at++)
        {
            KeyListener listener = _listeners[at % _listeners.Count];
            if (listener.Receive() is { } change && IsInOrder(change))
            {
                (_at, IsInTransaction) = (at % _listeners.Count, listener.IsInTransaction);
                return _map is { Groups.Count: > 1 } ? change with { Cursor = default } : change;
            }
        }
        return null;
    }

    // After a move, the feed of the former group may be behind that of the new one.
    private bool IsInOrder(KeyChange change)
    {
        if (_versions is null)
            return true;
        ref ulong last = ref _versions[ShardSlots.Of(change.Key.Span)];
        last = Math.Max(last, change.Index);
        return change.Index == last;
    }

    private void FollowGroups()
    {
        ShardMap? map = _map;
        foreach (KeyListener listener in _listeners)
            map = listener.Map?.Version > (map?.Version ?? 0) ? listener.Map : map;
        if (map is null || ReferenceEquals(map, _map))
            return;
        foreach (ShardGroup former in _map?.Groups.Where(group => !group.Gone) ?? [])
        {
            if (!map.Groups.Any(group => group.ClusterId == former.ClusterId))
                throw new WrongClusterException(new Guid(former.ClusterId.Span), $"group {former.Name} was replaced");
        }
        _map = map;
        _versions ??= new ulong[ShardSlots.Count];
        foreach (ShardGroup group in map.Groups.OrderBy(group => group.Gone))
        {
            var clusterId = new Guid(group.ClusterId.Span);
            string[] feeds = _usesClientPorts
                ? ShardLayout.AddressesOf(group)
                : [.. ShardedStore.SourcesOf(group).Select(source => source.FeedAddress)];
            KeyListener? known = _listeners.Find(listener => listener.ClusterId == clusterId);
            bool isOutdated = known is not null && known != _first && !known.Feeds.SequenceEqual(feeds)
                && !(known.IsHeard && feeds.Contains(known.Feed));
            if (!group.Gone && (known is null || isOutdated))
                _listeners.Add(new KeyListener(_context, _poller, clusterId, feeds, _prefix, _usesClientPorts));
            if (known is not null && (group.Gone || isOutdated) && _listeners.Remove(known))
                known.Dispose();
        }
    }
}
