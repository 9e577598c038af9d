using System.Buffers.Binary;
using System.Text;
using Chorus.Raft;

namespace Chorus.Common.Log;

/// <summary>
/// Term, vote and commit in the file <c>hard-state</c>: two slots of 4096 bytes, each with magic u32, crc32c u32,
/// format u32, length of the vote u32, sequence u64, term u64, commit u64, vote (64 bytes, padded with zeros). Format 2
/// goes on with crc32c u32 of the rest, flags u32 (1: entries were lost), number of the newest segment u64. From
/// byte 120 on a replica stores a <see cref="StartRecord"/>, and at the end a <see cref="BootMark"/>, the
/// <see cref="PauseJumps"/>, a <see cref="LagSkip"/> and a <see cref="RunRecord"/>. Format 1 is only read.
/// </summary>
/// <remarks>
/// Every state is written to both slots, one after the other, each durable before the next is touched: a crash
/// tears one slot at most, and a slot that rots later does not take the vote with it. Used by the disk's thread.
/// </remarks>
internal sealed class HardStateFile : IDisposable
{
    public const string Name = "hard-state";
    private const string TempName = "hard-state.tmp";
    private const int SlotBytes = 4096;
    private const int BaseBytes = 104;
    private const int UsedBytes = 120;
    private const int RunAt = SlotBytes - RunRecord.SizeBytes;
    private const int LagSkipAt = RunAt - LagSkip.StoredBytes;
    private const int JumpsAt = LagSkipAt - PauseJumps.StoredBytes;
    private const int BootAt = JumpsAt - BootMark.StoredBytes;
    private const uint LostFlag = 1;
    private const uint Magic = 0x5348_4331; // "1CHS"
    private const uint BaseFormat = 1;
    private const uint Format = 2;

    private readonly IStorageFile _file;
    private readonly byte[] _slot = new byte[SlotBytes];
    private ulong _sequence;
    private HardState _state;
    private volatile StartNotes? _notes;
    private volatile RunRecord? _run;
    private volatile PauseJumps _jumps = PauseJumps.None;
    private volatile BootMark? _boot;
    private long _lagSkippedAtMicros;

    private HardStateFile(IStorageFile file) => _file = file;

    /// <summary>What the file held when it was opened.</summary>
    public HardState Recovered { get; private set; }

    /// <summary>Number of the newest state: rises with each that is written, over restarts.</summary>
    public ulong Sequence => _sequence;

    /// <summary>
    /// Number of the newest segment that was begun; 0 where that was never written down. If its file is gone, records
    /// are lost that stood at the end.
    /// </summary>
    public ulong NewestSegment { get; private set; }

    /// <summary>What is stored about starts with the newest state; null: nothing.</summary>
    public StartRecord? Starts { get; private set; }

    /// <summary>What the previous process has stored; null if it stored nothing, or there was none.</summary>
    public RunRecord? PreviousRun { get; private set; }

    /// <summary>The <see cref="LagSkip"/> that the following writes store. Any thread.</summary>
    public long LagSkippedAtMicros
    {
        get => Volatile.Read(ref _lagSkippedAtMicros);
        set => Volatile.Write(ref _lagSkippedAtMicros, value);
    }

    /// <summary>The jumps that the following writes store. Any thread.</summary>
    public PauseJumps Jumps
    {
        get => _jumps;
        set => _jumps = value;
    }

    /// <summary>The mark that the following writes store. Any thread.</summary>
    public BootMark? Boot
    {
        get => _boot;
        set => _boot = value;
    }

    /// <summary>Opens the file, or makes it where there is none.</summary>
    /// <param name="storage">The directory.</param>
    /// <param name="note">Null, or a sentence on a slot that had to be repaired.</param>
    public static HardStateFile Open(IStorage storage, out string? note)
    {
        note = null;
        if (!storage.Exists(Name))
            Create(storage);
        var file = new HardStateFile(storage.Open(Name, writable: true)) { Recovered = HardState.Empty };
        try
        {
            note = file.Load(storage);
        }
        catch
        {
            file.Dispose();
            throw;
        }
        return file;
    }

    /// <summary>Reads the newest state and changes nothing; another process may be writing.</summary>
    /// <param name="storage">The directory; it has the file.</param>
    /// <param name="state">The state.</param>
    /// <returns>False when both copies are damaged.</returns>
    public static bool TryRead(IStorage storage, out HardState state)
    {
        using var file = new HardStateFile(storage.Open(Name, writable: false));
        bool first = file.TryDecode(0, storage, out Slot firstSlot);
        bool second = file.TryDecode(1, storage, out Slot secondSlot);
        state = first && (!second || firstSlot.Sequence >= secondSlot.Sequence) ? firstSlot.State : secondSlot.State;
        return first || second;
    }

