using Chorus.Common.Log;

namespace Chorus.Common.KeyValue;

/// <summary>The folder of message files in a data directory. It is created with its first file.</summary>
/// <param name="parent">The data directory.</param>
/// <param name="folderName">Another name, for a folder within that of the messages.</param>
internal sealed class TopicFolder(IStorage parent, string folderName = TopicFolder.Name) : IStorage
{
    /// <summary>The name of the folder.</summary>
    public const string Name = "topics";

    private readonly LingeringFiles _lingering = new(TimeProvider.System);
    private volatile PosixStorage? _folder;

    /// <inheritdoc/>
    public string Location { get; } = Path.Combine(parent.Location, folderName);

    /// <inheritdoc/>
    public long FreeBytes => (Existing ?? parent).FreeBytes;

    /// <summary>The size of its disk.</summary>
    public long CapacityBytes => PosixStorage.CapacityOf(Existing?.Location ?? parent.Location);

    private PosixStorage? Existing => _folder ?? (IsThere() ? Created : null);

    private PosixStorage Created => _folder ??= new PosixStorage(Location);

    /// <inheritdoc/>
    public IReadOnlyList<string> List() => Existing?.List() ?? [];

    /// <inheritdoc/>
    public IStorageFile Create(string name)
    {
        IStorageFile file = Recreate().Create(name);
        _lingering.Forget(name);
        return file;
    }

    /// <inheritdoc/>
    LinkOutcome IStorage.Link(IStorage source, string sourceName, string name)
    {
        LinkOutcome outcome =
            LibC.Link(Path.Combine(source.Location, sourceName), Path.Combine(Recreate().Location, name));
        if (outcome == LinkOutcome.Created)
            _lingering.Forget(name);
        return outcome;
    }

    /// <inheritdoc/>
    public IStorageFile Open(string name, bool writable) => Created.Open(name, writable);

    /// <inheritdoc/>
    IStorageFile? IStorage.OpenIfPresent(string name) =>
        Existing is { } folder ? _lingering.Open(folder, name) : null;

    /// <inheritdoc/>
    public IStorageFile OpenCold(string name) => Created.OpenCold(name);

    /// <inheritdoc/>
    public bool Exists(string name) => Existing?.Exists(name) ?? false;

    /// <inheritdoc/>
    public void Rename(string from, string to)
    {
        Created.Rename(from, to);
        _lingering.Forget(from);
        _lingering.Forget(to);
    }

    /// <inheritdoc/>
    public void Delete(string name)
    {
        Created.Delete(name);
        _lingering.Forget(name);
    }

    /// <inheritdoc/>
    public void SyncDirectory()
    {
        if (IsThere())
            Created.SyncDirectory();
    }

    // A folder that was removed under a running replica is repaired like any other lost file.
    private PosixStorage Recreate()
    {
        if (!IsThere())
            _folder = null;
        return Created;
    }

    private bool IsThere()
    {
        using DiskMonitor.Call call = DiskMonitor.Begin(FileCallKind.Access, Location);
        return Directory.Exists(Location);
    }
}
