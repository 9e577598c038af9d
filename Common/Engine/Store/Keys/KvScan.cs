using System.Buffers;
using System.Security.Cryptography;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Answers READ, and the SCAN that clients of 0.2.0 send.</summary>
/// <remarks>
/// The cursor of a scan is a number, so it goes through the places, some in each query. A key keeps its place: one that
/// is there all the time is found exactly once. Places differ between replicas, so the cursor names the replica's store
/// by a random number.
/// </remarks>
internal sealed class KvScan(KvStore store)
{
    private const int PlacesMax = 16 << 10;
    private const int AnswerBytes = 256 << 10;

    private uint _store = NewNumber();

    /// <summary>The places are others now.</summary>
    public void BeginAnew() => _store = NewNumber();

    /// <summary>Answers with one entry.</summary>
    public Code Read(ReadOnlySpan<byte> key, IBufferWriter<byte> response)
    {
        int place = store.Find(key);
        if (place < 0)
            return Code.NotFound;
        KvEntryWriter.Write(response, store, place, default);
        return Code.Ok;
    }

    /// <summary>Answers with the next entries of a scan.</summary>
    /// <param name="query">The query.</param>
    /// <param name="prefix">How the keys begin.</param>
    /// <param name="response">Where the answer goes.</param>
    /// <param name="message">Why there is none.</param>
    public Code Next(
        ReadOnlySpan<byte> query, ReadOnlySpan<byte> prefix, IBufferWriter<byte> response, out string message)
    {
        message = "";
        (ulong cursor, bool keysOnly) = (0, false);
        var fields = new WireReader(query);
        while (fields.Read())
        {
            if (fields is { Field: KvCommand.CursorFieldNumber, WireType: 0 })
                cursor = fields.Number;
            else if (fields is { Field: KvCommand.KeysOnlyFieldNumber, WireType: 0 })
                keysOnly = fields.Number != 0;
        }
        if (cursor != 0 && (uint)(cursor >> 32) != _store)
        {
            message = "the scan was started on another replica, or before a restart; start it again";
            return Code.Refused;
        }
        int place = (int)Math.Min((uint)cursor, int.MaxValue);
        int end = store.Entries.PlacesUntil;
        int until = (int)Math.Min(end, (long)place + PlacesMax);
        int length = 0;
        for (; place < until && length < AnswerBytes; place++)
        {
            if (!store.Entries.At(place).IsTaken)
                continue;
            ReadOnlySpan<byte> key = store.Entries.KeyAt(place);
            if (key.IsShownUnder(prefix) && !store.IsDue(place))
                length += KvEntryWriter.WriteNested(response, store, place, key, !keysOnly);
        }
        if (place < end)
        {
            Span<byte> next = response.GetSpan(16);
            response.Advance(
                WireWriter.WriteField(next, KvEntries.NextFieldNumber, ((ulong)_store << 32) | (uint)place));
        }
        return Code.Ok;
    }

    private static uint NewNumber() => (uint)RandomNumberGenerator.GetInt32(1, int.MaxValue);
}

/// <summary>Writes a <see cref="KvEntry"/> without an object.</summary>
internal static class KvEntryWriter
{
    private const int NumbersBytesMax = 64;

    /// <summary>Writes it as a message.</summary>
    /// <param name="into">Where to.</param>
    /// <param name="store">Has it.</param>
    /// <param name="place">Its place; -1: only the key is known, for there is no such entry.</param>
    /// <param name="key">The key; left out where empty.</param>
    public static void Write(IBufferWriter<byte> into, KvStore store, int place, ReadOnlySpan<byte> key)
    {
        Span<byte> numbers = stackalloc byte[NumbersBytesMax];
        numbers = numbers[..WriteNumbers(numbers, store, place)];
        WriteParts(into, key, place < 0 ? default : store.Entries.ValueAt(place), numbers);
    }

    /// <summary>
    /// Writes it as a part of <see cref="KvEntries"/>, with the beginning of a longer value, and returns its length.
    /// </summary>
    public static int WriteNested(
        IBufferWriter<byte> into, KvStore store, int place, ReadOnlySpan<byte> key, bool withValue,
        int valueBytesMax = int.MaxValue)
    {
        Span<byte> numbers = stackalloc byte[NumbersBytesMax];
        int numbersBytes = WriteNumbers(numbers, store, place);
        ReadOnlySpan<byte> value = withValue ? store.Entries.ValueAt(place) : default;
        if (value.Length > valueBytesMax)
        {
            numbersBytes +=
                WireWriter.WriteField(numbers[numbersBytes..], KvEntry.WholeBytesFieldNumber, (ulong)value.Length);
            value = value[..valueBytesMax];
        }
        int length = WireWriter.FieldLength(key.Length) + WireWriter.FieldLength(value.Length) + numbersBytes;
        into.Advance(WireWriter.WriteDelimiter(into.GetSpan(8), KvEntries.EntriesFieldNumber, length));
        WriteParts(into, key, value, numbers[..numbersBytes]);
        return length;
    }

    private static void WriteParts(
        IBufferWriter<byte> into, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value, ReadOnlySpan<byte> numbers)
    {
        into.Advance(WireWriter.WriteField(into.GetSpan(key.Length + 8), KvEntry.KeyFieldNumber, key));
        into.Advance(WireWriter.WriteField(into.GetSpan(value.Length + 8), KvEntry.ValueFieldNumber, value));
        into.Write(numbers);
    }

    private static int WriteNumbers(Span<byte> into, KvStore store, int place)
    {
        if (place < 0)
            return 0;
        KvAttributes attributes = store.Entries.ReadAttributes(place);
        int at = WireWriter.WriteField(into, KvEntry.VersionFieldNumber, store.VersionAt(place));
        at += WireWriter.WriteField(into[at..], KvEntry.FlagsFieldNumber, attributes.Flags);
        at += WireWriter.WriteField(into[at..], KvEntry.ExpiresMsFieldNumber, (ulong)attributes.ExpiresMs);
        long left = attributes.ExpiresMs == 0 ? 0 : Math.Max(0, attributes.ExpiresMs - (store.TimeMicros / 1_000));
        return at + WireWriter.WriteField(into[at..], KvEntry.LeftMsFieldNumber, (ulong)left);
    }
}
