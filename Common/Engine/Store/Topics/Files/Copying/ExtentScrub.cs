using Chorus.Common.Replica;

namespace Chorus.Common.KeyValue;

/// <summary>The message files of a replica or a Logger, as an <see cref="ExtentScrub"/> sees them.</summary>
internal interface IScrubbedFiles
{
    /// <summary>Writes them.</summary>
    ExtentWriter Writer { get; }

    /// <summary>All extents with their lengths, the most urgent first.</summary>
    IEnumerable<(ExtentKey Key, int Bytes)> ListExtents();

    /// <summary>What a file must hold by now. It has no messages if only its length is known.</summary>
    ExtentPrefix ContentOf(ExtentKey key);

    /// <summary>A file of which only the length was known is valid, and holds this.</summary>
    void NoteRead(ExtentPrefix content)
    {
    }

    /// <summary>A file is not what it should be.</summary>
    void NoteDamaged(ExtentKey key);
}

/// <summary>Looks for damage in message files that no read has met. Used by one thread.</summary>
/// <remarks>
/// Two passes run side by side. One compares the lengths of some files in every fourth step, which soon finds a file
/// that was deleted or cut. The other reads the files from the disk, and pauses when it has read them all. Neither
/// repairs anything. See "Gaps and damage" in docs/design/copying.md.
/// </remarks>
internal sealed class ExtentScrub(
    IScrubbedFiles files, DiskRunner disk, IClock clock, long stepMicros, long pauseMicros)
{
    // The length of an extent takes some twenty system calls, so a routine pass is spread over many checks.
    private const int ChecksPerPass = 100;
    private const int LengthsMin = 32;
    private const int LengthsMax = 256;
    private const int StepBytes = 4 << 20;

    private Queue<ExtentKey> _unmeasured = new();
    private Queue<(ExtentKey Key, int Bytes)> _unread = new();
    private long _measureAtMicros = clock.MonotonicMicros + (4 * stepMicros);
    private long _readAtMicros = clock.MonotonicMicros + (40 * stepMicros);
    private long _unreadBytes;
    private long _readingBytes;
    private int _lengthsPerCheck;

    // After a start, which does not compare all lengths, and after a loss, since files are seldom lost alone.
    private bool _suspectsLoss = true;
    private bool _isMeasuring;
    private bool _isHurried;

    /// <summary>The most files that one step reads, if they are small.</summary>
    public int FilesPerStep { get; init; } = 1;

    /// <summary>What the pass that <see cref="Hurry"/> began has not read yet.</summary>
    public long HurriedBytesLeft => _isHurried ? _unreadBytes + _readingBytes : 0;

    /// <summary>Begins a new pass over all files, without pauses.</summary>
    public void Hurry()
    {
        BeginPass();
        (_isHurried, _readAtMicros) = (true, 0);
    }

    /// <summary>Does what is due.</summary>
    public void Work()
    {
        long now = clock.MonotonicMicros;
        if (!_isMeasuring && now >= _measureAtMicros)
            Measure(now);
        _isHurried &= _unreadBytes + _readingBytes > 0;
        if (_readingBytes == 0 && now >= _readAtMicros)
            Read(now);
    }

    private void Measure(long now)
    {
        _measureAtMicros = now + (4 * stepMicros);
        if (_unmeasured.Count == 0)
        {
            _unmeasured = new(files.ListExtents().Select(extent => extent.Key));
            _lengthsPerCheck =
                _suspectsLoss ? LengthsMax : Math.Clamp(_unmeasured.Count / ChecksPerPass, LengthsMin, LengthsMax);
            _suspectsLoss = false;
        }
        List<ExtentPrefix> suspects = [];
        while (suspects.Count < _lengthsPerCheck && _unmeasured.TryDequeue(out ExtentKey key))
            suspects.Add(files.ContentOf(key));
        if (suspects.Count == 0)
            return;
        _isMeasuring = true;
        disk(() => suspects.RemoveAll(HasLength), _ =>
        {
            _isMeasuring = false;
            if (suspects.Count == 0)
                return;
            _suspectsLoss = true;
            _lengthsPerCheck = LengthsMax;
            suspects.ForEach(file => files.NoteDamaged(file.Key));
        });
    }

    // A message file with holes can have the full length without its list.
    private bool HasLength(ExtentPrefix file) => ExtentReader.LengthOf(files.Writer.Storage, file.Key) >= file.Bytes
        && !files.Writer.Places.IsListLost(file.Key);

    private void BeginPass()
    {
        _unread = new(files.ListExtents());
        _unreadBytes = _unread.Sum(file => (long)file.Bytes);
    }

    private void Read(long now)
    {
        if (_unread.Count == 0)
            BeginPass();
        bool hasFiles = _unread.Count > 0;
        List<ExtentPrefix> expected = [];
        while (expected.Count < FilesPerStep && _readingBytes < StepBytes && _unread.TryDequeue(out var next))
        {
            _unreadBytes -= next.Bytes;
            ExtentPrefix content = files.ContentOf(next.Key);
            _readingBytes += content.Bytes;
            if (content.Bytes > 0)
                expected.Add(content);
        }
        _readAtMicros = now + (hasFiles && _unread.Count == 0 ? pauseMicros : _isHurried ? 0 : stepMicros);
        if (expected.Count == 0)
            return;
        List<ExtentPrefix> found = [];
        disk(() => found = expected.ConvertAll(Verify), _ =>
        {
            _readingBytes = 0;
            foreach ((ExtentPrefix wanted, ExtentPrefix held) in expected.Zip(found))
                Compare(wanted, held);
        });
    }

    private ExtentPrefix Verify(ExtentPrefix file) => ExtentReader.Verify(files.Writer.Storage, file.Key, file.Bytes);

    private void Compare(ExtentPrefix wanted, ExtentPrefix held)
    {
        if (wanted.End == wanted.Key.First && held.Bytes == wanted.Bytes)
            files.NoteRead(held);
        else if (held != wanted)
            files.NoteDamaged(wanted.Key);
    }
}
