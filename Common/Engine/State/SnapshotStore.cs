using System.Globalization;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Snapshots;

/// <summary>
/// The snapshots in a data directory: the newest two are kept, so that one that rots leaves another to start from.
/// Found and verified at the start, told of each new one later; owned by the loop's thread.
/// </summary>
internal sealed class SnapshotStore
{
    /// <summary>Snapshots that are kept.</summary>
    public const int KeptCount = 2;

    private readonly List<SnapshotInfo> _kept = [];
    private readonly List<string> _notes = [];

    private SnapshotStore(IStorage storage) => Storage = storage;

    /// <summary>The data directory.</summary>
    public IStorage Storage { get; }

    /// <summary>The newest one, whole; null where there is none.</summary>
    public SnapshotInfo? Newest => _kept.Count > 0 ? _kept[0] : null;

    /// <summary>
    /// The log up to here is needed by nobody who starts from this directory, whichever of its snapshots is lost; 0
    /// while there is one snapshot only.
    /// </summary>
    public LogIndex SafeIndex => _kept.Count >= KeptCount ? _kept[^1].Index : LogIndex.Zero;

    /// <summary>
    /// Index of the newest snapshot that was damaged; 0 where none was. Everything up to there was committed, and may
    /// have been removed from the log: a log that does not reach there has lost it.
    /// </summary>
    public LogIndex DamagedIndex { get; private set; }

    /// <summary>
    /// The restart snapshot, which is newer than all others; null if there is none. It only shortens a start: no log is
    /// cut for it and no other node gets it, so it can be dropped at any time.
    /// </summary>
    internal SnapshotInfo? Restart { get; set; }

    /// <summary>The snapshot that a start restores.</summary>
    internal SnapshotInfo? Start => Restart ?? Newest;

    /// <summary>The part of the log that <see cref="Start"/> contains.</summary>
    internal CoveredLog? Covered =>
        Start?.Header is { } header ? new CoveredLog(header.Last, header.Configuration.Index) : null;

    /// <summary>From where on the log is applied, once the state has been restored; null before.</summary>
    internal RestoredState? Restored { get; set; }

    /// <summary>Sentences about what was found, for the node's log of events.</summary>
    public IReadOnlyList<string> Notes => _notes;

    /// <summary>Looks what is there, verifies the newest, and removes what a crash left unfinished.</summary>
    /// <param name="storage">The data directory.</param>
    /// <param name="clusterId">The cluster that a snapshot must be of.</param>
    /// <param name="verified">One that this process has just read whole; null: none.</param>
    /// <remarks>
    /// A damaged one is passed over and told in <see cref="Notes"/>. It stays until <see cref="RemoveUseless"/>: it
    /// may be the only one, and somebody may want to look at it.
    /// </remarks>
    /// <exception cref="NodeDirectoryException">One is of a newer format.</exception>
    /// <exception cref="IOException">The disk failed.</exception>
    public static SnapshotStore Open(IStorage storage, Guid clusterId, SnapshotInfo? verified = null)
    {
        var store = new SnapshotStore(storage);
        foreach (string temp in (string[])[SnapshotNames.Temp, SnapshotNames.Fetched])
            storage.DeleteIfExists(temp);
        // A killed process may have renamed a file without making that durable: before anything counts on it.
        storage.SyncDirectory();
        foreach (LogIndex index in Indexes(storage))
        {
            if (store._kept.Count == KeptCount)
                break;
            store.Consider(index, clusterId, verified);
        }
        return store;
    }

    /// <summary>Finds and verifies the restart snapshot. Call <see cref="MatchRestart"/> before it is used.</summary>
    internal void FindRestart(Guid clusterId)
    {
        try
        {
            if (Storage.Exists(SnapshotNames.Restart) && Glance(SnapshotNames.Restart) is var found
                && found.Header.ClusterId == clusterId && found.Index > (Newest?.Index ?? LogIndex.Zero))
                Restart = SnapshotReader.Verify(Storage, SnapshotNames.Restart);
        }
        catch (Exception unusable) when (unusable is LogCorruptionException or NodeDirectoryException or IOException)
        {
            _notes.Add(unusable.Message);
        }
    }

    /// <summary>Removes the file of a restart snapshot unless it is sound, and the log holds its last record.</summary>
    internal void MatchRestart(RecordLog log)
    {
        if (Restart is { Header.Last: var last } && last.Index >= log.FirstIndex && last.Index <= log.LastIndex
            && log.HeaderAt(last.Index).Chain == last.Chain)
            return;
        Restart = null;
        RemoveRestart(Storage);
    }

    /// <summary>Removes the file of the restart snapshot, if there is one. Blocks; on any thread.</summary>
    internal static void RemoveRestart(IStorage storage)
    {
        if (!storage.Exists(SnapshotNames.Restart))
            return;
        storage.Delete(SnapshotNames.Restart);
        storage.SyncDirectory();
    }

