using System.Security.Cryptography;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Log;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Hosting;

/// <summary>
/// Follows the committed log of a cluster for an application, on a thread of its own: hands each record to a handler
/// once, in order, without a gap, from whichever member has it. The cluster does not know of it and never
/// waits for it.
/// </summary>
/// <remarks>
/// Exactly once needs the application's help: it stores a <see cref="FeedCursor"/> with what it makes of the records
/// and begins there the next time. A handler that throws ends the subscription; what it threw is in <see
/// cref="Completion"/>.
/// </remarks>
public sealed class LogSubscription : ILogSink, IDisposable
{
    private const long AskAgainMicros = 500_000;
    private const long WaitMicrosMax = 1_000_000;
    private const long OutcomePatienceMicros = 5_000_000;
    private const int ClusterIdBytes = 16;

    private readonly LogSubscriptionOptions _options;
    private readonly RecordHandler? _handler;
    private readonly Action<KeyChange>? _changeHandler;
    private readonly ILogger _logger;
    private readonly SystemClock _clock = new();
    private readonly Wakeup _wakeup = new();
    private readonly TaskCompletionSource _completion = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Thread _thread;
    private volatile LogSubscriptionStatus _status;
    private volatile bool _isStopping;
    private Guid _clusterId;
    private KeyChangeReader? _changes;
    private long _waitingSinceMicros;
    private LogFollower? _follower;
    private Configuration _members = Configuration.Empty;
    private bool _membersChanged;

    /// <summary>Starts to follow the changes of keys, of a cluster of Kvstore or DiskStorage.</summary>
    /// <param name="options">What, and from where on.</param>
    /// <param name="handler">
    /// Takes each change that took place, once, in order. Compare-and-sets and increments that were refused are left
    /// out.
    /// </param>
    public LogSubscription(LogSubscriptionOptions options, Action<KeyChange> handler)
        : this(options, null, handler)
    {
    }

    /// <summary>Starts to follow all records.</summary>
    /// <param name="options">What, and from where on.</param>
    /// <param name="handler">Takes the records.</param>
    public LogSubscription(LogSubscriptionOptions options, RecordHandler handler)
        : this(options, handler, null)
    {
    }

    private LogSubscription(
        LogSubscriptionOptions options, RecordHandler? handler, Action<KeyChange>? changeHandler)
    {
        options.Validate();
        (_options, _handler, _changeHandler) = (options, handler, changeHandler);
        _logger = options.Loggers.CreateLogger("subscription");
        _status = new LogSubscriptionStatus(
            FollowerState.Searching, options.Cursor?.Index ?? LogIndex.Zero, LogIndex.Zero, "", "", "", 0);
        _clusterId = options.Cursor?.ClusterId ?? Guid.Empty;
        _thread = new Thread(Run) { Name = options.Name, IsBackground = true };
        _thread.Start();
    }

    /// <summary>Where it stands. Any thread.</summary>
    public LogSubscriptionStatus Status => _status;

    /// <summary>Ends with the subscription: in good order, or with what the handler threw.</summary>
    public Task Completion => _completion.Task;

    /// <summary>Has <see cref="LogSubscriptionOptions.HasRoom"/> asked again. Any thread, before the end.</summary>
    public void GoOn() => _wakeup.Signal();

    /// <summary>Ends it, after the record that is being handled. Not to be called by the handler.</summary>
    public void Dispose()
    {
        _isStopping = true;
        _wakeup.Signal();
        _thread.Join();
        _wakeup.Dispose();
    }

    bool ILogSink.HasRoom(long bytes) => _options.HasRoom?.Invoke() ?? true;

    void ILogSink.Append(ReadOnlySpan<byte> records, in RecordHeader last)
    {
        var walk = new RecordReader(records, RecordCodec.Header(records).Index, verify: false);
        while (walk.Read())
        {
            RecordHeader header = walk.Header;
            if (header.Kind == RecordKind.Configuration
                && ConfigurationCodec.TryDecode(walk.Payload, out Configuration? configuration, out _))
                (_members, _membersChanged) = (configuration, true);
            if (_handler is not null)
                _handler(header, walk.Payload, FeedCursor.Behind(_clusterId, header));
            else
                HandleChanges(header, walk.Payload);
        }
    }

    private void HandleChanges(in RecordHeader header, ReadOnlySpan<byte> payload)
    {
        _changes ??= new KeyChangeReader(_clusterId) { Begin = _options.Cursor };
        _changes.Add(header, payload);
        while (_changes.TryTake(out KeyChange? change, out bool isCertain))
        {
            if (isCertain)
                _changeHandler!(change);
            else if (_options.UnknownOutcome is { } handle)
                handle(change);
            else
                throw new UnknownOutcomeException(change);
        }
    }

    private void Run()
    {
        try
        {
            using var context = new ZmqContext();
            var poller = new Poller();
            poller.Add(_wakeup);
            using var fetch = new ZmqTransferClient(context, poller, null, _logger);
            using var inlet = new ZmqFeedInlet(context, _logger)
            {
                SocketChanged = (socket, isAdded) =>
                {
                    if (isAdded)
                        poller.Add(socket);
                    else
                        poller.Remove(socket);
                },
            };
            if (TryFindStart(fetch, poller, out RecordHeader position))
                Follow(position, inlet, fetch, poller);
            _completion.SetResult();
        }
        catch (Exception error)
        {
            _completion.SetException(error);
        }
    }

