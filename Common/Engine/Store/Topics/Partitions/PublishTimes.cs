namespace Chorus.Common.KeyValue;

/// <summary>
/// When the messages of a partition were published, to about a tenth of their age. An extent may span hours, which is
/// too coarse for the age of a job. Not replicated, and lost at a restart.
/// </summary>
internal sealed class PublishTimes
{
    private const int MarksMax = 128;
    private const long SpacingMicros = 1_000_000;

    private readonly List<(ulong Offset, long TimeMicros)> _marks = [];

    /// <summary>A batch begins at an offset.</summary>
    public void Note(ulong offset, long timeMicros)
    {
        if (_marks is [.., var last] && timeMicros - last.TimeMicros < SpacingMicros)
            return;
        _marks.Add((offset, timeMicros));
        if (_marks.Count > MarksMax)
            _marks.RemoveAt(Enumerable.Range(1, _marks.Count - 2).MinBy(ErrorWithout));

        double ErrorWithout(int i) =>
            (double)(_marks[i + 1].TimeMicros - _marks[i - 1].TimeMicros) / (timeMicros - _marks[i].TimeMicros);
    }

    /// <summary>A time at or before that of a message; 0 if none is known.</summary>
    public long NotAfter(ulong offset) => _marks.FindLast(mark => mark.Offset <= offset).TimeMicros;
}
