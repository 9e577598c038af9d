using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>Remembers which records hold the newest batches. Needs the lock of its <see cref="IMessageSource"/>.
/// </summary>
/// <remarks>
/// It has two generations, and forgets the older one when the newer one is full. A batch that is forgotten travels as
/// bytes. Nothing is stored, so after a restart a replica knows only the batches that it has applied again.
/// </remarks>
internal sealed class BatchOrigins
{
    /// <summary>The size of a generation. Both together take 6 MiB, and up to twice that with spare capacity.</summary>
    public const int BatchesMax = 128 << 10;

    // The list of an extent takes as much memory as so many batches.
    private const int BatchesPerList = 6;

    private Dictionary<ExtentKey, List<Origin>> _newer = [];
    private Dictionary<ExtentKey, List<Origin>> _older = [];
    private int _count;

    /// <summary>Notes the record of the batch at a position of an extent.</summary>
    public void Add(ExtentKey key, int position, BatchSource source)
    {
        if (_count >= BatchesMax)
        {
            _older = _newer;
            _newer = [];
            _count = 0;
        }
        if (!_newer.TryGetValue(key, out List<Origin>? origins))
        {
            origins = [];
            _newer[key] = origins;
            _count += BatchesPerList;
        }
        // A Logger may get a batch again that it could not write.
        if (origins.Count > 0 && origins[^1].Position >= position)
            return;
        origins.Add(new Origin(position, source));
        _count++;
    }

    /// <summary>The record of the batch at a position of an extent; the default if it is not known.</summary>
    public BatchSource Find(ExtentKey key, int position) =>
        Find(_newer, key, position) ?? Find(_older, key, position) ?? default;

    private static BatchSource? Find(Dictionary<ExtentKey, List<Origin>> generation, ExtentKey key, int position)
    {
        if (!generation.TryGetValue(key, out List<Origin>? origins))
            return null;
        Origin found = origins[origins.FindFloor((ulong)position, static origin => (ulong)origin.Position)];
        return found.Position == position ? found.Source : null;
    }

    private readonly record struct Origin(int Position, BatchSource Source);
}
