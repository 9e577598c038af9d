using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>
/// One group's answer to a LIST, read in place, so that the pages of several groups can be merged without an object for
/// each key.
/// </summary>
internal sealed class ListedPage
{
    private readonly ReadOnlyMemory<byte> _slots;
    private ReadOnlyMemory<byte> _unread;

    /// <summary>Takes a serialized <see cref="KvEntries"/>, and stands before its first entry.</summary>
    /// <exception cref="InvalidDataException">It is malformed.</exception>
    public ListedPage(ReadOnlyMemory<byte> page)
    {
        _unread = page;
        Length = page.Length;
        var fields = new WireReader(page.Span);
        while (fields.Read())
        {
            if (fields is { Field: KvEntries.NextAfterFieldNumber, IsDelimited: true })
                NextAfter = ByteString.CopyFrom(fields.Bytes);
            else if (fields is { Field: KvEntries.SlotsFieldNumber, IsDelimited: true })
                _slots = ValueOf(page, fields);
        }
        if (fields.IsMalformed)
            throw new InvalidDataException("a group has sent a malformed page of keys");
    }

    /// <summary>The bytes of the whole page.</summary>
    public int Length { get; }

    /// <summary>See <see cref="KvEntries.NextAfter"/>.</summary>
    public ByteString NextAfter { get; } = ByteString.Empty;

    /// <summary>The present entry with its tag and length; empty after the last.</summary>
    public ReadOnlyMemory<byte> Entry { get; private set; }

    /// <summary>The key of that entry.</summary>
    public ReadOnlyMemory<byte> Key { get; private set; }

    /// <summary>The length of its value.</summary>
    public int ValueBytes { get; private set; }

    /// <summary>Whether the group served a slot when it made the page.</summary>
    public bool Covers(int slot) => _slots.Length > slot / 8 && (_slots.Span[slot / 8] >> (slot % 8) & 1) != 0;

    /// <summary>Goes to the next entry; false after the last.</summary>
    public bool MoveNext()
    {
        for (var fields = new WireReader(_unread.Span); fields.Read(); fields = new WireReader(_unread.Span))
        {
            Entry = _unread[..fields.Position];
            _unread = _unread[fields.Position..];
            if (fields is not { Field: KvEntries.EntriesFieldNumber, IsDelimited: true })
                continue;
            ReadEntry(ValueOf(Entry, fields));
            return true;
        }
        Entry = default;
        return false;
    }

    private static ReadOnlyMemory<byte> ValueOf(ReadOnlyMemory<byte> message, in WireReader field) =>
        message[(field.Position - field.Bytes.Length)..field.Position];

    private void ReadEntry(ReadOnlyMemory<byte> entry)
    {
        Key = default;
        ValueBytes = 0;
        for (var fields = new WireReader(entry.Span); fields.Read();)
        {
            if (fields is { Field: KvEntry.KeyFieldNumber, IsDelimited: true })
                Key = ValueOf(entry, fields);
            else if (fields is { Field: KvEntry.ValueFieldNumber, IsDelimited: true })
                ValueBytes = fields.Bytes.Length;
        }
    }
}
