using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Puts the bytes of an extent together from its message file and from the segments that its list names. Nothing is
/// verified here, and a file that cannot be read counts as missing.
/// </summary>
/// <remarks>
/// It needs no lock, and so also works in another process. A batch is in the message file before its place or its
/// segment goes, and that file is read last. The list is read only once, so an instance does not see the batches that
/// are added after its first read.
/// </remarks>
internal sealed class ExtentBytes(IStorage storage, ExtentKey key, bool isCold = false) : IDisposable
{
    // Consecutive batches are mostly in the same segment.
    private (SegmentLink Link, IStorageFile File)? _segment;
    private IStorageFile? _file;
    private List<BatchPlace>? _places;

    /// <summary>How much of the extent is there without a gap, judged by the lengths of the files.</summary>
    public long MeasureLength()
    {
        List<BatchPlace> places = BatchPlace.ReadList(storage, key) ?? [];
        Dictionary<SegmentLink, long> lengths = places.Select(place => place.Link).Distinct()
            .ToDictionary(link => link, link => LengthOf(storage, link.FileName));
        BatchPlace? lost = places.Find(place => place.SegmentEnd > lengths[place.Link] && !IsInFile(place));
        return Math.Min(BatchPlace.Reach(LengthOf(storage, key.FileName), places), lost?.Position ?? long.MaxValue);
    }

    /// <summary>The length of a file; 0 if it is missing.</summary>
    public static long LengthOf(IStorage storage, string name)
    {
        try
        {
            if (!storage.Exists(name))
                return 0;
            using IStorageFile file = storage.Open(name, writable: false);
            return file.Length;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return 0;
        }
    }

    /// <summary>Opens a file for reading, perhaps past the system's cache; null if it is missing.</summary>
    public static IStorageFile? OpenIfPresent(IStorage storage, string name, bool isCold)
    {
        if (!isCold)
            return storage.OpenIfPresent(name);
        return storage.Exists(name) ? storage.OpenCold(name) : null;
    }

    /// <summary>Reads a part of the extent. Gaps before a place are read as zeros.</summary>
    /// <returns>The length that was read.</returns>
    public int Read(long position, Span<byte> into)
    {
        int done = 0;
        bool goesOn = false;
        _places ??= BatchPlace.ReadList(storage, key, isCold);
        foreach (BatchPlace place in _places ?? [])
        {
            goesOn |= place.Position >= position + into.Length;
            if (!place.Overlaps(position + done, into.Length - done))
                continue;
            int from = (int)Math.Max(place.Position - position, done);
            int until = (int)Math.Min(place.End - position, into.Length);
            if (!TryRead(place, (int)(position + from - place.Position), into[from..until]))
                continue;
            Span<byte> before = into[done..from];
            before[ReadFile(position + done, before)..].Clear();
            done = until;
        }
        done += ReadFile(position + done, into[done..]);
        if (!goesOn)
            return done;
        into[done..].Clear();
        return into.Length;
    }

    /// <summary>Reads a part of the message file alone.</summary>
    /// <returns>The length that was read.</returns>
    public int ReadFile(long position, Span<byte> into)
    {
        try
        {
            if (into.IsEmpty)
                return 0;
            _file ??= OpenIfPresent(storage, key.FileName, isCold);
            return _file?.Read(position, into) ?? 0;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return 0;
        }
    }

    /// <summary>Reads a part of a batch from its place; false if the segment lacks that.</summary>
    public bool TryRead(BatchPlace place, int skippedBytes, Span<byte> into)
    {
        ReadOnlySpan<byte> header = place.Header.AsSpan(Math.Min(skippedBytes, BatchFrame.HeaderBytes));
        header = header[..Math.Min(header.Length, into.Length)];
        header.CopyTo(into);
        Span<byte> messages = into[header.Length..];
        long position = place.SegmentPosition + (long)Math.Max(0, skippedBytes - BatchFrame.HeaderBytes);
        try
        {
            return Open(place.Link).Read(position, messages) == messages.Length;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }

    public void Dispose()
    {
        CloseSegment();
        _file?.Dispose();
    }

    private void CloseSegment()
    {
        _segment?.File.Dispose();
        _segment = null;
    }

    // A power failure can bring back a place whose batch was copied, and whose segment is gone.
    private bool IsInFile(BatchPlace place)
    {
        Span<byte> header = stackalloc byte[BatchFrame.HeaderBytes];
        return ReadFile(place.Position, header) == header.Length && header.SequenceEqual(place.Header);
    }

    private IStorageFile Open(SegmentLink link)
    {
        if (_segment?.Link == link)
            return _segment.Value.File;
        CloseSegment();
        _segment = (link, storage.OpenToRead(link.FileName));
        // The system may keep stale pages of a file that is read through its cache while it is written past it.
        if (isCold || SegmentWriter.WritesPastCache(_segment.Value.File.Length))
        {
            CloseSegment();
            _segment = (link, storage.OpenCold(link.FileName));
        }
        return _segment.Value.File;
    }
}
