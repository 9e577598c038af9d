using System.Diagnostics;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The connection of a <see cref="KeyWatch"/> to one cluster. It never waits.</summary>
internal sealed class KeyListener : IDisposable
{
    private const long FrameSizeBytesMax = 8 << 20;
    private const int ReconnectIntervalMaxMs = 1_000;

    private readonly ZmqContext _context;
    private readonly Poller _poller;
    private readonly FeedSurvey? _survey;
    private readonly ClientPortWatch? _clientPorts;
    private readonly ZmqMessage _topic = new();
    private readonly ZmqMessage _header = new();
    private readonly ZmqMessage _records = new();
    private readonly byte[] _prefix;
    private readonly byte[] _wanted;
    private readonly List<byte[]> _lastKeys = [];
    private ZmqSocket _socket;
    private SocketMonitor? _monitor;
    private int _at;
    private long _heardTimestamp = Stopwatch.GetTimestamp();
    private long _anyTimestamp = Stopwatch.GetTimestamp();
    private long _movedTimestamp = Stopwatch.GetTimestamp();
    private ulong _lastIndex;
    private byte[] _groups = [];

    /// <summary>Connects in the background, to feeds or client ports, and keeps its socket in the poller.</summary>
    public KeyListener(
        ZmqContext context, Poller poller, Guid clusterId, IReadOnlyList<string> feeds, byte[] prefix,
        bool usesClientPorts)
    {
        (_context, _poller, ClusterId, Feeds, _prefix) = (context, poller, clusterId, feeds, prefix);
        _clientPorts = usesClientPorts ? new ClientPortWatch(prefix) : null;
        // Publishers take no longer ones; the rest of it is compared here.
        _wanted = [.. FeedTopics.Key, .. prefix.Take(FeedSubscriptions.KeyPrefixBytesMax)];
        _socket = Open(feeds[0]);
        _survey = usesClientPorts ? null : new FeedSurvey(context, clusterId, feeds);
    }

    public Guid ClusterId { get; }

    public IReadOnlyList<string> Feeds { get; }

    public string Feed => Feeds[_at];

    public bool IsHeard { get; private set; }

    public FeedRole Role { get; private set; }

    public long GarbageTotal { get; private set; }

    public ChangesUnavailableException? Outage { get; private set; }

    public bool IsInTransaction { get; private set; }

    /// <summary>The groups that the feed has named last; null if the cluster is not sharded.</summary>
    public ShardMap? Map { get; private set; }

    /// <summary>Renews the watch, and looks for an outage.</summary>
    public void Work(TimeSpan unavailableAfter)
    {
        // Only a socket that hears of its failed handshakes tries the next key of the cluster.
        while (!IsHeard && _monitor!.TryReceive(out _))
        {
        }
        _survey?.Work();
        _clientPorts?.Renew(_socket);
        Outage = _survey is null ? Silence(unavailableAfter) : _survey.Judge(unavailableAfter);
    }

    /// <summary>Reads at most one message; without a change, it leaves a feed that is silent or behind.</summary>
    public KeyChange? Receive()
    {
        if (_socket.TryReceiveFrame(_topic))
        {
            _monitor!.Gauge.NoteMessage();
            if ((_clientPorts is null ? ReadFeed() : ReadClientPort()) is { } change)
                return change;
        }
        if (IsSilent()
            || (Stopwatch.GetElapsedTime(_movedTimestamp) > KeyWatch.Patience && _survey?.IsBehind(Feed) == true))
            Move();
        return null;
    }

    public void Dispose()
    {
        _poller.Remove(_socket);
        _survey?.Dispose();
        _monitor?.Dispose();
        _socket.Dispose();
        _topic.Dispose();
        _header.Dispose();
        _records.Dispose();
    }

    private bool IsSilent()
    {
        TimeSpan waited = Stopwatch.GetElapsedTime(_heardTimestamp);
        LinkGauge gauge = _monitor!.Gauge;
        if (waited < KeyWatch.Patience / 4)
            return false;
        // The gauge must hear of a connection that has ended.
        while (_monitor.TryReceive(out _))
        {
        }
        gauge.Sample();
        return gauge.HasTimedOut((long)waited.TotalMicroseconds, (long)KeyWatch.Patience.TotalMicroseconds);
    }

    private ChangesUnavailableException? Silence(TimeSpan after) => Stopwatch.GetElapsedTime(_anyTimestamp) < after
        ? null
        : Outage ?? new ChangesUnavailableException(
            $"nothing is received from {string.Join(", ", Feeds)}",
            "Check that the replicas are running, and that they trust this client's CURVE key");

