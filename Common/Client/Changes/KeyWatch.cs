using System.Diagnostics;
using Chorus.Common.Feed;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Watches the keys with a prefix on one of several feeds, and switches to the next feed if that one falls silent. Best
/// effort: it misses changes that the feed drops and changes made during a switch. Each change arrives at most once, in
/// log order. Not thread-safe. To receive every change, use a <see cref="Hosting.LogSubscription"/>.
/// </summary>
public sealed class KeyWatch : IDisposable
{
    /// <summary>
    /// How long a feed may be silent before the watch switches to the next one. Heartbeats arrive every 100 ms.
    /// </summary>
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(2);

    private const long FrameSizeBytesMax = 8 << 20;
    private const int ReconnectIntervalMaxMs = 1_000;
    private const int LookMs = 200;

    private readonly ZmqContext _context;
    private readonly FeedSurvey? _survey;
    private readonly ClientPortWatch? _clientPorts;
    private readonly ZmqMessage _topic = new();
    private readonly ZmqMessage _header = new();
    private readonly ZmqMessage _records = new();
    private readonly IReadOnlyList<string> _feeds;
    private readonly byte[] _prefix;
    private readonly byte[] _wanted;
    private readonly Guid _clusterId;
    private ZmqSocket _socket;
    private SocketMonitor? _monitor;
    private int _at;
    private long _heardTimestamp = Stopwatch.GetTimestamp();
    private long _anyTimestamp = Stopwatch.GetTimestamp();
    private long _movedTimestamp = Stopwatch.GetTimestamp();
    private readonly List<byte[]> _lastKeys = [];
    private ulong _lastIndex;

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
        : this(clusterId, feeds, prefix, keys, null)
    {
    }

    /// <summary>Uses client ports instead of feeds, unless <paramref name="clientPorts"/> is null.</summary>
    internal KeyWatch(
        Guid clusterId, IReadOnlyList<string> feeds, ReadOnlySpan<byte> prefix, Keyring? keys,
        ClientPortWatch? clientPorts)
    {
        _clientPorts = clientPorts;
        _context = SharedContext.Take(keys);
        (_clusterId, _feeds) = (clusterId, feeds);
        _prefix = prefix.ToArray();
        // Publishers take no longer ones; the rest of it is compared here.
        _wanted = [.. FeedTopics.Key, .. prefix[..Math.Min(prefix.Length, FeedSubscriptions.KeyPrefixBytesMax)]];
        try
        {
            _socket = Open(feeds[0]);
            _survey = clientPorts is null ? new FeedSurvey(_context, clusterId, feeds) : null;
        }
        catch
        {
            SharedContext.Return(_context);
            throw;
        }
    }

    /// <summary>The current feed.</summary>
    public string Feed => _feeds[_at];

    /// <summary>Whether the current feed has sent anything yet; from then on it reports every write.</summary>
    public bool IsHeard { get; private set; }

    /// <summary>The role that the feed reports.</summary>
    public FeedRole Role { get; private set; }

    /// <summary>Messages that were malformed, or came from another cluster.</summary>
    public long GarbageTotal { get; private set; }

    /// <summary>How long an outage lasts before <see cref="Outage"/> shows it. Default 20 s.</summary>
    public TimeSpan UnavailableAfter { get; init; } = ChangesUnavailableException.DefaultAfter;

    /// <summary>
    /// Set while the watch cannot tell a quiet log from missed changes: no feed is reachable, or none is in contact
    /// with a leader. Updated by <see cref="TryReceive"/>, which keeps trying.
    /// </summary>
    public ChangesUnavailableException? Outage { get; private set; }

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
        new(clusterId, servers, prefix, keys, new ClientPortWatch(prefix.ToArray()));

