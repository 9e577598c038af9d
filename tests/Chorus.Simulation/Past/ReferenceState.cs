using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Google.Protobuf;

namespace Chorus.Simulation.Past;

/// <summary>The real state machine, replayed from the first command of a cluster on.</summary>
internal sealed class ReferenceState(AppliedLog applied)
{
    private int _count;

    public KvStateMachine Store { get; } = new();

    /// <summary>The command that comes next; null at the end.</summary>
    public (ulong Index, long TimeMicros)? Next => _count < applied.Order.Count ? applied.Order[_count] : null;

    public byte[] NextCommand => applied.TryGet(Next!.Value.Index, out AppliedLog.Applied known) ? known.Command : [];

    /// <summary>Compares an answer with entries of the state machine.</summary>
    /// <remarks>Before <paramref name="versionsFrom"/>, a version was not the index of the write.</remarks>
    public static void Compare(IEnumerable<KvEntry> answer, IEnumerable<KvEntry> right, ulong versionsFrom, string what)
    {
        string TextOf(IEnumerable<KvEntry> entries) => string.Join(", ", entries.Select(
            entry => $"{entry.Key.ToStringUtf8()}={Convert.ToHexString(entry.Value.Span)} flags {entry.Flags} expires "
                + $"{entry.ExpiresMs} version {(versionsFrom == 0 ? 0 : Math.Max(entry.Version, versionsFrom))}"));
        (string given, string expected) = (TextOf(answer), TextOf(right));
        if (given != expected)
            throw new Violation("the past is what a read returned", $"{what} is [{given}], and was [{expected}]");
    }

    public Code ApplyNext()
    {
        (ulong index, long timeMicros) = Next!.Value;
        Code code = Store.Apply(new LogIndex(index), timeMicros, NextCommand, new ArrayBufferWriter<byte>());
        _count++;
        return code;
    }

    /// <summary>What a listing returns at a time, also of slots that are not served.</summary>
    public List<KvEntry> EntriesAt(long timeMicros)
    {
        KvTable table = Store.Keys.Entries;
        List<KvEntry> entries = [];
        for (int place = 0; place < table.PlacesUntil; place++)
        {
            if (!table.At(place).IsTaken || table.ReadAttributes(place).IsDue(timeMicros))
                continue;
            var bytes = new ArrayBufferWriter<byte>();
            KvEntryWriter.Write(bytes, Store.Keys, place, table.KeyAt(place));
            entries.Add(KvEntry.Parser.ParseFrom(bytes.WrittenSpan));
        }
        entries.Sort((one, other) => one.Key.Span.SequenceCompareTo(other.Key.Span));
        return entries;
    }

    /// <summary>The value and expiry of a key as it is stored, expired or not.</summary>
    public (ByteString Value, long ExpiresMs)? Stored(ByteString key)
    {
        KvTable table = Store.Keys.Entries;
        int place = table.Find(key.Span);
        return place < 0 ? null : (ByteString.CopyFrom(table.ValueAt(place)), table.ReadAttributes(place).ExpiresMs);
    }
}