    /// <summary>A new snapshot is durable; it is newer than all others.</summary>
    public void Added(SnapshotInfo snapshot)
    {
        Check.That(Newest is not { } newest || newest.Index < snapshot.Index, "snapshots rise");
        _kept.Insert(0, snapshot);
        Restart = null;
        if (_kept.Count > KeptCount)
            _kept.RemoveAt(KeptCount);
    }

    /// <summary>The file of a snapshot was removed or damaged: it no longer stands for any part of the log.</summary>
    internal void Lost(string name) => _kept.RemoveAll(snapshot => snapshot.Name == name);

    /// <summary>Removes all files of snapshots that newer ones make useless. Blocks; on any thread.</summary>
    /// <param name="storage">The data directory.</param>
    /// <param name="kept">
    /// Those that stay, the newest first. What is newer than all of them stays, too: a damaged one proves that so much
    /// was committed (<see cref="DamagedIndex"/>), and another thread may have put a sound one there by now.
    /// </param>
    /// <exception cref="IOException">The disk failed.</exception>
    public static void RemoveUseless(IStorage storage, IReadOnlyList<SnapshotInfo> kept)
    {
        bool removed = false;
        foreach (LogIndex index in Indexes(storage))
        {
            string name = SnapshotNames.Of(index);
            if (index > kept[0].Index || kept.Any(snapshot => snapshot.Name == name))
                continue;
            storage.Delete(name);
            removed = true;
        }
        if (removed)
            storage.SyncDirectory();
    }

    /// <summary>Those that are kept, the newest first. A copy.</summary>
    public IReadOnlyList<SnapshotInfo> Kept => [.. _kept];

    /// <summary>Indexes of all snapshots in a directory by their names, the newest first; none is looked at.</summary>
    internal static IEnumerable<LogIndex> Indexes(IStorage storage)
    {
        List<LogIndex> indexes = [];
        foreach (string name in storage.List())
        {
            if (SnapshotNames.TryParse(name, out LogIndex index))
                indexes.Add(index);
        }
        return indexes.OrderByDescending(index => index);
    }

    // The newest is read whole. Of the older one the header is enough until it is needed.
    private void Consider(LogIndex index, Guid clusterId, SnapshotInfo? verified)
    {
        string name = SnapshotNames.Of(index);
        try
        {
            SnapshotInfo found = Glance(name);
            bool isVerified = (verified?.HeaderCrc, verified?.LengthBytes) == (found.HeaderCrc, found.LengthBytes);
            if (_kept.Count == 0 && !isVerified)
                found = SnapshotReader.Verify(Storage, name);
            string? misplaced = found.Header.ClusterId != clusterId
                ? $"it belongs to cluster {found.Header.ClusterId}, this node to {clusterId}"
                : found.Index != index ? $"it is of index {found.Index}, not of the one in its name" : null;
            if (misplaced is null)
                _kept.Add(found);
            else
                _notes.Add(SnapshotDamage.At(Storage, name, 0, misplaced).Message);
        }
        catch (LogCorruptionException damaged)
        {
            _notes.Add(damaged.Message);
            DamagedIndex = LogIndex.Max(DamagedIndex, index);
        }
    }

    private SnapshotInfo Glance(string name)
    {
        using SnapshotReader reader = SnapshotReader.Open(Storage, name);
        return reader.Info;
    }
}

/// <summary>A snapshot that is durable and whole.</summary>
/// <param name="Header">What it is of.</param>
/// <param name="Name">Name of its file in the data directory.</param>
/// <param name="LengthBytes">Length of the file.</param>
/// <param name="HeaderCrc">Checksum over the whole header: names this very file among those of one index.</param>
internal sealed record SnapshotInfo(SnapshotHeader Header, string Name, long LengthBytes, uint HeaderCrc)
{
    /// <summary>The last index whose effect is in it.</summary>
    public LogIndex Index => Header.Index;
}

/// <summary>Names of the files of snapshots in a data directory.</summary>
internal static class SnapshotNames
{
    /// <summary>A snapshot that is being written; worth nothing after a crash.</summary>
    public const string Temp = "snapshot.tmp";

    /// <summary>A snapshot that is being fetched from another node; worth nothing after a crash.</summary>
    public const string Fetched = "snapshot.fetched";

    /// <summary>The restart snapshot.</summary>
    internal const string Restart = "snapshot.restart";

    private const string Prefix = "snapshot-";

    /// <summary>Name of the snapshot of an index: <c>snapshot-</c> and 16 hexadecimal digits.</summary>
    public static string Of(LogIndex index) =>
        string.Create(CultureInfo.InvariantCulture, $"{Prefix}{index.Value:x16}");

    /// <summary>Reads the index out of a file name; false for other files.</summary>
    public static bool TryParse(string name, out LogIndex index)
    {
        index = LogIndex.Zero;
        if (name.Length != Prefix.Length + 16 || !name.StartsWith(Prefix, StringComparison.Ordinal)
            || !ulong.TryParse(
                name.AsSpan(Prefix.Length), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture,
                out ulong value))
            return false;
        index = new LogIndex(value);
        return name == Of(index);
    }
}
