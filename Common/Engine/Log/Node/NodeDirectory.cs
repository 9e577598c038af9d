using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Chorus.Common.Log;

/// <summary>
/// The data directory of one node: knows whose it is, and keeps every other process out while it is open.
/// </summary>
/// <remarks>
/// Files: <c>node</c> (identity), <c>lock</c>, <c>pid</c>, <c>hard-state</c>, <c>segment-*</c>, <c>snapshot-*</c>. The
/// incarnation is made once, with the directory: a node whose directory was wiped comes back with another one.
/// </remarks>
internal sealed class NodeDirectory : IDisposable
{
    internal const string IdentityName = "node";

    /// <summary>The empty file by which a server recognizes the volume of its folder <c>topics</c>.</summary>
    internal const string VolumeMarkName = "volume";
    private const string IdentityTempName = "node.tmp";
    private const string LockName = "lock";
    private const string EventFolderName = "log"; // what the process says, as text
    private const string PidName = "pid"; // of its own: a locked file cannot be read
    internal const int IdentityBytesMax = 64 << 10;

    private readonly PosixStorage _storage;
    private readonly FileLock _lock;

    private NodeDirectory(PosixStorage storage, FileLock @lock, NodeIdentity identity)
    {
        _storage = storage;
        _lock = @lock;
        Identity = identity;
    }

    /// <summary>Whose the directory is.</summary>
    public NodeIdentity Identity { get; private set; }

    /// <summary>Random number made with the directory, not 0.</summary>
    public ulong Incarnation => Identity.Incarnation;

    /// <summary>The node's cluster; <see cref="Guid.Empty"/> until <see cref="SetCluster"/>.</summary>
    public Guid ClusterId => Identity.ClusterId;

    /// <summary>What the state machine started from, as given to <see cref="SetCluster"/>.</summary>
    public string StateBase => Identity.StateBase;

    /// <summary>The files, for the log.</summary>
    public IStorage Storage => _storage;

    /// <summary>The same, for what only a real directory can do.</summary>
    internal PosixStorage Files => _storage;

    /// <summary>
    /// Whether other processes are kept out. False only where the file system does not lock files and the variable
    /// <c>CHORUS_UNLOCKED</c> says to go on.
    /// </summary>
    public bool IsLocked => _lock.IsHeld;

    /// <summary>Whether no record has ever been made durable here.</summary>
    public bool IsLogEmpty => !_storage.List().Any(name => HoldsRecord(name) || IsSnapshot(name));

    /// <summary>Whether there is a data directory of some node already.</summary>
    public static bool Exists(string path) => File.Exists(Path.Combine(path, IdentityName));

    /// <summary>Opens a directory, or makes it where there is none.</summary>
    /// <param name="path">Where it is.</param>
    /// <param name="nodeId">Whose it must be.</param>
    /// <param name="isObserver">Whether the node is an observer; a replica and an observer never share one.</param>
    /// <exception cref="NodeDirectoryException">It cannot be used; says why and what to do.</exception>
    public static NodeDirectory Open(string path, string nodeId, bool isObserver = false)
    {
        if (new DirectoryInfo(path).LinkTarget is { } target && !Directory.Exists(path))
            throw new NodeDirectoryException(
                $"The data directory {Path.GetFullPath(path)} is a symbolic link to {target}, which does not exist",
                "Create the target folder, or correct the link");
        PosixStorage storage;
        try
        {
            storage = PosixStorage.OpenPrivate(path);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw new NodeDirectoryException(
                $"The data directory {Path.GetFullPath(path)} cannot be created: {error.Message}",
                "Give a path that this user may write to with -data");
        }
        RefuseForeign(storage);
        FileLock @lock = Lock(storage);
        try
        {
            CloseToOthers(storage.Location);
            return new NodeDirectory(storage, @lock, ReadOrCreate(storage, nodeId, isObserver));
        }
        catch
        {
            @lock.Dispose();
            throw;
        }
    }