    /// <summary>Makes a state durable.</summary>
    public void Save(HardState state)
    {
        bool hasChanged = state != _state;
        _state = state;
        Write(hasChanged);
    }

    /// <summary>Sets what the following writes store about starts. May be called by any thread.</summary>
    public void Note(StartNotes notes) => _notes = notes;

    /// <summary>Sets what the following writes store for the next process. May be called by any thread.</summary>
    public void NoteRun(RunRecord run) => _run = run;

    /// <summary>Makes a state durable with which the node goes on instead of the one that was found.</summary>
    public void Recover(HardState state)
    {
        Save(state);
        Recovered = state;
    }

    /// <summary>Makes it durable that a segment was begun: before any record in it is counted on.</summary>
    public void NoteSegment(ulong sequence)
    {
        NewestSegment = Math.Max(NewestSegment, sequence);
        Write(hasChanged: true);
    }

    /// <summary>
    /// Makes it durable that the log is removed for a snapshot: what says how far it reached no longer holds.
    /// </summary>
    public void NoteRemoval()
    {
        NewestSegment = 0;
        Recover(_state.HasLostEntries ? _state : _state with { Commit = LogIndex.Zero });
    }

    private void Write(bool hasChanged)
    {
        if (_notes is { } notes)
            Starts = NextStarts(notes, hasChanged);
        _sequence++;
        Encode();
        for (int slot = 0; slot < 2; slot++)
        {
            IoRetry.Write(_file, slot * SlotBytes, _slot);
            _file.Sync();
        }
    }

    // A write that only stores what was heard does not advance the history: peers would store each other's for ever.
    private StartRecord NextStarts(StartNotes notes, bool hasChanged)
    {
        byte[] encoded = Starts?.History ?? StartHistory.After(_sequence);
        // Only together with the state that takes the vote away: the new history no longer shows that this is a copy.
        if (_state.HasLostEntries && _state.Term >= notes.RejoinTerm
            && new StartHistory(encoded).From < notes.RejoinNumber)
        {
            _sequence = Math.Max(_sequence, notes.RejoinNumber);
            encoded = StartHistory.After(_sequence);
        }
        var history = new StartHistory(encoded);
        if (hasChanged || (notes.HasHadLeader && history.Latest.Process != notes.Process))
            encoded = history.With(new StartMark(notes.Process, _sequence + 1));
        return new StartRecord(encoded, notes.Heard);
    }

    /// <inheritdoc/>
    public void Dispose() => _file.Dispose();

    private static void Create(IStorage storage)
    {
        using (IStorageFile temp = storage.CreateAnew(TempName))
        {
            var file = new HardStateFile(temp);
            file.Save(HardState.Empty);
        }
        storage.Rename(TempName, Name);
        storage.SyncDirectory();
    }

    private string? Load(IStorage storage)
    {
        // What a killed process wrote may still be only in the page cache; nothing is counted on before this.
        _file.Sync();
        bool first = TryDecode(0, storage, out Slot firstSlot);
        bool second = TryDecode(1, storage, out Slot secondSlot);
        if (!first && !second)
            throw LogDamage.HardState(storage, "both copies of term and vote are damaged");
        bool useFirst = first && (!second || firstSlot.Sequence >= secondSlot.Sequence);
        Slot newest = useFirst ? firstSlot : secondSlot;
        (_sequence, _state, NewestSegment) = (newest.Sequence, newest.State, newest.NewestSegment);
        Recovered = _state;
        // If the newest write was torn it was never reported, so the record before it holds all that peers know.
        Slot other = useFirst ? secondSlot : firstSlot;
        Starts = newest.Starts ?? (other.Sequence + 1 >= newest.Sequence ? other.Starts : null);
        _run = PreviousRun = RunRecord.Merge(firstSlot.Run, secondSlot.Run);
        LagSkippedAtMicros = Math.Max(firstSlot.LagSkippedAtMicros, secondSlot.LagSkippedAtMicros);
        Boot = newest.Boot ?? other.Boot;
        Jumps = newest.Jumps.With(first && second ? other.Jumps.All : []);
        if (first && second && firstSlot.Sequence == secondSlot.Sequence)
            return null;
        int repaired = useFirst ? 1 : 0;
        Encode();
        _file.Write(repaired * SlotBytes, _slot);
        _file.Sync();
        return $"{Path.Combine(storage.Location, Name)}, offset {repaired * SlotBytes}: a copy of term and vote was "
            + $"torn; repaired from the other one (term {Recovered.Term}).";
    }

