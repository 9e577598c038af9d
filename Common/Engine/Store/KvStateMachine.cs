using System.Buffers;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Common.State;
using Chorus.Raft;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Keys and values in memory. A command is a serialized <see cref="KvCommand"/>; a set of a value that fits
/// where the old one stood allocates nothing.
/// </summary>
public sealed class KvStateMachine : IStateMachine, IMeasuredState, IKeyValueState, IShardedState, ITopicState
{
    // One turn of the leader: so many commands, each with its keys.
    private const int DueCommandsMax = 64;

    // Of the keys of one of them: long keys must not make a command that the log does not take.
    private const int DueBytesMax = 1 << 20;

    private readonly KvStateMachineOptions _options;
    private readonly KvStore _store;
    private readonly KvEditor _editor;
    private readonly KvScan _scan;
    private readonly KvListings _listings;
    private readonly ShardMachine _shards;
    private readonly TopicMachine _topics;
    private SessionTable _sessions = new();
    private LogIndex _restored;

    /// <summary>Starts empty.</summary>
    /// <param name="options">Limits; the defaults where null.</param>
    public KvStateMachine(KvStateMachineOptions? options = null)
    {
        _options = options ?? new KvStateMachineOptions();
        _store = new KvStore(_options);
        _editor = new KvEditor(_store);
        _scan = new KvScan(_store);
        _listings = new KvListings(_store);
        _shards = new ShardMachine(_store, _options);
        _topics = new TopicMachine(_store, _editor, _options);
    }

    /// <inheritdoc/>
    public ulong Digest => _store.Digest;

    /// <summary>
    /// Whether the digest is computed only when it is asked for, over everything, rather than with each change: for
    /// installing many commands, most of which will be overwritten before anybody asks. The order of the keys is
    /// then built by the first listing. Default false.
    /// </summary>
    public bool DefersDigest
    {
        get => _store.DefersDigest;
        set => _store.DefersDigest = value;
    }

    /// <inheritdoc/>
    IStateSize IMeasuredState.Size => new KvSize(_store.Entries);

    /// <inheritdoc/>
    ShardMachine IShardedState.Shards => _shards;

    /// <summary>The part of the state that concerns sharding.</summary>
    internal ShardMachine Shards => _shards;

    /// <inheritdoc/>
    TopicState ITopicState.Topics => _store.Topics;

    /// <summary>The part of the state that describes topics.</summary>
    internal TopicState Topics => _store.Topics;

    /// <summary>Keys that have a value.</summary>
    public int Count => _store.Entries.Count;

    /// <summary>
    /// Whether an edit was applied: from then on each value has a version, the index of the command that wrote it.
    /// </summary>
    public bool HasVersions => _store.HasVersions;

    /// <inheritdoc/>
    public LogIndex RestoredIndex => _restored;

    /// <summary>1: the edits. 2: sharding. 3: topics. 4: newer rules of their retention.</summary>
    public byte CommandVersion => CommandVersions.Newest;

    /// <inheritdoc/>
    public byte VersionOf(ReadOnlySpan<byte> command) => new StoreCommand(command).Version;

    /// <summary>True: 0 is the digest of no keys.</summary>
    public bool IsDigest(ulong digest) => true;

    /// <inheritdoc/>
    public Code Validate(ReadOnlySpan<byte> command, out string message)
    {
        var read = new StoreCommand(command);
        switch (read.Part)
        {
            case StorePart.Shards:
                return ShardMachine.Validate(command, out message);
            case StorePart.Topics:
                return _topics.Validate(read, out message);
            case StorePart.None:
                message = KvCommandView.Objection(command);
                return Code.BadRequest;
        }
        if (!read.View.IsWrite && read.Operation != Operation.Get)
        {
            message = "this command must be sent as a read";
            return Code.BadRequest;
        }
        if (read.IsTransaction && _topics.Validate(read, out message) is not Code.Ok and var refusal)
            return refusal;
        return read.Operation == Operation.Edit
            ? CheckSteps(command, out message)
            : CheckLengths(read.Key, read.View.Value, out message);
    }

