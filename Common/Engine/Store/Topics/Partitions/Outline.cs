using Chorus.Common.Log;
using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Consecutive batches of a partition, which a leader trims together.</summary>
/// <param name="End">The offset after them.</param>
/// <param name="Bytes">Their length.</param>
/// <param name="FirstMicros">The time of the first.</param>
/// <param name="LastMicros">The time of the last.</param>
/// <param name="Unread">Their extent, if they are all of it that has no outline; null if they are from one.</param>
internal readonly record struct BatchRun(
    ulong End, int Bytes, long FirstMicros, long LastMicros, Extent? Unread = null);

/// <summary>The sizes and times within an extent, which only its file knows.</summary>
/// <param name="Runs">In order. A few hundred at most, since they get longer with their distance from the end.</param>
/// <param name="Bytes">How much of the extent they cover.</param>
/// <param name="UntilMicros">What the extent gets later is not older than this.</param>
internal sealed record Outline(List<BatchRun> Runs, int Bytes, long UntilMicros)
{
    // A run has at most this fraction of the bytes, and of the time, that follow it.
    private const int Resolution = 16;

    /// <summary>Reads the file of an extent; null if it is damaged. Blocks.</summary>
    public static Outline? Read(IStorage storage, ExtentInfo extent, long untilMicros)
    {
        List<BatchRun> runs = [];
        (ExtentKey key, ulong next, int left) = (ExtentKey.Of(extent), extent.First, (int)extent.Bytes);
        while (left > 0)
        {
            int before = left;
            ReadOnlySpan<byte> rest = ExtentReader.ReadPiece(storage, key, extent.Bytes - left, left).Span;
            for (; new BatchFrame(rest) is var batch && batch.IsValid(key, next); rest = rest[batch.Length..])
            {
                (next, left) = (batch.End, left - batch.Length);
                if (runs is [.., var run] && run.Bytes + batch.Length <= left / Resolution
                    && batch.TimeMicros - run.FirstMicros <= (extent.LastMicros - batch.TimeMicros) / Resolution)
                    runs[^1] = new(next, run.Bytes + batch.Length, run.FirstMicros, batch.TimeMicros);
                else
                    runs.Add(new(next, batch.Length, batch.TimeMicros, batch.TimeMicros));
            }
            if (left == before)
                return null;
        }
        return new Outline(runs, (int)extent.Bytes, untilMicros);
    }
}