    /// <summary>Writes down the cluster that the node has entered or started; durable when the call returns.</summary>
    /// <param name="clusterId">The cluster.</param>
    /// <param name="stateBase">What the state machine started from; one line.</param>
    /// <param name="isFounder">Whether the node starts the cluster.</param>
    public void SetCluster(Guid clusterId, string stateBase = "", bool isFounder = false)
    {
        Chorus.Raft.Check.That(!stateBase.Contains('\n', StringComparison.Ordinal), "a state base is one line");
        // First: a directory of a cluster without a hard state has lost it, and with it the vote.
        HardStateFile.Open(_storage, out _).Dispose();
        NodeIdentity identity = Identity with { ClusterId = clusterId, StateBase = stateBase, IsFounder = isFounder };
        Store(_storage, identity);
        Identity = identity;
    }

    /// <summary>Stops when the directory belongs to another cluster than the one found.</summary>
    /// <exception cref="NodeDirectoryException">It does.</exception>
    public void CheckCluster(Guid clusterId)
    {
        if (ClusterId != Guid.Empty && ClusterId != clusterId)
            throw new NodeDirectoryException(
                $"The data directory {_storage.Location} belongs to cluster {ClusterId}, not to {clusterId}",
                "Join a member of the directory's own cluster. With another -data the node begins without this data");
    }

    /// <summary>Lets other processes in.</summary>
    public void Dispose() => _lock.Dispose();

    /// <summary>Closes a folder to other accounts, once it is known to hold nothing but Chorus's files.</summary>
    /// <exception cref="NodeDirectoryException">It is open to all, and belongs to another account.</exception>
    internal static void CloseToOthers(string path)
    {
        try
        {
            PrivatePaths.Close(path);
        }
        catch (UnauthorizedAccessException)
        {
            throw new NodeDirectoryException(
                $"Every account can read {Path.GetFullPath(path)}, and only its owner can change that",
                "Make this account its owner, or close it with chmod o=. If it is empty, you can name a new folder "
                    + "in it instead");
        }
    }

    private static void RefuseForeign(PosixStorage storage)
    {
        if (storage.Exists(IdentityName))
            return;
        if (storage.List().Any(IsOfNode))
            throw LogDamage.File(storage, IdentityName, "it is missing, although the node's other files exist");
        // A volume for messages may be mounted before the first start.
        bool IsMounted(string name) =>
            name == "topics" && EmptyFolder.Is(Path.Combine(storage.Location, name), apartFrom: VolumeMarkName);
        string? foreign = storage.List().FirstOrDefault(name => name is not (IdentityTempName or LockName or PidName))
            ?? Directory.EnumerateDirectories(storage.Location).Select(Path.GetFileName)
                .FirstOrDefault(name => name != EventFolderName && !EmptyFolder.IsOfVolume(name) && !IsMounted(name!));
        if (foreign is not null)
            throw new NodeDirectoryException(
                $"{storage.Location} is not a Chorus data directory: it holds '{foreign}' and no file '{IdentityName}'",
                "Give an empty or a new directory with -data");
    }

    private static FileLock Lock(PosixStorage storage)
    {
        string path = Path.Combine(storage.Location, LockName);
        string pidPath = Path.Combine(storage.Location, PidName);
        try
        {
            FileLock? @lock = FileLock.TryTake(path);
            // Whose file was removed may still be at work, and has the folder. Otherwise the file decides: whoever has
            // started this process may hold the folder (flock DIRECTORY COMMAND).
            bool mayBeRemoved = @lock is { IsNew: true } && storage.Exists(IdentityName);
            if (@lock is not null && (@lock.TryTakeFolder(storage.Location) || !mayBeRemoved))
            {
                NoteOwner(pidPath);
                return @lock;
            }
            // The next attempt must not take it for the one of the process that is at work.
            if (mayBeRemoved)
                File.Delete(path);
            @lock?.Dispose();
            throw new NodeDirectoryException(
                $"The data directory {storage.Location} is in use{Owner(pidPath)}",
                "Stop that process, or give another -data to this node");
        }
        catch (UnauthorizedAccessException error)
        {
            throw new NodeDirectoryException(
                $"The data directory {storage.Location} cannot be written: {error.Message}",
                "Run as the user who owns it. With another -data the node begins without this data");
        }
        catch (IOException error) when (PosixStorage.IsReadOnly(error))
        {
            throw new NodeDirectoryException(
                $"The data directory {storage.Location} is on a read-only file system",
                "Find the cause (dmesg), and mount it writable again. With another -data the node begins empty");
        }
    }

    private static void NoteOwner(string pidPath)
    {
        try
        {
            File.WriteAllText(pidPath, Environment.ProcessId.ToString(CultureInfo.InvariantCulture) + "\n");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // Only people read it: a full disk, for one, keeps nobody from starting.
        }
    }

