using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>Writes and deletes the files of extents. Nothing is durable before it is synced. One thread.</summary>
internal sealed class ExtentWriter : IDisposable
{
    /// <summary>Opens no file yet.</summary>
    /// <param name="storage">The folder.</param>
    /// <param name="openMax">See <see cref="UnsyncedFiles"/>.</param>
    /// <param name="incarnation">That of a replica; null for any other folder, which has no places.</param>
    public ExtentWriter(IStorage storage, int openMax = 0, ulong? incarnation = null)
    {
        Files = new UnsyncedFiles(storage, openMax);
        var use = new SegmentUse(incarnation is null ? [] : storage.List());
        Places = new PlaceWriter(Files, use, (uint)(incarnation ?? 0));
    }

    /// <summary>The folder.</summary>
    public IStorage Storage => Files.Storage;

    /// <summary>The files that wait for a sync.</summary>
    public UnsyncedFiles Files { get; }

    /// <summary>Writes the lists of the batches that stay in the log.</summary>
    public PlaceWriter Places { get; }

    /// <summary>Whether a sync has failed.</summary>
    public bool HasFailed => Files.HasFailed;

    /// <summary>Writes to the message file, and creates it if it is missing.</summary>
    /// <param name="key">The extent.</param>
    /// <param name="position">Where the bytes belong.</param>
    /// <param name="bytes">Whole batches, if the extent has places. They replace those places.</param>
    /// <returns>False if the extent ended before the position.</returns>
    public bool Write(ExtentKey key, int position, ReadOnlySpan<byte> bytes)
    {
        string name = key.FileName;
        IStorageFile file = Files.Open(name);
        List<BatchPlace> places = Places.Of(key);
        bool isContinued = BatchPlace.Reach(file.Length, places) >= position;
        int length = bytes.Length;
        file.Write(position, bytes);
        Files.Dirty.Add(name, length);
        Places.Drop(key, places.FindAll(place => place.Overlaps(position, length)));
        return isContinued;
    }

    /// <summary>
    /// Continues with the file that has the extent's name now, and includes it in the next sync: an earlier process
    /// may not have synced it. The caller must then verify it on the disk.
    /// </summary>
    public void Adopt(ExtentKey key)
    {
        Files.Close(key.FileName);
        if (Storage.Exists(key.FileName))
            Files.Open(key.FileName);
        Places.Adopt(key);
    }

    /// <summary>Copies the beginning of a file from a folder, without verifying it.</summary>
    public void CopyFrom(IStorage source, ExtentKey key, int bytes)
    {
        for (int at = 0; at < bytes && ExtentReader.ReadPiece(source, key, at, bytes - at) is { IsEmpty: false } piece;
            at += piece.Length)
            Write(key, at, piece.Span);
    }

    /// <summary>
    /// Writes a file over itself, and cuts it to a length. After a failed sync the page cache may show bytes that the
    /// disk lacks, and no later sync would write them.
    /// </summary>
    /// <returns>What it holds.</returns>
    public ExtentPrefix Rewrite(ExtentKey key, int bytes)
    {
        Cut(key, bytes);
        CopyFrom(Storage, key, bytes);
        return ExtentReader.Verify(Storage, key, bytes);
    }

    /// <summary>Removes what follows a length of a file, and includes the file in the next sync.</summary>
    public void Cut(ExtentKey key, int bytes)
    {
        if (ExtentReader.LengthOf(Storage, key) == 0)
            return;
        // Adopting it would close it, and could lose an error of its write-back.
        Write(key, 0, []);
        using IStorageFile file = Storage.Open(key.FileName, writable: true);
        if (file.Length > bytes)
            file.SetLength(bytes);
    }

    /// <summary>Deletes the files of an extent, if they exist.</summary>
    public void Delete(ExtentKey key)
    {
        Files.Delete(key.FileName);
        Places.Delete(key);
    }

    /// <summary>Makes everything durable that was written.</summary>
    /// <exception cref="IOException">A sync has failed, now or before; never a <see cref="DiskFullException"/>.
    /// </exception>
    public void Sync()
    {
        Files.BeginSync();
        while (Files.ContinueSync())
        {
        }
    }

    /// <summary>Makes one message file durable, with its name.</summary>
    public void SyncFile(ExtentKey key)
    {
        Files.Sync(key.FileName);
        Files.SyncNames();
    }

    /// <summary>Closes all files, without a sync.</summary>
    public void Dispose() => Files.Dispose();
}
