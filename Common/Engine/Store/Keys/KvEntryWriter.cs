using System.Buffers;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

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