    private KeyChange? ReadFeed()
    {
        if (!TryReceiveRest(out bool hasRecords))
            return Garbage();
        ReadOnlySpan<byte> records = hasRecords ? _records.Span : default;
        return _topic.Span.SequenceEqual(FeedTopics.Shards)
            ? ReadGroups(_header.Span, records)
            : Read(_topic.Span[Math.Min(_topic.Length, FeedTopics.Key.Length)..], _header.Span, records);
    }

    private KeyChange? ReadClientPort() => ClientPortWatch.Read(_topic.Span) switch
    {
        null => null,
        { Shards.IsEmpty: false } groups => ReadGroups(groups.Header.Span, groups.Shards.Span),
        var change => Read(change.Key.Span, change.Header.Span, change.Record.Span) is { } read
            ? read with { Cursor = default }
            : null,
    };

    private KeyChange? ReadGroups(ReadOnlySpan<byte> headerBytes, ReadOnlySpan<byte> groups)
    {
        if (!FeedHeader.TryDecode(headerBytes, out FeedHeader header) || header.ClusterId != ClusterId)
            return Garbage();
        _heardTimestamp = Stopwatch.GetTimestamp();
        if (groups.SequenceEqual(_groups))
            return null;
        if (ShardMap.Parser.ParseOrNull(groups) is not { Groups: [{ Gone: false }, ..] } map
            || !map.Groups.All(group => group is { ClusterId.Length: ShardLayout.ClusterIdBytes, Members.Count: > 0 }))
            return Garbage();
        (Map, _groups) = (map, groups.ToArray());
        return null;
    }

    private KeyChange? Read(ReadOnlySpan<byte> key, ReadOnlySpan<byte> headerBytes, ReadOnlySpan<byte> records)
    {
        if (!FeedHeader.TryDecode(headerBytes, out FeedHeader header) || header.ClusterId != ClusterId)
            return Garbage();
        IsHeard = true;
        Role = header.Role;
        _heardTimestamp = _anyTimestamp = Stopwatch.GetTimestamp();
        if (header.Kind != FeedMessageKind.Key)
            return null;
        var reader = new RecordReader(records, header.First, verify: true);
        if (!reader.Read())
            return Garbage();
        if (!KeyChangeReader.CanRead(reader.Header, reader.Payload))
            throw new UnknownCommandException(reader.Header.Index.Value, reader.Header.CommandVersion);
        if (!CommandPayload.TryRead(reader.Header.Kind, reader.Payload, out ReadOnlySpan<byte> payload)
            || !KvCommandView.TryRead(payload, out KvCommandView command))
            return Garbage();
        // One command may have changed several keys, and comes for each of them.
        if (!key.IsShownUnder(_prefix) || !IsNews(header.First.Value, key))
            return null;
        KeyChange[] changes = KeyChange.AllOf(ClusterId, reader.Header, payload, command, default);
        // At a client port each record has one step, so more may always follow.
        IsInTransaction = changes.Length > 1
            || (_clientPorts is not null && command.Operation == KvCommand.Types.Operation.Edit);
        // A key is reported once for each command, so with what its last step has left.
        for (int step = changes.Length - 1; step >= 0; step--)
        {
            if (changes[step].Key.Span.SequenceEqual(key))
                return changes[step] with { HasMore = false, Cursor = FeedCursor.Behind(ClusterId, reader.Header) };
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
        int next = (_at + 1) % Feeds.Count;
        (ZmqSocket old, SocketMonitor? oldMonitor) = (_socket, _monitor);
        ZmqSocket socket = Open(Feeds[next]);
        _poller.Remove(old);
        oldMonitor?.Dispose();
        old.Dispose();
        (_socket, _at, IsHeard) = (socket, next, false);
        _heardTimestamp = _movedTimestamp = Stopwatch.GetTimestamp();
    }

    private ZmqSocket Open(string feed)
    {
        Endpoint endpoint = Endpoint.Parse(feed);
        ZmqSocket socket = _clientPorts is null ? new SubscriberSocket(_context) : new DealerSocket(_context);
        // Tells which of a name's addresses answers, and which CURVE key fails.
        _monitor = new SocketMonitor(socket, watchesRefusals: true);
        socket.Options.MaxMessageSizeBytes = FrameSizeBytesMax;
        socket.Options.ReconnectIntervalMaxMs = ReconnectIntervalMaxMs;
        if (socket is SubscriberSocket subscriber)
        {
            // In this order, a caller that gets a heartbeat is subscribed.
            subscriber.Subscribe(_wanted);
            subscriber.Subscribe(FeedTopics.Shards);
            subscriber.Subscribe(FeedTopics.Heartbeat);
        }
        socket.Connect(endpoint);
        _poller.Add(socket);
        return socket;
    }
}
