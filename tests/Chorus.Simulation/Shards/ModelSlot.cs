using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Google.Protobuf;

namespace Chorus.Simulation.Shards;

/// <summary>
/// The keys of one slot in a store that is not sharded, with every state that they have had. It gets each write when
/// the first replica of any group applies it.
/// </summary>
internal sealed class ModelSlot
{
    private readonly KvStateMachine _store = new(new KvStateMachineOptions { SegmentBytesMax = 256 });
    private readonly List<KvEntries> _states = [new()];
    private readonly byte[] _readAll;
    private long _timeMicros;

    public ModelSlot(string tag, int keys)
    {
        // The tag comes last, so that the keys of all slots alternate in a listing.
        Keys = [.. Enumerable.Range(0, keys).Select(i => ByteString.CopyFromUtf8($"k{i}{{{tag}}}"))];
        Number = ShardSlots.Of(Keys[0].Span);
        _readAll = new KvCommand
        {
            Operation = KvCommand.Types.Operation.ReadMany,
            Key = Keys[0],
            MoreKeys = { Keys.Skip(1) },
        }.ToByteArray();
    }

    public int Number { get; }

    public IReadOnlyList<ByteString> Keys { get; }

    /// <summary>Number of the present state.</summary>
    public int State => _states.Count - 1;

    /// <summary>Its entries, expired or not.</summary>
    public int Count => _store.Count;

    /// <summary>The version of its last write.</summary>
    public ulong Version { get; private set; }

    /// <summary>The groups that have served it, in order.</summary>
    public List<SimulatedGroup> Servers { get; } = [];

    /// <summary>Applies a client's write, which a group has applied with this version.</summary>
    public (Code Code, byte[] Answer) Write(ulong version, long timeMicros, ReadOnlySpan<byte> command)
    {
        if (version <= Version)
            throw new Violation("versions never fall", $"slot {Number} has version {version} after {Version}");
        Version = version;
        return Apply(version, timeMicros, command);
    }

    /// <summary>Removes a key that a group has found expired.</summary>
    public void Expire(ByteString key, long timeMicros)
    {
        if (Apply(Version, timeMicros, Edit(key, KvEdit.Expire)).Answer is not [(byte)'1'])
            throw new Violation("a key expires once", $"{key.ToStringUtf8()} is not there, or has not expired");
    }

    /// <summary>Its time advances. The first call also begins to count versions, as any edit does.</summary>
    public void Pass(ulong index, long timeMicros) => Apply(index, timeMicros, Edit(Keys[0], KvEdit.Check));

    /// <summary>Whether the group that serves it holds the same entries.</summary>
    public bool IsEqualTo(KvStateMachine group, long timeMicros) =>
        ReadAll(group, timeMicros).SequenceEqual(ReadAll(_store, timeMicros));

    /// <summary>Whether some state from a number on satisfies a condition.</summary>
    public bool HasBeen(int from, Func<KvEntries, bool> holds) => _states.Skip(from).Any(holds);

    /// <summary>The states from a number on, for a report.</summary>
    public string Describe(int from) => string.Join(" | ", _states.Skip(from).Take(6));

    private static byte[] Edit(ByteString key, KvEdit edit) =>
        new KvCommand { Operation = KvCommand.Types.Operation.Edit, Key = key, Edit = edit }.ToByteArray();

    private (Code Code, byte[] Answer) Apply(ulong version, long timeMicros, ReadOnlySpan<byte> command)
    {
        if (timeMicros < _timeMicros)
            throw new Violation("the time of a slot never falls", $"slot {Number}: by {_timeMicros - timeMicros} us");
        _timeMicros = timeMicros;
        var answer = new ArrayBufferWriter<byte>();
        Code code = _store.Apply(new LogIndex(version), timeMicros, command, answer);
        _states.Add(KvEntries.Parser.ParseFrom(ReadAll(_store, timeMicros)));
        return (code, answer.WrittenSpan.ToArray());
    }

    private ReadOnlySpan<byte> ReadAll(KvStateMachine store, long timeMicros)
    {
        var answer = new ArrayBufferWriter<byte>();
        store.QueryAt(timeMicros, _readAll, answer, out _);
        return answer.WrittenSpan;
    }
}