    /// <summary>Asks the sources what they have, where the application does not know.</summary>
    private bool TryFindStart(ZmqTransferClient fetch, Poller poller, out RecordHeader position)
    {
        position = default;
        if (_options.Cursor is { } cursor)
        {
            position = new RecordHeader(0, cursor.Index, Term.Zero, cursor.Chain, 0, RecordKind.NoOp);
            return true;
        }
        long askMicros = 0;
        while (!_isStopping)
        {
            _wakeup.Clear();
            if (_clock.MonotonicMicros >= askMicros)
            {
                askMicros = _clock.MonotonicMicros + AskAgainMicros;
                foreach (FollowSource source in _options.Sources)
                    TransferRequests.TrySendDescribe(fetch, source.TransferAddress, Guid.Empty);
            }
            while (fetch.TryReceive(out _, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body))
            {
                if (!TransferRequests.TryReadDescription(header, body, out LogDescription found)
                    || found.ClusterId.Length != ClusterIdBytes)
                    continue;
                _clusterId = new Guid(found.ClusterId.Span);
                if (_options.FromEnd)
                {
                    position = new RecordHeader(
                        0, new LogIndex(found.LastIndex), new Term(found.LastTerm), found.LastChain,
                        found.LastTimeMicros, RecordKind.NoOp);
                }
                return true;
            }
            Wait(poller, askMicros);
        }
        return false;
    }

    private void Follow(in RecordHeader position, ZmqFeedInlet inlet, ZmqTransferClient fetch, Poller poller)
    {
        var options = new LogFollowerOptions
        {
            ClusterId = _clusterId,
            Name = _options.Name,
            Seed = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong))),
        };
        _follower = new LogFollower(options, position, inlet, fetch, _clock, this, _logger);
        _follower.Use(_options.Sources);
        if (_options.From > position.Index.Next)
            _follower.SkipTo(_options.From);
        FollowerGap? refused = null;
        while (!_isStopping)
        {
            _wakeup.Clear();
            _follower.DoWork();
            if (_membersChanged)
                UseMembers();
            if (_follower.Gap is null)
                refused = null;
            else if (_follower.Gap is { } gap && gap != refused)
            {
                refused = gap;
                if (_options.AcceptsGap?.Invoke(gap) ?? false)
                    _follower.SkipTo(gap.KeptFrom);
            }
            Show();
            Wait(poller, _follower.NextWorkMicros);
        }
    }

    private void UseMembers()
    {
        _membersChanged = false;
        var sources = new List<FollowSource>(_options.Sources);
        foreach (FollowSource member in FollowSources.Of(_members.Members, NodeId.None))
        {
            if (!sources.Exists(source => source.FeedAddress == member.FeedAddress))
                sources.Add(member);
        }
        _follower!.Use(sources);
    }

    private void Show()
    {
        LogFollower follower = _follower!;
        LogSubscriptionStatus shown = _status;
        (string why, string cure) = follower.Why.Length > 0 ? (follower.Why, follower.Cure) : WhyChangesWait();
        if (shown.State == follower.State && shown.Position == follower.Position.Index
            && shown.Commit == follower.Commit && shown.Why == why && shown.Source == follower.Source)
            return;
        _status = new LogSubscriptionStatus(
            follower.State, follower.Position.Index, follower.Commit, follower.Source, why, cure,
            follower.HeldBytes + (_changes?.HeldBytes ?? 0));
    }

    private (string Why, string Cure) WhyChangesWait()
    {
        if (_changes?.WaitsFor is not { } change)
        {
            _waitingSinceMicros = 0;
            return ("", "");
        }
        if (_waitingSinceMicros == 0)
            _waitingSinceMicros = _clock.MonotonicMicros;
        return _clock.MonotonicMicros - _waitingSinceMicros < OutcomePatienceMicros
            ? ("", "")
            : ($"the log does not say yet what came of the {UnknownOutcomeException.NameOf(change)} at index "
                    + $"{change.Index}",
                "Upgrade the leader: the subscription continues when a replica of this version or a newer one leads");
    }

    private void Wait(Poller poller, long untilMicros)
    {
        poller.WaitMicros(Math.Clamp(untilMicros - _clock.MonotonicMicros, 0, WaitMicrosMax));
    }
}

/// <summary>Where a subscription stood a short while ago.</summary>
/// <param name="State">Where it stands.</param>
/// <param name="Position">Last index that was handled.</param>
/// <param name="Commit">Last index that its source says to be committed.</param>
/// <param name="Source">Name of its source; empty when there is none.</param>
/// <param name="Why">Why it takes nothing; empty while it does.</param>
/// <param name="Cure">What to do about that.</param>
/// <param name="HeldBytes">Bytes of live records held back while history is fetched.</param>
public sealed record LogSubscriptionStatus(
    FollowerState State, LogIndex Position, LogIndex Commit, string Source, string Why, string Cure, long HeldBytes);

/// <summary>
/// Nobody can tell any more whether a compare-and-set or an increment took place, and the application has not said what
/// to do then.
/// </summary>
/// <param name="change">What was asked for.</param>
public sealed class UnknownOutcomeException(KeyChange change) : Exception(
    $"the log does not say whether the {NameOf(change)} of the key '{Encoding.UTF8.GetString(change.Key.Span)}' at "
        + $"index {change.Index} took place: the leader was of a version that does not record outcomes, or all "
        + "replicas were killed before one had recorded it. Set "
        + $"{nameof(LogSubscriptionOptions)}.{nameof(LogSubscriptionOptions.UnknownOutcome)} and read the key "
        + "there, or begin behind the cursor of the change")
{
    /// <summary>What was asked for; its cursor stands behind it.</summary>
    public KeyChange Change => change;

    internal static string NameOf(KeyChange change) =>
        change.Operation == KvCommand.Types.Operation.Increment ? "increment" : "compare-and-set";
}
