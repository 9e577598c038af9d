using Chorus.Common.Log;
using Chorus.Raft;

namespace Chorus.Bucket;

/// <summary>An object with consecutive records, as they stand in the log.</summary>
/// <param name="First">Index of the first record.</param>
/// <param name="Last">Index of the last record.</param>
/// <param name="TimeMicros">Time of the last record.</param>
/// <param name="Chain">Chain of the last record.</param>
/// <param name="Bytes">Its length.</param>
internal readonly record struct LogObject(ulong First, ulong Last, long TimeMicros, ulong Chain, int Bytes)
{
    public const string Folder = "log/";

    public string Key => ObjectKey.Of(Folder, Last, First, (ulong)TimeMicros, Chain, (ulong)Bytes);

    /// <summary>Reads <see cref="Key"/>; null for any other.</summary>
    public static LogObject? Parse(string key) =>
        ObjectKey.Parse(Folder, key)
            is [var last, > 0 and var first, var time, var chain, <= int.MaxValue and var bytes]
        && first <= last
            ? new LogObject(first, last, (long)time, chain, (int)bytes)
            : null;

    /// <summary>Describes records; null if they are damaged or do not continue each other.</summary>
    public static LogObject? Of(ReadOnlySpan<byte> records, ulong first)
    {
        var reader = new RecordReader(records, new LogIndex(first), verify: true);
        RecordHeader? last = null;
        while (reader.Read())
            last = reader.Header;
        return reader.Error is null && last is { } end
            ? new LogObject(first, end.Index.Value, end.TimeMicros, end.Chain, records.Length)
            : null;
    }

    /// <summary>Whether it leads beyond another object without a hole.</summary>
    public bool Continues(LogObject other) => First <= other.Last + 1 && Last >= other.Last;

    /// <summary>Downloads and verifies it; null if it is missing or damaged.</summary>
    public byte[]? Read(IBucket folder) => folder.Get(Key) is { } bytes && Of(bytes, First) == this ? bytes : null;

    /// <summary>The same into a buffer of its length; false if it is missing or damaged.</summary>
    public bool TryRead(IBucket folder, Memory<byte> into) => folder.TryRead(Key, into) && Of(into.Span, First) == this;

    /// <summary>Its records from an index on.</summary>
    public ReadOnlySpan<byte> From(ReadOnlySpan<byte> records, ulong index) => index <= First
        ? records
        : RecordSlice.Of(records, new LogIndex(First), new LogIndex(index), new LogIndex(Last + 1));
}
