namespace Chorus.Bucket;

/// <summary>Measures for how long the oldest write that cannot be restored has been known. Thread-safe.</summary>
internal sealed class RestoreLag(long startMicros)
{
    // At the limit, further writes count as being as old as the last mark.
    private const int MarksMax = 4_096;

    private readonly Lock _lock = new();
    private readonly List<(ulong Commit, long AtMicros)> _marks = [(1, startMicros)];

    /// <summary>The lag; 0 if all that is committed can be restored.</summary>
    public long Measure(ulong commit, ulong restorable, long nowMicros)
    {
        lock (_lock)
        {
            if (_marks.Count == MarksMax)
                _marks[^1] = (Math.Max(commit, _marks[^1].Commit), _marks[^1].AtMicros);
            else if (_marks.Count == 0 || commit > _marks[^1].Commit)
                _marks.Add((commit, nowMicros));
            _marks.RemoveAll(mark => mark.Commit <= restorable);
            return _marks.Count == 0 ? 0 : nowMicros - _marks[0].AtMicros;
        }
    }
}