    /// <summary>Waits for the next change.</summary>
    /// <param name="wait">The timeout, in whole milliseconds.</param>
    /// <param name="change">The change.</param>
    /// <returns>False on timeout; <see cref="Feed"/> may have changed meanwhile.</returns>
    /// <exception cref="WrongClusterException">The feeds now belong to another cluster.</exception>
    /// <exception cref="UnknownCommandException">A watched key was changed by a command of a newer version.</exception>
    /// <exception cref="ClientException">At client ports: the CURVE key may not watch this prefix.</exception>
    public bool TryReceive(TimeSpan wait, out KeyChange? change)
    {
        change = null;
        long start = Stopwatch.GetTimestamp();
        while (true)
        {
            TimeSpan left = wait - Stopwatch.GetElapsedTime(start);
            _socket.Options.ReceiveTimeoutMs = (int)Math.Clamp(left.TotalMilliseconds, 0, LookMs);
            _survey?.Work();
            _clientPorts?.Renew(_socket);
            Outage = _survey is null ? Silence() : _survey.Judge(UnavailableAfter);
            if (_socket.ReceiveFrame(_topic))
            {
                change = _clientPorts is null ? ReadFeed() : ReadClientPort();
                if (change is not null)
                    return true;
            }
            if (Stopwatch.GetElapsedTime(_heardTimestamp) > Patience
                || (Stopwatch.GetElapsedTime(_movedTimestamp) > Patience && _survey?.IsBehind(Feed) == true))
                Move();
            if (left <= TimeSpan.Zero)
                return false;
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _survey?.Dispose();
        _monitor?.Dispose();
        _socket.Dispose();
        _topic.Dispose();
        _header.Dispose();
        _records.Dispose();
        SharedContext.Return(_context);
    }

    private ChangesUnavailableException? Silence() => Stopwatch.GetElapsedTime(_anyTimestamp) < UnavailableAfter
        ? null
        : Outage ?? new ChangesUnavailableException(
            $"nothing is received from {string.Join(", ", _feeds)}",
            "Check that the replicas are running, and that they trust this client's CURVE key");

    private KeyChange? ReadFeed() => TryReceiveRest(out bool hasRecords)
        ? Read(_topic.Span[Math.Min(_topic.Length, FeedTopics.Key.Length)..], _header.Span,
            hasRecords ? _records.Span : default)
        : Garbage();

    private KeyChange? ReadClientPort() => ClientPortWatch.Read(_topic.Span) is { } change
        && Read(change.Key.Span, change.Header.Span, change.Record.Span) is { } read
            ? read with { Cursor = default }
            : null;

    private KeyChange? Read(ReadOnlySpan<byte> key, ReadOnlySpan<byte> headerBytes, ReadOnlySpan<byte> records)
    {
        if (!FeedHeader.TryDecode(headerBytes, out FeedHeader header) || header.ClusterId != _clusterId)
            return Garbage();
        IsHeard = true;
        Role = header.Role;
        _heardTimestamp = _anyTimestamp = Stopwatch.GetTimestamp();
        if (header.Kind != FeedMessageKind.Key)
            return null;
        var reader = new RecordReader(records, header.First, verify: true);
        if (!reader.Read())
            return Garbage();
        if (reader.Header.CommandVersion > KvStateMachine.CommandVersionMax)
            throw new UnknownCommandException(reader.Header.Index.Value, reader.Header.CommandVersion);
        if (!CommandPayload.TryRead(reader.Header.Kind, reader.Payload, out ReadOnlySpan<byte> payload)
            || !KvCommandView.TryRead(payload, out KvCommandView command))
            return Garbage();
        // One command may have changed several keys, and comes for each of them.
        if (!key.StartsWith(_prefix) || !IsNews(header.First.Value, key))
            return null;
        KeyChange[] changes = KeyChange.AllOf(_clusterId, reader.Header, payload, command, default);
        // At a client port each record has one step, so more may always follow.
        IsInTransaction = changes.Length > 1
            || (_clientPorts is not null && command.Operation == KvCommand.Types.Operation.Edit);
        foreach (KeyChange change in changes)
        {
            if (change.Key.Span.SequenceEqual(key))
                return change with { HasMore = false, Cursor = FeedCursor.Behind(_clusterId, reader.Header) };
        }
        return Garbage();
    }

    // A feed that is behind the last one tells of what is known already.
    private bool IsNews(ulong index, ReadOnlySpan<byte> key)
    {
        if (index < _lastIndex)
            return false;
        if (index > _lastIndex)
            _lastKeys.Clear();
        _lastIndex = index;
        foreach (byte[] known in _lastKeys)
        {
            if (key.SequenceEqual(known))
                return false;
        }
        _lastKeys.Add(key.ToArray());
        return true;
    }

    // A header, and records or nothing; no more.
    private bool TryReceiveRest(out bool hasRecords)
    {
        hasRecords = false;
        if (!_topic.More || !_socket.TryReceiveFrame(_header))
            return false;
        if (!_header.More)
            return true;
        hasRecords = _socket.TryReceiveFrame(_records);
        bool isComplete = hasRecords && !_records.More;
        _socket.SkipRest(_records);
        return isComplete;
    }

    private KeyChange? Garbage()
    {
        GarbageTotal++;
        return null;
    }

    private void Move()
    {
        int next = (_at + 1) % _feeds.Count;
        (ZmqSocket old, SocketMonitor? oldMonitor) = (_socket, _monitor);
        ZmqSocket socket = Open(_feeds[next]);
        oldMonitor?.Dispose();
        old.Dispose();
        (_socket, _at, IsHeard) = (socket, next, false);
        _heardTimestamp = _movedTimestamp = Stopwatch.GetTimestamp();
    }

    private ZmqSocket Open(string feed)
    {
        Endpoint endpoint = Endpoint.Parse(feed);
        ZmqSocket socket = _clientPorts is null ? new SubscriberSocket(_context) : new DealerSocket(_context);
        // Tells which of a name's addresses answers.
        _monitor = new SocketMonitor(socket, endpoint.IsName);
        socket.Options.MaxMessageSizeBytes = FrameSizeBytesMax;
        socket.Options.ReconnectIntervalMaxMs = ReconnectIntervalMaxMs;
        if (socket is SubscriberSocket subscriber)
        {
            // In this order: whoever hears a heartbeat is known to watch.
            subscriber.Subscribe(_wanted);
            subscriber.Subscribe(FeedTopics.Heartbeat);
        }
        socket.Connect(endpoint);
        return socket;
    }
}