    /// <inheritdoc/>
    public int ExpectsAhead => _store.Entries.Count < _options.LookaheadEntriesMin ? 0 : KvLookahead.Distance;

    /// <inheritdoc/>
    public void Expect(ReadOnlySpan<byte> command)
    {
        if (KvCommandView.TryRead(command, out KvCommandView view))
            _store.Entries.Expect(view.Key);
    }

    /// <inheritdoc/>
    public Code Apply(LogIndex index, long timeMicros, ReadOnlySpan<byte> command, IBufferWriter<byte> response)
    {
        _store.TimeMicros = timeMicros;
        var read = new StoreCommand(command);
        if (!_shards.BeginWrite(read, response))
            return Code.Refused;
        switch (read.Part)
        {
            case StorePart.Shards:
                return _shards.Apply(index, command, response);
            case StorePart.Topics:
                return _topics.Apply(index, read, response);
            case StorePart.None:
                return Code.BadRequest;
        }
        KvCommandView view = read.View;
        switch (view.Operation)
        {
            case Operation.Set:
                _store.Set(index, view.Key, view.Value);
                return Code.Ok;
            case Operation.Delete:
                return Delete(view.Key) ? Code.Ok : Code.NotFound;
            case Operation.CompareAndSet:
            case Operation.Increment:
                return Change(index, view, response);
            case Operation.Get:
                return Get(view.Key, response);
            case Operation.Edit:
                return read.IsTransaction
                    ? _topics.Apply(index, read, response)
                    : _editor.Apply(index, command, response);
            default:
                return Code.BadRequest;
        }
    }

