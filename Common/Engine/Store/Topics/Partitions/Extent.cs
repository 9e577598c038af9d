using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Consecutive batches of a partition: the content of one file. Only the last of a partition grows.</summary>
internal sealed class Extent(ExtentKey key) : TopicEntry
{
    // 0 as long as the time of the last batch is the highest.
    private long _highestTimeMs;

    /// <summary>Names the file.</summary>
    public ExtentKey Key => key;

    /// <summary>The offset after its last message.</summary>
    public ulong End { get; set; } = key.First;

    /// <summary>Its length.</summary>
    public int Bytes { get; set; }

    /// <summary>See <see cref="BatchFrame.AddToHash"/>.</summary>
    public ulong Hash { get; set; }

    /// <summary>The time of its first batch.</summary>
    public long FirstMicros { get; set; }

    /// <summary>The time of its last batch.</summary>
    public long LastMicros { get; set; }

    /// <summary>The highest time of its messages; see <see cref="TimeSearch"/>.</summary>
    public long HighestTimeMs => _highestTimeMs == 0 ? LastMicros / 1_000 : _highestTimeMs;

    /// <summary>What this node has read of its file. Not replicated, and unknown to <c>Apply</c>.</summary>
    public Outline? Outline { get; set; }

    /// <summary>The extent of a description.</summary>
    public static Extent Of(ExtentInfo info, long highestTimeMs = 0) => new(ExtentKey.Of(info))
    {
        _highestTimeMs = highestTimeMs,
        End = info.End,
        Bytes = (int)info.Bytes,
        Hash = info.Hash,
        FirstMicros = info.FirstMicros,
        LastMicros = info.LastMicros,
    };

    /// <summary>What <see cref="HighestTimeMs"/> is for an extent of some valid batches.</summary>
    public static long HighestTimeMsOf(ReadOnlySpan<byte> batches)
    {
        var extent = new Extent(default);
        while (!batches.IsEmpty)
        {
            var batch = new BatchFrame(batches);
            extent.NoteTimes(batch.Summary, batch.TimeMicros);
            extent.LastMicros = batch.TimeMicros;
            batches = batches[batch.Length..];
        }
        return extent.HighestTimeMs;
    }

    /// <summary>Notes the times of a valid batch, before it is appended.</summary>
    public void NoteTimes(in BatchSummary batch, long timeMicros)
    {
        long highest = Math.Max(Math.Max(HighestTimeMs, 1), batch.HighestTimeMs(timeMicros));
        _highestTimeMs = highest == timeMicros / 1_000 ? 0 : highest;
    }

    /// <summary>A copy of what it is now.</summary>
    public ExtentInfo Describe() => new()
    {
        Files = key.Files,
        Partition = (uint)key.Partition,
        First = key.First,
        End = End,
        Bytes = (uint)Bytes,
        Hash = Hash,
        FirstMicros = FirstMicros,
        LastMicros = LastMicros,
    };

    /// <inheritdoc/>
    public override TopicRecord ToRecord() => new() { Extent = Describe(), HighestTimeMs = _highestTimeMs };
}