    private void Encode()
    {
        Span<byte> slot = _slot;
        slot.Clear();
        BinaryPrimitives.WriteUInt32LittleEndian(slot, Magic);
        BinaryPrimitives.WriteUInt32LittleEndian(slot[8..], Format);
        int vote = Encoding.UTF8.GetBytes(_state.VotedFor.Value ?? "", slot[40..BaseBytes]);
        BinaryPrimitives.WriteUInt32LittleEndian(slot[12..], (uint)vote);
        BinaryPrimitives.WriteUInt64LittleEndian(slot[16..], _sequence);
        BinaryPrimitives.WriteUInt64LittleEndian(slot[24..], _state.Term.Value);
        BinaryPrimitives.WriteUInt64LittleEndian(slot[32..], _state.Commit.Value);
        BinaryPrimitives.WriteUInt32LittleEndian(slot[4..], Crc32C.Compute(slot[8..BaseBytes]));
        Starts?.Encode(slot[UsedBytes..], _sequence);
        Boot?.Encode(slot[BootAt..]);
        Jumps.Encode(slot[JumpsAt..]);
        LagSkip.Encode(LagSkippedAtMicros, slot[LagSkipAt..]);
        _run?.Encode(slot[RunAt..]);
        BinaryPrimitives.WriteUInt32LittleEndian(slot[108..], _state.HasLostEntries ? LostFlag : 0);
        BinaryPrimitives.WriteUInt64LittleEndian(slot[112..], NewestSegment);
        BinaryPrimitives.WriteUInt32LittleEndian(slot[104..], Crc32C.Compute(slot[108..UsedBytes]));
    }

    private bool TryDecode(int slotNumber, IStorage storage, out Slot found)
    {
        found = default;
        Span<byte> slot = stackalloc byte[SlotBytes];
        slot = slot[.._file.Read(slotNumber * SlotBytes, slot)];
        if (slot.Length < UsedBytes)
            return false;
        if (BinaryPrimitives.ReadUInt32LittleEndian(slot) != Magic
            || BinaryPrimitives.ReadUInt32LittleEndian(slot[4..]) != Crc32C.Compute(slot[8..BaseBytes]))
            return false;
        uint format = BinaryPrimitives.ReadUInt32LittleEndian(slot[8..]);
        if (format > Format)
            throw NewerVersion.File(storage, Name, format, Format);
        bool isExtended = format > BaseFormat;
        if (isExtended
            && BinaryPrimitives.ReadUInt32LittleEndian(slot[104..]) != Crc32C.Compute(slot[108..UsedBytes]))
            return false;
        int vote = (int)Math.Min(NodeId.LengthMax, BinaryPrimitives.ReadUInt32LittleEndian(slot[12..]));
        var state = new HardState(
            new Term(BinaryPrimitives.ReadUInt64LittleEndian(slot[24..])),
            new NodeId(Encoding.UTF8.GetString(slot.Slice(40, vote))),
            new LogIndex(BinaryPrimitives.ReadUInt64LittleEndian(slot[32..])),
            isExtended && (BinaryPrimitives.ReadUInt32LittleEndian(slot[108..]) & LostFlag) != 0);
        ulong sequence = BinaryPrimitives.ReadUInt64LittleEndian(slot[16..]);
        found = new Slot(
            sequence, state, isExtended ? BinaryPrimitives.ReadUInt64LittleEndian(slot[112..]) : 0,
            StartRecord.Decode(slot[UsedBytes..], sequence), RunRecord.Decode(slot[Math.Min(RunAt, slot.Length)..]),
            LagSkip.Decode(slot[Math.Min(LagSkipAt, slot.Length)..]),
            PauseJumps.Decode(slot[Math.Min(JumpsAt, slot.Length)..]),
            BootMark.Decode(slot[Math.Min(BootAt, slot.Length)..]));
        return true;
    }

    private readonly record struct Slot(
        ulong Sequence, HardState State, ulong NewestSegment, StartRecord? Starts, RunRecord? Run,
        long LagSkippedAtMicros, PauseJumps Jumps, BootMark? Boot);
}
