using System.Buffers;
using Chorus.Common.Log;
using Chorus.Raft;
using Microsoft.Win32.SafeHandles;

namespace Chorus.Common.Hosting;

/// <summary>One file of an <see cref="AppliedLog"/>: records back to back.</summary>
internal sealed class AppliedLogFile : IDisposable
{
    private readonly SafeFileHandle _handle;
    private readonly ArrayBufferWriter<byte> _unwritten = new();
    private long _end;
    private RecordHeader _last;

    private AppliedLogFile(string path)
    {
        Path = path;
        _handle = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.Read);
    }

    /// <summary>Where it is.</summary>
    public string Path { get; }

    /// <summary>Index of the last record; 0 while there is none.</summary>
    public LogIndex LastIndex => _last.Index;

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
        if (index <= _last.Index)
        {
            bool differs = index == _last.Index
                && (timeMicros != _last.TimeMicros || command.Length != _last.PayloadLength);
            if (!differs)
                return;
            throw ChorusException.Failed(
                "applied_log",
                $"-logfolder: {Path} holds another command at index {index}: it belongs to another cluster",
                "Name another folder");
        }
        int length = RecordHeader.SizeBytes + command.Length;
        Span<byte> record = _unwritten.GetSpan(length)[..length];
        ulong chain = RecordCodec.Encode(
            record, index, default, _last.Chain, timeMicros, RecordKind.Command, command);
        _unwritten.Advance(length);
        _last = new RecordHeader(command.Length, index, default, chain, timeMicros, RecordKind.Command);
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
            throw ChorusException.Failed(
                "applied_log",
                $"-logfolder: {Path} cannot be written: {error.Message}",
                "Make room or repair the disk, then start the replica again",
                error);
        }
        _end += _unwritten.WrittenCount;
        _unwritten.ResetWrittenCount();
    }

    public void Dispose() => _handle.Dispose();

    private void Recover()
    {
        using (var reader = AppliedLogReader.Open(Path))
        {
            while (reader.Read())
                _last = reader.Header;
            _end = reader.Position;
        }
        if (RandomAccess.GetLength(_handle) == _end)
            return;
        RandomAccess.SetLength(_handle, _end);
        LibC.SyncData(_handle, Path);
    }
}
