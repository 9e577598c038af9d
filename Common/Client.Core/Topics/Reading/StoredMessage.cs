using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A message in a page, not parsed yet.</summary>
/// <param name="TopicId">The id of its topic.</param>
/// <param name="Partition">Its partition.</param>
/// <param name="Offset">Its offset.</param>
/// <param name="TimeMicros">The time of its record.</param>
/// <param name="Bytes">A serialized <see cref="TopicMessage"/>.</param>
internal readonly record struct StoredMessage(
    ulong TopicId, int Partition, long Offset, long TimeMicros, ReadOnlyMemory<byte> Bytes)
{
    /// <summary>Whether it was read from a compacted topic.</summary>
    public bool IsCompacted { get; init; }

    /// <summary>Whether it has a key and no value, which deletes that key from a compacted topic.</summary>
    public bool IsTombstone => MessageBatch.TryGetKey(Bytes.Span, out _, out bool hasValue) && !hasValue;

    /// <summary>A field of the message, in place; null if it is absent.</summary>
    public ReadOnlyMemory<byte>? Field(int number)
    {
        ReadOnlyMemory<byte>? found = null;
        for (var fields = new WireReader(Bytes.Span); fields.Read();)
        {
            if (fields.Field == number)
                found = Slice(Bytes, fields.Bytes);
        }
        return found;
    }

    /// <summary>The memory of a span that lies within other memory.</summary>
    public static ReadOnlyMemory<byte> Slice(ReadOnlyMemory<byte> whole, ReadOnlySpan<byte> part) =>
        whole.Span.Overlaps(part, out int start) ? whole.Slice(start, part.Length) : default;
}
