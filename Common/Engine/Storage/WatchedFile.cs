namespace Chorus.Common.Log;

/// <summary>
/// A file that this process writes, and what it must find under the file's name: the same file, no shorter than it was
/// made, with some of the bytes that it wrote last. <see cref="Check"/> runs on another thread and holds up no write.
/// </summary>
internal sealed class WatchedFile : IStorageFile
{
    /// <summary>Most bytes of a sample: a block, as reads past the cache require.</summary>
    public const int SampleBytes = IStorage.UncachedBlockBytes;

    private readonly PosixFile _file;
    private readonly Action<WatchedFile> _closing;
    private readonly Lock _lock = new();

    // The older one outlives the first write after a check, which may follow the damage.
    private readonly Sample?[] _samples = new Sample?[2];
    private bool _wantsSample = true;
    private long _length;
    private long _resizes;
    private long _serial;
    private bool _isClosed;

    /// <param name="file">Open for writing; closed with this.</param>
    /// <param name="closing">Called before it is closed.</param>
    public WatchedFile(PosixFile file, Action<WatchedFile> closing) =>
        (_file, _closing, _length) = (file, closing, file.Length);

    /// <inheritdoc/>
    public string Name => _file.Name;

    /// <inheritdoc/>
    public long Length => _file.Length;

    /// <summary>The length that this process has given it. A write that failed may have made it longer.</summary>
    public long ExpectedLength => Volatile.Read(ref _length);

    /// <inheritdoc/>
    public void Write(long offset, ReadOnlySpan<byte> bytes)
    {
        if (bytes.IsEmpty)
            return;
        // Writing at the end would hide a cut behind a hole.
        if (offset + bytes.Length >= ExpectedLength && Cut() is { } cut)
            throw new IOException($"{_file.FullName} {cut}");
        int place = Forget(offset, bytes.Length);
        _file.Write(offset, bytes);
        lock (_lock)
        {
            _length = Math.Max(_length, offset + bytes.Length);
            if (place < 0 && _wantsSample)
                (_samples[0], place, _wantsSample) = (_samples[1], 1, false);
            if (place < 0)
                return;
            ReadOnlySpan<byte> first = bytes[..Math.Min(bytes.Length, SampleBytes)];
            _samples[place] = new Sample(offset, first.Length, Crc32C.Compute(first), ++_serial);
        }
    }

    /// <inheritdoc/>
    public int Read(long offset, Span<byte> into) => _file.Read(offset, into);

    /// <inheritdoc/>
    public void SetLength(long length)
    {
        if (Cut() is { } cut)
            throw new IOException($"{_file.FullName} {cut}");
        lock (_lock)
        {
            Array.Clear(_samples);
            _length = Math.Min(_length, length);
            _resizes++;
        }
        _file.SetLength(length);
        Volatile.Write(ref _length, length);
    }

    /// <inheritdoc/>
    public void Sync() => _file.Sync();

    /// <summary>Says what another process has done to the file; null if nothing shows.</summary>
    /// <param name="path">Where the file must be now.</param>
    /// <param name="buffer"><see cref="SampleBytes"/> at an address that is a multiple of that.</param>
    /// <exception cref="ObjectDisposedException">It was closed meanwhile.</exception>
    public string? Check(string path, Span<byte> buffer)
    {
        if (CheckName(path) is { } what)
            return what;
        Sample?[] samples;
        lock (_lock)
            (samples, _wantsSample) = ([.. _samples], true);
        foreach (Sample sample in samples.OfType<Sample>())
        {
            int read = _file.Read(sample.Offset, buffer[..sample.Length]);
            if (read == sample.Length && Crc32C.Compute(buffer[..read]) == sample.Crc)
                continue;
            lock (_lock)
            {
                if (_samples.Contains(sample))
                    return $"was overwritten at offset {sample.Offset}";
            }
        }
        return null;
    }

    /// <summary>As <see cref="Check"/>, without reading the file.</summary>
    public string? CheckName(string path)
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, path);
        _ = File.GetAttributes(path);
        return LibC.IsSameFile(_file.Handle, path) is false ? "was replaced by another file" : Cut();
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        if (_isClosed)
            return;
        _isClosed = true;
        _closing(this);
        _file.Dispose();
    }

    private string? Cut()
    {
        long expected, resizes;
        lock (_lock)
            (expected, resizes) = (_length, _resizes);
        long length = _file.Length;
        return length < expected && resizes == Volatile.Read(ref _resizes)
            ? $"was truncated from {expected} to {length} bytes"
            : null;
    }

    // Drops the samples that a write touches, and returns the place of the last of them; -1 if there is none.
    private int Forget(long offset, int length)
    {
        int place = -1;
        lock (_lock)
        {
            for (int i = 0; i < _samples.Length; i++)
            {
                if (_samples[i] is { } old && old.Offset < offset + length && offset < old.Offset + old.Length)
                    (_samples[i], place) = (null, i);
            }
        }
        return place;
    }

    private readonly record struct Sample(long Offset, int Length, uint Crc, long Serial);
}
