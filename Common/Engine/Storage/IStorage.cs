namespace Chorus.Common.Log;

/// <summary>
/// The log's port to a directory of files. Names are plain file names without folders. The production
/// implementation is the operating system's file system; the simulator's one loses and tears what was not synced.
/// </summary>
/// <remarks>
/// Nothing is durable before <see cref="IStorageFile.Sync"/> (contents) or <see cref="SyncDirectory"/> (creation,
/// rename, removal of names). Every call may throw <see cref="IOException"/>; a failed sync is final: never retried.
/// Lack of space in any other call is a <see cref="DiskFullException"/>, the only failure that may be retried.
/// </remarks>
internal interface IStorage
{
    /// <summary>Names in the directory, ordered by their bytes.</summary>
    IReadOnlyList<string> List();

    /// <summary>Makes an empty file; an existing one of that name is an error.</summary>
    IStorageFile Create(string name);

    /// <summary>
    /// Makes a file of zeros that takes its room on the device now, where the file system can promise it, so that no
    /// later write finds the device full.
    /// </summary>
    /// <param name="name">File name; an existing one is an error.</param>
    /// <param name="length">Bytes.</param>
    IStorageFile CreateReserved(string name, long length)
    {
        IStorageFile file = Create(name);
        file.SetLength(length);
        return file;
    }

    /// <summary>
    /// Makes an empty file that is filled from one end to the other and not read soon: what is written may go past the
    /// system's cache. Offsets and lengths of writes, and the addresses that they are written from, are multiples of
    /// <see cref="UncachedBlockBytes"/>.
    /// </summary>
    /// <param name="name">File name; an existing one is an error.</param>
    IStorageFile CreateUncached(string name) => Create(name);

    /// <summary>
    /// Opens an existing file to be written, in the manner of <see cref="CreateUncached"/>; its length is a multiple of
    /// a block.
    /// </summary>
    /// <param name="name">File name.</param>
    IStorageFile OpenUncached(string name) => Open(name, writable: true);

    /// <summary>
    /// How much of a long file is written at once (<see cref="SequentialFile"/>), a power of two: little, so that
    /// flushes of the log do not wait behind much.
    /// </summary>
    int SequentialBytes => 256 << 10;

    /// <summary>What writes to a file past the cache are multiples of.</summary>
    const int UncachedBlockBytes = 4096;

    /// <summary>Opens an existing file.</summary>
    /// <param name="name">File name.</param>
    /// <param name="writable">False for files that are only read.</param>
    IStorageFile Open(string name, bool writable);

    /// <summary>
    /// Opens an existing file that is read in long pieces and hardly twice: it does not come into the system's cache.
    /// Each read sees what is in the file then.
    /// </summary>
    /// <param name="name">File name.</param>
    IStorageFile OpenCold(string name) => Open(name, writable: false);

    /// <summary>
    /// Opens an existing file that is read once, from its beginning to its end, and may still grow: it does not come
    /// into the system's cache.
    /// </summary>
    /// <param name="name">File name.</param>
    IStorageFile OpenSequential(string name) => Open(name, writable: false);

    /// <summary>Whether a file of that name exists.</summary>
    bool Exists(string name);

    /// <summary>Gives a file another name, replacing a file that has it.</summary>
    void Rename(string from, string to);

    /// <summary>Removes a file.</summary>
    void Delete(string name);

    /// <summary>Makes creations, renames and removals durable.</summary>
    void SyncDirectory();

    /// <summary>Bytes that can still be written to the device.</summary>
    long FreeBytes { get; }

    /// <summary>
    /// Whether the room of a file stays its own when it is written again. Otherwise (a file system that puts every
    /// write elsewhere) a device that is full has none for a file that is there, either. Default true.
    /// </summary>
    bool KeepsRoom => true;

    /// <summary>
    /// Sentences on what this directory cannot promise, for the node's log; all of them once it was synced.
    /// </summary>
    IReadOnlyList<string> Notes => [];

    /// <summary>Where the directory is, for messages to people.</summary>
    string Location { get; }

    /// <summary>
    /// Gives a file of another directory a second name in this one (a hard link). The name is not durable before
    /// <see cref="SyncDirectory"/>.
    /// </summary>
    internal LinkOutcome Link(IStorage source, string sourceName, string name) => LinkOutcome.Failed;

    /// <summary>Opens a file for a short read; null if it does not exist. It may stay open for the next read.</summary>
    internal IStorageFile? OpenIfPresent(string name) => Exists(name) ? Open(name, writable: false) : null;

    /// <summary>The same for a file that must exist.</summary>
    internal IStorageFile OpenToRead(string name) => OpenIfPresent(name) ?? throw new FileNotFoundException(null, name);
}

/// <summary>The result of <see cref="IStorage.Link"/>.</summary>
internal enum LinkOutcome
{
    /// <summary>There is no link: the file is gone or on another file system, or the system has refused.</summary>
    Failed,

    /// <summary>The link is new.</summary>
    Created,

    /// <summary>The file had that name already.</summary>
    Existed,

    /// <summary>Another file has that name.</summary>
    NameTaken,
}

/// <summary>One open file. Calls from two threads at once are allowed when they touch different ranges.</summary>
internal interface IStorageFile : IDisposable
{
    /// <summary>Name within its directory.</summary>
    string Name { get; }

    /// <summary>Current length in bytes.</summary>
    long Length { get; }

    /// <summary>Writes at a position, growing the file when needed. Not durable before <see cref="Sync"/>.</summary>
    void Write(long offset, ReadOnlySpan<byte> bytes);

    /// <summary>Reads at a position.</summary>
    /// <returns>Bytes read; fewer than asked for only at the end of the file.</returns>
    int Read(long offset, Span<byte> into);

    /// <summary>Cuts or grows (with zeros) the file.</summary>
    void SetLength(long length);

    /// <summary>Makes everything written so far durable (fdatasync, or fsync where the length changed).</summary>
    void Sync();

    /// <summary>
    /// Makes the system begin to write its cached changes to the device. Makes nothing durable, but a failure is as
    /// final as that of <see cref="Sync"/>.
    /// </summary>
    /// <returns>False if the system has no such call.</returns>
    internal bool TryStartWriteBack() => false;
}

/// <summary>The device has no room. Thrown by any call of an <see cref="IStorage"/> but a sync.</summary>
/// <param name="message">What did not fit, and where.</param>
internal sealed class DiskFullException(string message) : IOException(message);