    private static string Owner(string pidPath)
    {
        try
        {
            string owner = File.ReadAllText(pidPath).Trim();
            return owner.Length > 0 ? $" by process {owner}" : "";
        }
        catch (IOException)
        {
            return "";
        }
    }

    private static NodeIdentity ReadOrCreate(PosixStorage storage, string nodeId, bool isObserver)
    {
        if (!storage.Exists(IdentityName))
        {
            var made = new NodeIdentity(
                nodeId, NewIncarnation(), Guid.Empty, "", IsFounder: false, DateTime.UtcNow, isObserver);
            Store(storage, made);
            return made;
        }
        string text = Encoding.UTF8.GetString(storage.ReadAll(IdentityName, IdentityBytesMax));
        if (!NodeIdentity.TryDecode(text, out NodeIdentity? identity, out int newer))
        {
            if (newer > 0)
                throw NewerVersion.File(storage, IdentityName, (ulong)newer, NodeIdentity.Format);
            throw LogDamage.File(storage, IdentityName, "it does not hold the identity of a node any more");
        }
        if (identity.NodeId != nodeId)
            throw new NodeDirectoryException(
                $"The data directory {storage.Location} belongs to node '{identity.NodeId}', not to '{nodeId}'",
                $"Start with -id {identity.NodeId}, or give '{nodeId}' another -data");
        RefuseOtherKind(storage, identity, isObserver);
        return identity;
    }

    private static void RefuseOtherKind(PosixStorage storage, NodeIdentity identity, bool isObserver)
    {
        if (identity.IsObserver == isObserver)
            return;
        throw isObserver
            ? new NodeDirectoryException(
                $"{storage.Location} is the data directory of replica '{identity.NodeId}'",
                "Give the observer a folder of its own with -logfolder")
            : new NodeDirectoryException(
                $"{storage.Location} is the log folder of observer '{identity.NodeId}'; a replica cannot use it",
                "Give the replica another -data; 'Recovery -out' creates a data directory from the recorded log");
    }

    private static void Store(PosixStorage storage, NodeIdentity identity) =>
        storage.Replace(IdentityName, IdentityTempName, Encoding.UTF8.GetBytes(identity.Encode()));

    // Written only behind the identity.
    private static bool IsOfNode(string name) =>
        name == HardStateFile.Name || SegmentHeader.TryParseName(name, out _) || IsSnapshot(name);

    // Where there is a snapshot there was a log, though nothing may be left of it.
    private static bool IsSnapshot(string name) => name.StartsWith("snapshot-", StringComparison.Ordinal);

    private bool HoldsRecord(string name)
    {
        if (!SegmentHeader.TryParseName(name, out _))
            return false;
        using IStorageFile file = _storage.Open(name, writable: false);
        var cursor = new FileCursor(4096);
        cursor.Begin(file, SegmentHeader.BlockBytes + BatchMark.SizeBytes, file.Length);
        ReadOnlySpan<byte> bytes = cursor.Peek(RecordHeader.SizeBytes);
        if (bytes.Length < RecordHeader.SizeBytes)
            return false;
        uint length = RecordCodec.Length(bytes);
        if (length < RecordHeader.SizeBytes || length > file.Length - cursor.Position)
            return false;
        return RecordCodec.CrcMatches(cursor.Peek((int)length)[..(int)length]);
    }

    /// <summary>A random number other than 0.</summary>
    internal static ulong NewIncarnation()
    {
        ulong incarnation;
        do
            incarnation = BitConverter.ToUInt64(RandomNumberGenerator.GetBytes(sizeof(ulong)));
        while (incarnation == 0);
        return incarnation;
    }
}

/// <summary>A data directory that this node cannot use.</summary>
/// <param name="message">The cause.</param>
/// <param name="cure">What to do about it.</param>
internal sealed class NodeDirectoryException(string message, string cure) : Exception(message)
{
    /// <summary>What to do about it.</summary>
    public string Cure { get; } = cure;

    /// <summary>The same error for a tool, with another cure if this one names a flag of the servers.</summary>
    internal NodeDirectoryException ForTool(string toolCure) =>
        ((string[])["-data", "-id", "-logfolder"]).Any(Cure.Contains) ? new(Message, toolCure) : this;
}
