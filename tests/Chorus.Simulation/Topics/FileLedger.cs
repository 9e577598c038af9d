using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Common.Store;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Topics;

/// <summary>The content of every extent at every index, and the checks of the nodes' files against it.</summary>
internal sealed class FileLedger(SimulationContext context) : IMessageSink
{
    private readonly SortedDictionary<string, Content> _files = new(StringComparer.Ordinal);
    private readonly List<Content> _grown = [];

    /// <summary>All files that have ever been written.</summary>
    public IEnumerable<string> Names => _files.Keys;

    public void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        if (!_files.TryGetValue(key.FileName, out Content? file))
            _files[key.FileName] = file = new Content { Key = key };
        file.Bytes.Write(header);
        file.Bytes.Write(messages);
        file.HasCompressed |= CompressedBatch.Begins(messages);
        _grown.Add(file);
    }

    public void Remove(Extent extent, LogIndex index) => _files[extent.Key.FileName].TrimmedAt = index.Value;

    /// <summary>What was appended belongs to the command at an index.</summary>
    public void EndCommand(ulong index)
    {
        foreach (Content file in _grown)
            file.Lengths.Add((index, file.Bytes.WrittenCount));
        _grown.Clear();
    }

    /// <summary>Checks each snapshot of a node when it gets its name, and each file when it is deleted.</summary>
    public void Watch(SimulatedNode node)
    {
        node.Storage.Renamed = name => CheckSnapshot(node, name);
        // What the newest snapshot implies must still hold after a crash, although batches have moved since.
        if (!node.HasFlippedBits && node.Storage.Names.LastOrDefault(IsSnapshot) is { } newest)
            CheckSnapshot(node, newest);
        node.Messages!.Deleting = name => CheckDeletion(node, name);
    }

    /// <summary>Whether the beginning of a file would survive a power loss, or is no longer needed.</summary>
    public bool IsSafe(SimulatedStorage storage, string name, int bytes) =>
        _files[name] is var file && (file.TrimmedAt > 0 || file.IsDurable(storage, name, bytes));

    /// <summary>Whether the beginning of a file is right, durable or not, or is no longer needed.</summary>
    public bool IsWritten(SimulatedStorage storage, string name, int bytes) => _files[name] is var file
        && (file.TrimmedAt > 0 || (StoredExtents.Read(storage, name, isDurable: false) is { } stored
            && stored.AsSpan().StartsWith(file.Bytes.WrittenSpan[..bytes])));

    /// <summary>Whether a folder has all that was written to a file, even if that is trimmed.</summary>
    public bool IsWhole(SimulatedStorage storage, string name, bool isDurable) =>
        StoredExtents.Read(storage, name, isDurable) is { } stored
        && _files[name].Bytes.WrittenSpan.SequenceEqual(stored);

    /// <summary>Whether a folder has exactly what was written to a file up to an index.</summary>
    public bool IsAsAt(SimulatedStorage storage, string name, ulong index)
    {
        Content file = _files[name];
        int bytes = file.Lengths.FindLast(length => length.Index <= index).Bytes;
        return file.Bytes.WrittenSpan[..bytes].SequenceEqual(StoredExtents.Read(storage, name, isDurable: false));
    }

    /// <summary>Names the partition and the first offset of a file.</summary>
    public ExtentKey KeyOf(string name) => _files[name].Key;

    /// <summary>The index of the command that has removed a file; 0 if it is kept.</summary>
    public ulong TrimmedAt(string name) => _files[name].TrimmedAt;

    /// <summary>Whether a file is kept, and has a compressed batch.</summary>
    public bool KeepsCompressed(string name) => _files[name] is { TrimmedAt: 0, HasCompressed: true };

    /// <summary>How the files of a node differ from the extents that are kept; null if they do not.</summary>
    public string? DifferenceOf(SimulatedNode node)
    {
        // These observers never copy a message, so trimmed files wait for them.
        bool isAwaited = node.Process?.Replica.Node.Configuration.Members
            .Any(member => member.Id.Value.StartsWith("silent", StringComparison.Ordinal)) == true;
        foreach ((string name, Content file) in _files)
        {
            byte[]? image = StoredExtents.Read(node.Messages!, name, isDurable: false);
            if (file.TrimmedAt > 0 && image is not null && !isAwaited)
                return $"{node.Name} keeps {name}, which is trimmed";
            if (file.TrimmedAt == 0 && (image is null || !file.Bytes.WrittenSpan.SequenceEqual(image)))
                return $"{node.Name} lacks {name}: it has {image?.Length} of {file.Bytes.WrittenCount} bytes";
        }
        return WasteOf(node, isAwaited);
    }

    private static bool IsSnapshot(string name) => SnapshotNames.TryParse(name, out _);

    // The segment that the log still writes does not count. Nobody repairs trimmed files, so they may pin segments.
    private string? WasteOf(SimulatedNode node, bool hasTrimmedFiles)
    {
        SimulatedStorage folder = node.Messages!;
        string[] links = [.. folder.Names.Where(name => SegmentLink.TryParse(name, out _))];
        BatchPlace[] places = [.. StoredExtents.In(folder).SelectMany(name => StoredExtents.PlacesOf(folder, name))];
        long linkedBytes = links.Sum(name => folder.Find(name, isDurable: false)!.Length);
        long usedBytes = places.Sum(place => place.Length);
        double allowedBytes = ((1 + ReclaimStep.WastedShare) * usedBytes)
            + ((ReclaimStep.WastedSegments + 1) * context.Plan.Log.SegmentSizeBytes);
        return linkedBytes > allowedBytes && !hasTrimmedFiles
            ? $"{node.Name} keeps {linkedBytes} bytes of segments for {usedBytes} bytes of batches"
            : null;
    }

    private void CheckSnapshot(SimulatedNode node, string snapshot)
    {
        LogIndex index;
        if (snapshot == SnapshotNames.Restart)
            index = SnapshotReader.Verify(node.Storage.Clone(), snapshot).Index;
        else if (!SnapshotNames.TryParse(snapshot, out index))
            return;
        foreach ((string name, Content file) in _files)
        {
            if (file.TrimmedAt > 0 || node.DamagedMessages.ContainsKey(name))
                continue;
            int bytes = file.Lengths.FindLast(length => length.Index <= index.Value).Bytes;
            if (bytes > 0 && !file.IsDurable(node.Messages!, name, bytes))
            {
                throw new Violation(
                    "a snapshot implies its messages",
                    $"{node.Name} has a snapshot at {index}, and {bytes} bytes of {name} are not durable");
            }
        }
    }

    private void CheckDeletion(SimulatedNode node, string name)
    {
        if (SegmentLink.TryParse(name, out SegmentLink link))
            CheckUnused(node, link);
        else if (ExtentKey.TryParseList(name, out ExtentKey key))
            context.Invariants.Situations.NoteIf(_files[key.FileName].TrimmedAt == 0, Situation.BatchesCopiedOut);
        if (!_files.TryGetValue(name, out Content? file))
            return;
        ulong durable = node.Process!.Replica.Node.DurableIndex.Value;
        if (file.TrimmedAt == 0 || file.TrimmedAt > durable)
        {
            throw new Violation(
                "no file goes before its trim is durable",
                $"{node.Name} deletes {name}, trimmed at {file.TrimmedAt}, with a log that is durable to {durable}");
        }
    }

    private void CheckUnused(SimulatedNode node, SegmentLink link)
    {
        SimulatedStorage folder = node.Messages!;
        context.Invariants.Situations.Note(Situation.LinkDeleted);
        foreach (string name in StoredExtents.In(folder).Where(name => !node.DamagedMessages.ContainsKey(name)))
        {
            if (_files[name].TrimmedAt == 0 && StoredExtents.PlacesOf(folder, name).Exists(place => place.Link == link))
                throw new Violation("no segment goes while it is used", $"{node.Name} deletes {link} under {name}");
        }
    }

    private sealed class Content
    {
        public required ExtentKey Key { get; init; }

        public ArrayBufferWriter<byte> Bytes { get; } = new();

        public List<(ulong Index, int Bytes)> Lengths { get; } = [];

        /// <summary>The command that removed it; 0: it is kept.</summary>
        public ulong TrimmedAt { get; set; }

        public bool HasCompressed { get; set; }

        public bool IsDurable(SimulatedStorage storage, string name, int bytes) =>
            StoredExtents.Read(storage, name, isDurable: true) is { } stored
            && stored.AsSpan().StartsWith(Bytes.WrittenSpan[..bytes]);
    }
}