    /// <inheritdoc/>
    public Code Query(ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
    {
        var read = new StoreCommand(query);
        Code code = _shards.BeginRead(read, response, out message);
        if (code != Code.Ok)
            return code;
        switch (read.Part)
        {
            case StorePart.Shards:
                return _shards.Query(read, response, out message);
            case StorePart.Topics:
                return _topics.Query(read, response, out message);
            case StorePart.None:
                message = KvCommandView.Objection(query);
                return Code.BadRequest;
        }
        KvCommandView view = read.View;
        if (view.IsWrite)
        {
            message = "a read cannot change the store; send this as a write";
            return Code.BadRequest;
        }
        code = CheckLengths(view.Key, view.Value, out message);
        if (code != Code.Ok)
            return code;
        return view.Operation switch
        {
            Operation.Read => _scan.Read(view.Key, response),
            Operation.Scan => _scan.Next(query, view.Key, response, out message),
            Operation.List => _listings.List(query, view.Key, response),
            Operation.ReadMany => _listings.ReadMany(query, view.Key, response, out message),
            _ => Get(view.Key, response),
        };
    }

    /// <inheritdoc/>
    public Code QueryAt(long timeMicros, ReadOnlySpan<byte> query, IBufferWriter<byte> response, out string message)
    {
        // The time of the last command is replicated state, which a query must not change.
        long applied = _store.TimeMicros;
        _store.TimeMicros = Math.Max(applied, timeMicros);
        try
        {
            return Query(query, response, out message);
        }
        finally
        {
            _store.TimeMicros = applied;
        }
    }

    /// <inheritdoc/>
    public IReadOnlyList<byte[]> Due(long timeMicros)
    {
        var due = new List<int>();
        _store.FindDue(timeMicros, DueCommandsMax * KvEditView.ExpiriesMax, due);
        List<byte[]> commands = [];
        _topics.AddDue(timeMicros, commands);
        if (_store.Shards is null)
        {
            AddExpiries(due, commands);
            return commands;
        }
        // Readers of changes compute the version of a removal from the stamp.
        foreach (IGrouping<RouteStamp, int> alike in due.GroupBy(_shards.StampAt))
            AddExpiries([.. alike], commands, alike.Key);
        _shards.AddDue(commands);
        return commands;
    }

    private void AddExpiries(List<int> due, List<byte[]> commands, RouteStamp? stamp = null)
    {
        (int from, int bytes) = (0, 0);
        for (int i = 0; i < due.Count; i++)
        {
            int length = _store.Entries.At(due[i]).KeyLength;
            if (i > from && (i - from == KvEditView.ExpiriesMax || bytes + length > DueBytesMax))
            {
                Add(due.GetRange(from, i - from));
                (from, bytes) = (i, 0);
            }
            bytes += length;
        }
        if (due.Count > 0)
            Add(due.GetRange(from, due.Count - from));

        void Add(List<int> places)
        {
            byte[] command = KvEditor.Expire(_store.Entries, places);
            commands.Add(stamp?.AddTo(command) ?? command);
        }
    }

    /// <summary>
    /// Puts an entry in place before the first command is applied: the base on which the log builds, which
    /// must be the same on every replica.
    /// </summary>
    public void Load(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) => _store.Set(LogIndex.Zero, key, value);

    /// <inheritdoc/>
    public IStateSnapshot BeginSnapshot() => _store.BeginSnapshot();

    /// <inheritdoc/>
    public void Restore(LogIndex index, SnapshotRestore snapshot)
    {
        _store.Restore(snapshot);
        _scan.BeginAnew();
        _shards.BeginAnew();
        _sessions = SessionTable.Of(snapshot);
        _restored = index;
    }

    /// <inheritdoc/>
    public SessionTable RestoredSessions() => _sessions;

    /// <summary>Digest of keys and values alone, computed over all: for who makes them of changes of keys.</summary>
    internal ulong DigestOfValues()
    {
        KvTable entries = _store.Entries;
        ulong digest = 0;
        for (int place = 0; place < entries.PlacesUntil; place++)
        {
            if (entries.At(place).IsTaken && !_store.IsHidden(place))
                digest += KvDigest.OfEntry(entries.KeyAt(place), entries.ValueAt(place));
        }
        return digest;
    }

    private Code CheckSteps(ReadOnlySpan<byte> command, out string message)
    {
        message = "";
        var steps = new KvEditReader(command);
        while (steps.Read())
        {
            Code code = CheckLengths(steps.Step.Key, steps.Step.Value, out message);
            if (code != Code.Ok)
                return code;
        }
        return Code.Ok;
    }

    private Code CheckLengths(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, out string message)
    {
        message = "";
        if (key.Length > _options.KeyBytesMax)
        {
            message = $"the key has {key.Length} bytes and the limit is {_options.KeyBytesMax}; "
                + "use a shorter key or start the replicas with a higher -keymax";
        }
        else if (value.Length > _options.ValueBytesMax)
        {
            message = $"the value has {value.Length} bytes and the limit is {_options.ValueBytesMax}; "
                + "split the value or start the replicas with a higher -valuemax";
        }
        return message.Length == 0 ? Code.Ok : Code.TooLarge;
    }

    private Code Get(ReadOnlySpan<byte> key, IBufferWriter<byte> response)
    {
        int place = _store.Find(key);
        if (place < 0)
            return Code.NotFound;
        response.Write(_store.Entries.ValueAt(place));
        return Code.Ok;
    }

    private Code Change(LogIndex index, KvCommandView command, IBufferWriter<byte> response)
    {
        int place = _store.Find(command.Key);
        ReadOnlySpan<byte> current = place < 0 ? default : _store.Entries.ValueAt(place);
        Span<byte> number = stackalloc byte[RelativeCommand.NumberBytesMax];
        if (!RelativeCommand.TryApply(command, place >= 0, current, number, out int length))
        {
            response.Write(current);
            return Code.ConditionFailed;
        }
        if (command.HasValue)
        {
            _store.Set(index, command.Key, command.Value);
            return Code.Ok;
        }
        // A counter stays what it was made as.
        KvAttributes attributes = place < 0 ? default : _store.Entries.ReadAttributes(place);
        _store.Set(index, command.Key, number[..length], attributes.Flags, attributes.ExpiresMs);
        response.Write(number[..length]);
        return Code.Ok;
    }

    // What has expired goes, too, but was not there.
    private bool Delete(ReadOnlySpan<byte> key)
    {
        int place = _store.Entries.Find(key);
        if (place < 0)
            return false;
        bool isDue = _store.IsDue(place);
        _store.Remove(place);
        return !isDue;
    }
}
