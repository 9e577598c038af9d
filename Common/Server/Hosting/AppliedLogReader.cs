using Chorus.Common.Log;
using Chorus.Raft;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Hosting;

/// <summary>
/// Reads a file of an <see cref="AppliedLog"/> from its beginning and verifies every record. Its process may go on
/// writing meanwhile. Used by one thread.
/// </summary>
internal sealed class AppliedLogReader : IDisposable
{
    private const int ReadBytes = 1 << 20;
    private const string Pattern = "*-applied-*.log";

    private readonly SafeFileHandle _handle;
    private readonly List<AppliedLogHole> _holes = [];
    private readonly AppliedLogOrigin? _origin;
    private byte[] _buffer = new byte[ReadBytes];
    private int _used;
    private int _filled;
    private bool _isAtEnd;

    // The length when the buffer was filled. What a running replica has written since must not count as damage.
    private long _fileLength;

    private AppliedLogReader(string path)
    {
        Path = path;
        // Before the records, so that it names none that a running replica writes after they are read.
        _origin = AppliedLogOrigin.Load(path);
        _handle = File.OpenHandle(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
    }

    /// <summary>The file.</summary>
    public string Path { get; }

    /// <summary>Header of the current command; all zeros before the first one.</summary>
    public RecordHeader Header { get; private set; }

    /// <summary>Payload of the current command; valid until the next one is read.</summary>
    public ReadOnlySpan<byte> Payload => _buffer.AsSpan(_used - Header.PayloadLength, Header.PayloadLength);

    /// <summary>Where the valid records read so far end, in bytes.</summary>
    public long Position { get; private set; }

    /// <summary>Header of the last record that was read, which may be the end of a hole.</summary>
    internal RecordHeader Last { get; private set; }

    /// <summary>Opens a file.</summary>
    /// <param name="path">The file, as <see cref="Find"/> names it.</param>
    /// <exception cref="ChorusException">It cannot be read.</exception>
    public static AppliedLogReader Open(string path)
    {
        try
        {
            return new AppliedLogReader(path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Failed(
                "applied_log", $"{path} cannot be read: {error.Message}", "Name a file that -logfolder wrote", error);
        }
    }

    /// <summary>The files that replicas have written with <c>-logfolder</c>.</summary>
    /// <param name="path">Such a file, or the folder.</param>
    /// <returns>The files in order; none where the path is something else, such as a data directory.</returns>
    public static IReadOnlyList<string> Find(string path)
    {
        if (File.Exists(path))
            return [path];
        if (!Directory.Exists(path) || Directory.EnumerateFiles(path, "segment-*.log").Any())
            return [];
        return [.. Directory.EnumerateFiles(path, Pattern).Order(StringComparer.Ordinal)];
    }

    /// <summary>The one file at a path; null where there is none.</summary>
    /// <param name="path">See <see cref="Find"/>.</param>
    /// <exception cref="ChorusException">There are several.</exception>
    public static string? FindOne(string path)
    {
        IReadOnlyList<string> files = Find(path);
        return files.Count <= 1
            ? files.FirstOrDefault()
            : throw ChorusException.Failed(
                "several_logs", $"{path} holds {files.Count} logs", $"Name one of them, such as {files[^1]}");
    }

    /// <summary>Moves to the next command; false at the end. A record that is not complete ends the file.</summary>
    /// <exception cref="LogCorruptionException">A record is damaged, and others follow it.</exception>
    public bool Read()
    {
        for (LogIndex before = Last.Index; ReadRecord(); before = Last.Index)
        {
            if (Last.Kind == RecordKind.Command)
            {
                Header = Last;
                return true;
            }
            _holes.Add(new AppliedLogHole(before.Next, Last.Index));
        }
        return false;
    }

    /// <summary>What the part that <see cref="Read"/> has passed lacks.</summary>
    internal AppliedLogCoverage Coverage()
    {
        List<AppliedLogHole> holes = [.. _holes];
        if (_isAtEnd && _origin is not null && _origin.IdleAfter > Last.Index)
            holes.Add(new AppliedLogHole(Last.Index.Next, _origin.IdleAfter));
        return new(holes, _origin?.HolesUnknownThrough ?? Last.Index);
    }

    /// <summary>Moves <see cref="Last"/> to the next record of any kind; false at the end.</summary>
    internal bool ReadRecord()
    {
        if (!IsWhole(_buffer.AsSpan(_used, _filled - _used)))
            Fill();
        ReadOnlySpan<byte> rest = _buffer.AsSpan(_used, _filled - _used);
        if (!IsWhole(rest) || !Follows(rest[..(int)RecordCodec.Length(rest)]))
        {
            CheckEnd(rest);
            _isAtEnd = true;
            return false;
        }
        Last = RecordCodec.Header(rest);
        _used += Last.RecordLength;
        Position += Last.RecordLength;
        return true;
    }

    /// <inheritdoc/>
    public void Dispose() => _handle.Dispose();

    private static bool IsWhole(ReadOnlySpan<byte> rest) =>
        rest.Length >= RecordHeader.SizeBytes
        && RecordCodec.Length(rest) >= RecordHeader.SizeBytes
        && RecordCodec.Length(rest) <= rest.Length;

    private bool Follows(ReadOnlySpan<byte> record)
    {
        RecordHeader header = RecordCodec.Header(record);
        return RecordCodec.CrcMatches(record)
            && header.Index > Last.Index
            && RecordCodec.Chain(Last.Chain, record) == header.Chain;
    }

    private void Fill()
    {
        _fileLength = RandomAccess.GetLength(_handle);
        _used = 0;
        _filled = ReadFully(_buffer, Position);
        if (_filled < RecordHeader.SizeBytes)
            return;
        long needed = RecordCodec.Length(_buffer);
        if (needed <= _filled || needed > Array.MaxLength || Position + needed > _fileLength)
            return;
        _buffer = new byte[needed];
        _filled = ReadFully(_buffer, Position);
    }

    private int ReadFully(Span<byte> target, long position)
    {
        int wanted = (int)Math.Clamp(_fileLength - position, 0, target.Length);
        int filled = 0;
        while (filled < wanted
            && RandomAccess.Read(_handle, target[filled..wanted], position + filled) is int read and > 0)
            filled += read;
        return filled;
    }

    // Every record was flushed before the next was begun, so only the last one can be incomplete.
    private void CheckEnd(ReadOnlySpan<byte> rest)
    {
        bool isLast = rest.Length < RecordHeader.SizeBytes || Position + RecordCodec.Length(rest) >= _fileLength;
        bool isEmpty = Position + rest.Length == _fileLength && !rest.ContainsAnyExcept((byte)0);
        if ((!isLast && !isEmpty) || HoldsLaterRecord())
        {
            throw new LogCorruptionException(
                $"{Path} is damaged at offset {Position}, and more follows: move it away and start the replica again, "
                    + "which then begins a new file",
                Path, Position);
        }
    }

    // A damaged length may point beyond the end of the file, so that its record looks like an incomplete last one.
    private bool HoldsLaterRecord()
    {
        for (long start = Position + RecordHeader.SizeBytes; start < _fileLength; start += ReadBytes)
        {
            // The windows overlap, so that each header lies wholly in one.
            byte[] window = new byte[Math.Min(ReadBytes + RecordHeader.SizeBytes, _fileLength - start)];
            int filled = ReadFully(window, start);
            for (int at = 0; at + RecordHeader.SizeBytes <= filled; at++)
            {
                if (BeginsLaterRecord(window.AsSpan(at), start + at))
                    return true;
            }
        }
        return false;
    }

    private bool BeginsLaterRecord(ReadOnlySpan<byte> bytes, long position)
    {
        long length = RecordCodec.Length(bytes);
        if (length < RecordHeader.SizeBytes || length > Math.Min(Array.MaxLength, _fileLength - position))
            return false;
        RecordHeader header = RecordCodec.Header(bytes);
        if (header is not { Kind: RecordKind.Command or RecordKind.NoOp, Term.Value: 0 } || header.Index <= Last.Index)
            return false;
        byte[] record = new byte[length];
        return ReadFully(record, position) == length && RecordCodec.CrcMatches(record);
    }
}
