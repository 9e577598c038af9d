using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Writes and deletes the files of extents. Nothing is durable before <see cref="Sync"/>. One thread.
/// </summary>
internal sealed class ExtentWriter(IStorage storage)
{
    private readonly SortedSet<string> _unsynced = new(StringComparer.Ordinal);
    private IStorageFile? _file;
    private ExtentKey _key;

    /// <summary>
    /// Writes at a position, and creates the file if it is missing. It stays open for the next write.
    /// </summary>
    /// <returns>False if the file ended before the position.</returns>
    public bool Write(ExtentKey key, int position, ReadOnlySpan<byte> bytes)
    {
        if (_file is null || key != _key)
        {
            Close();
            string name = key.FileName;
            (_file, _key) = (storage.Exists(name) ? storage.Open(name, writable: true) : storage.Create(name), key);
            _unsynced.Add(name);
        }
        bool isContinued = _file.Length >= position;
        _file.Write(position, bytes);
        return isContinued;
    }

    /// <summary>Includes a file in the next <see cref="Sync"/> that an earlier process may not have flushed.</summary>
    public void Adopt(ExtentKey key) => _unsynced.Add(key.FileName);

    /// <summary>Deletes a file, if it exists.</summary>
    public void Delete(ExtentKey key)
    {
        Close();
        _unsynced.Remove(key.FileName);
        if (storage.Exists(key.FileName))
            storage.Delete(key.FileName);
    }

    /// <summary>Makes everything durable that was written.</summary>
    public void Sync()
    {
        Close();
        foreach (string name in _unsynced.Where(storage.Exists))
        {
            using IStorageFile file = storage.Open(name, writable: true);
            file.Sync();
        }
        _unsynced.Clear();
        storage.SyncDirectory();
    }

    /// <summary>Closes the open file.</summary>
    public void Close()
    {
        _file?.Dispose();
        _file = null;
    }
}
