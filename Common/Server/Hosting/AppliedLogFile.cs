using System.Buffers;
using Chorus.Common.Log;
using Chorus.Raft;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Hosting;

/// <summary>
/// One file of an <see cref="AppliedLog"/>: records back to back. Each is a command, or a no-op that ends a hole.
/// </summary>
internal sealed class AppliedLogFile : IDisposable
{
    private readonly SafeFileHandle _handle;
    private readonly ArrayBufferWriter<byte> _unwritten = new();
    private long _end;
    private RecordHeader _last;
    private AppliedLogOrigin? _origin;
    private SafeFileHandle? _originHandle;

    private AppliedLogFile(string path)
    {
        Path = path;
        PrivatePaths.CreateOrCloseFile(path);
        _handle = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.Read);
    }

    /// <summary>Where it is.</summary>
    public string Path { get; }

    /// <summary>Index of the last record; 0 while there is none.</summary>
    public LogIndex LastIndex => _last.Index;

    /// <summary>The index up to which it has every command that is not in a recorded hole.</summary>
    public LogIndex CoveredIndex =>
        _origin?.IdleAfter == LastIndex ? LogIndex.Max(LastIndex, _origin.IdleThrough) : LastIndex;

    /// <summary>
    /// Opens or makes a file; cuts off a record at its end that was not written completely.
    /// </summary>
    public static AppliedLogFile Open(string path)
    {
        var file = new AppliedLogFile(path);
        try
        {
            file.Recover();
            return file;
        }
        catch
        {
            file.Dispose();
            throw;
        }
    }

    /// <summary>Adds a record for the next <see cref="Flush"/>, unless it is there already.</summary>
    public void Append(LogIndex index, long timeMicros, ReadOnlySpan<byte> command)
    {
        if (index > _last.Index)
            Add(index, timeMicros, RecordKind.Command, command);
        else if (EndsWithCommandAt(index) && (timeMicros != _last.TimeMicros || command.Length != _last.PayloadLength))
            throw OtherHistory();
    }

    /// <summary>Records, durably, that the commands after the last record and up to an index are missing.</summary>
    public AppliedLogHole AppendHole(LogIndex through)
    {
        var hole = new AppliedLogHole(LastIndex.Next, through);
        Add(through, _last.TimeMicros, RecordKind.NoOp, []);
        Flush();
        return hole;
    }

    /// <summary>Refuses an entry of the replicated log that contradicts the last record.</summary>
    public void CheckAgainst(in RecordHeader entry)
    {
        if (EndsWithCommandAt(entry.Index) && entry.TimeMicros != _last.TimeMicros)
            throw OtherHistory();
    }

    /// <summary>Stores its origin durably.</summary>
    public void SetOrigin(AppliedLogOrigin origin)
    {
        try
        {
            _originHandle ??= AppliedLogOrigin.OpenFile(Path);
            origin.Save(_originHandle, Path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw NotWritten(error);
        }
        _origin = origin;
    }

    /// <summary>Notes durably its last record, and that the later entries up to an index were no commands.</summary>
    public void Cover(LogIndex through)
    {
        if (_origin is null || through < LastIndex)
            return;
        if (through > CoveredIndex || _origin.IdleAfter != LastIndex)
            SetOrigin(_origin with { IdleAfter = LastIndex, IdleThrough = through });
    }

    /// <summary>Writes the added records and flushes them to the disk.</summary>
    public void Flush()
    {
        if (_unwritten.WrittenCount == 0)
            return;
        try
        {
            using (DiskMonitor.Begin(FileCallKind.Write, Path))
                RandomAccess.Write(_handle, _unwritten.WrittenSpan, _end);
            LibC.SyncData(_handle, Path);
        }
        catch (IOException error)
        {
            throw NotWritten(error);
        }
        _end += _unwritten.WrittenCount;
        _unwritten.ResetWrittenCount();
    }

    public void Dispose()
    {
        _originHandle?.Dispose();
        _handle.Dispose();
    }

    private void Add(LogIndex index, long timeMicros, RecordKind kind, ReadOnlySpan<byte> payload)
    {
        int length = RecordHeader.SizeBytes + payload.Length;
        Span<byte> record = _unwritten.GetSpan(length)[..length];
        ulong chain = RecordCodec.Encode(record, index, default, _last.Chain, timeMicros, kind, payload);
        _unwritten.Advance(length);
        _last = new RecordHeader(payload.Length, index, default, chain, timeMicros, kind);
    }

    private bool EndsWithCommandAt(LogIndex index) => index == _last.Index && _last.Kind == RecordKind.Command;

    private ChorusException OtherHistory() => ChorusException.Failed(
        "applied_log",
        $"-logfolder: {Path} holds another command at index {LastIndex}: it belongs to another cluster",
        "Name another folder");

    private ChorusException NotWritten(Exception error) => ChorusException.Failed(
        "applied_log",
        $"-logfolder: {Path} cannot be written: {error.Message}",
        "Make room or repair the disk, then start the replica again",
        error);

    private void Recover()
    {
        using (var reader = AppliedLogReader.Open(Path))
        {
            while (reader.ReadRecord())
                _last = reader.Last;
            _end = reader.Position;
        }
        if (RandomAccess.GetLength(_handle) == _end)
            return;
        RandomAccess.SetLength(_handle, _end);
        LibC.SyncData(_handle, Path);
    }
}
