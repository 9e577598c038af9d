using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Past;

/// <summary>What the index knows of a run of records in one segment. It only rules the run out.</summary>
internal readonly struct PastBlock
{
    /// <summary>Summarizes records.</summary>
    /// <param name="records">Whole and verified.</param>
    /// <param name="first">The index of the first.</param>
    /// <param name="position">Where that stands in its file.</param>
    /// <param name="previousMicros">The time of the record before it.</param>
    /// <param name="hashes">Scratch space.</param>
    public PastBlock(ReadOnlySpan<byte> records, ulong first, long position, long previousMicros, HashSet<uint> hashes)
    {
        (First, Position, SizeBytes) = (first, position, records.Length);
        LastTimeMicros = previousMicros;
        hashes.Clear();
        List<PlacedNote>? notes = null;
        for (var walk = new RecordReader(records, new LogIndex(first), verify: false); walk.Read();)
        {
            RecordHeader header = walk.Header;
            NotedRun.Add(ref notes, header, walk.Payload, LastTimeMicros);
            (Last, LastTimeMicros) = (header.Index.Value, header.TimeMicros);
            if (header.Kind == RecordKind.NoOp)
                ToldUntil = Math.Max(ToldUntil, CommandOutcomesView.UntilOf(walk.Payload).Value);
            if (!CommandPayload.TryRead(header.Kind, walk.Payload, out ReadOnlySpan<byte> bytes))
                continue;
            HasUnreadable |= !KeyChangeReader.CanRead(header, walk.Payload);
            var command = new StoreCommand(bytes);
            HasMoves |= command.Operation == KvCommand.Types.Operation.ShardStep && IsHandover(bytes);
            if (command.Part == StorePart.Keys)
                AddKeys(command, hashes);
        }
        Keys = new BlockKeys(hashes);
        Notes = notes?.ToArray() ?? [];
    }

    public ulong First { get; }

    public ulong Last { get; }

    public long Position { get; }

    public int SizeBytes { get; }

    public long LastTimeMicros { get; }

    /// <summary>Its records tell the outcomes of commands before this index.</summary>
    public ulong ToldUntil { get; }

    /// <summary>Whether slots left or arrived here.</summary>
    public bool HasMoves { get; }

    /// <summary>Whether it has a newer command, which may change any key.</summary>
    public bool HasUnreadable { get; }

    public BlockKeys Keys { get; }

    /// <summary>See <see cref="NotedRun.Notes"/>.</summary>
    public PlacedNote[] Notes { get; }

    private static bool IsHandover(ReadOnlySpan<byte> command) =>
        ShardCommand.TryReadStep(command, out ShardStep? step, out _)
        && step.Kind is ShardStep.Types.Kind.Release or ShardStep.Types.Kind.Serve;

    private static void AddKeys(in StoreCommand command, HashSet<uint> hashes)
    {
        if (command.Operation != KvCommand.Types.Operation.Edit)
        {
            hashes.Add(HashOf(command.Key, command.Operation == KvCommand.Types.Operation.Increment));
            return;
        }
        for (var steps = new KvEditReader(command.Bytes); steps.Read();)
        {
            KvEditView step = steps.Step;
            bool isPlain = step is { Edit: KvEdit.Add or KvEdit.Subtract, Flags: 0 } && step.ExpiryAt(0) == 0;
            hashes.Add(HashOf(step.Key, isPlain));
        }
    }

    private static uint HashOf(ReadOnlySpan<byte> key, bool isPlainIncrement) =>
        isPlainIncrement ? BlockKeys.IncrementHashOf(key) : BlockKeys.HashOf(key);
}
