using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Tests.Replica;

/// <summary>A peer tells an older copy of a directory from the directory itself, by what both have stored.</summary>
public sealed class StartHistoryTests
{
    private const int SlotBytes = 4096;
    private const int RecordAt = 120;

    private static readonly PeerEnvelope From = new(Guid.Empty, new NodeId("a"), 7, new NodeId("b"), "a:1", "");

    private ProcessGate _gate = new([]);
    private ulong _processes;

    [Fact]
    public void A_copy_stays_refused_however_often_it_and_the_peer_restart()
    {
        byte[] copy = Run(null).Bytes;
        Assert.True(Admits(Run(copy)));
        for (int start = 0; start < 10 * StartHistory.StartsMax; start++)
        {
            RestartPeer();
            Life idle = Run(copy, writes: 0, hasLeader: false);
            Assert.False(Admits(idle), $"start {start}");
            copy = idle.Bytes;
        }
    }

    [Fact]
    public void A_copy_of_a_running_node_is_refused_once_that_node_has_written_again()
    {
        byte[] first = Run(null).Bytes;
        Life copied = Run(first, writes: 2);
        _processes--;
        Assert.True(Admits(Run(first, writes: 3)));
        RestartPeer();
        Assert.False(Admits(Run(copied.Bytes, writes: 9)));
    }

    [Fact]
    public void A_start_that_only_followed_a_leader_tells_the_directory_from_its_copy()
    {
        byte[] copy = Run(null).Bytes;
        Assert.True(Admits(Run(copy, writes: 0)));
        Assert.False(Admits(Run(Run(copy, writes: 5).Bytes)));
    }

    [Fact]
    public void A_copy_from_before_the_upgrade_is_refused()
    {
        byte[] copy = RunOld(null).Bytes;
        Assert.True(Admits(RunOld(copy)));
        RestartPeer();
        Assert.False(Admits(Run(Run(copy, writes: 9).Bytes)));
    }

    [Fact]
    public void The_directory_is_admitted_after_its_idle_copy_was()
    {
        byte[] original = Run(null).Bytes;
        byte[] copy = original;
        for (int start = 0; start < 9; start++)
            copy = Run(copy, writes: 0, hasLeader: false).Bytes;
        Life idle = Run(copy, writes: 0, hasLeader: false);
        Assert.True(Admits(idle));
        Assert.True(Admits(Run(original)));
        Assert.False(Admits(idle));
    }

    [Fact]
    public void A_restored_copy_is_admitted_only_with_the_state_that_takes_its_vote_and_then_replaces_the_original()
    {
        byte[] copy = Run(null).Bytes;
        Life original = Run(copy, writes: 9);
        Assert.True(Admits(original));
        Assert.False(Admits(Run(copy, rejoinTerm: 50)));
        Assert.True(Admits(Run(Run(copy, rejoinTerm: 50, abstains: true).Bytes)));
        RestartPeer();
        Assert.False(Admits(Run(original.Bytes)));
        Assert.True(Admits(Run(Run(copy, rejoinTerm: 51, abstains: true).Bytes)));
    }

    [Fact]
    public void A_sound_directory_is_never_refused_across_torn_writes_rot_absences_and_changes_of_version()
    {
        for (int seed = 0; seed < 40; seed++)
        {
            var random = new Random(seed);
            _gate = new ProcessGate([]);
            byte[] bytes = Run(null).Bytes;
            double heard = random.Next(2) == 0 ? 0.8 : 0.05;
            for (int start = 0; start < 60; start++)
            {
                Life life = random.Next(8) == 0 ? RunOld(bytes) : Run(bytes, random.Next(3), random.Next(3) > 0);
                if (random.NextDouble() < heard)
                    Assert.True(Admits(life), $"seed {seed}, start {start}");
                if (random.Next(3) == 0)
                    RestartPeer();
                bytes = life.Bytes;
                if (random.Next(3) == 0)
                {
                    byte[] next = random.Next(2) == 0 ? RunOld(bytes, writes: 0).Bytes : Run(bytes, 0, false).Bytes;
                    int cut = (random.Next(2) * SlotBytes) + random.Next(500);
                    bytes = [.. next[..cut], .. bytes[cut..]];
                }
                else if (random.Next(3) == 0)
                {
                    bytes[(random.Next(2) * SlotBytes) + random.Next(200)] ^= 4;
                }
            }
        }
    }

    [Fact]
    public void The_longest_record_fits_beside_the_hard_state()
    {
        byte[]? bytes = null;
        for (int start = 0; start <= StartHistory.StartsMax; start++)
            bytes = Run(bytes).Bytes;
        HeardStart[] heard =
            [.. Enumerable.Range(1, StartRecord.HeardMax).Select(i => new HeardStart((ulong)i, new StartMark(1, 2)))];
        MemoryStorage storage = StorageOf(bytes);
        using (HardStateFile file = HardStateFile.Open(storage, out _))
        {
            file.Note(new StartNotes(99, heard));
            file.Save(file.Recovered);
        }
        using HardStateFile again = HardStateFile.Open(storage, out _);
        Assert.Equal(heard, again.Starts!.Heard);
        Assert.Equal(StartHistory.BytesMax, again.Starts.History.Length);
    }

    [Fact]
    public void A_frame_carries_the_lease_and_the_clock_in_bits_that_older_releases_ignore()
    {
        const long WallMicros = 1_800_000_000_123_000;
        Life life = Run(null);
        byte[] bytes = new byte[ProcessFrame.BytesMax];
        var plain = new ProcessFrame(life.Mark, new StartHistory(life.History));
        int length = plain.Encode(bytes);
        Assert.Equal(length, (plain with { LeaseMicros = 53_973_999, WallMicros = WallMicros }).Encode(bytes));
        Assert.True(ProcessFrame.TryDecode(bytes.AsSpan(0, length), out ProcessFrame frame));
        Assert.Equal((53_973_000, WallMicros, false), (frame.LeaseMicros, frame.WallMicros, frame.HasLostEntries));
    }

    private void RestartPeer() => _gate = new ProcessGate(_gate.Heard);

    private bool Admits(Life life)
    {
        byte[] bytes = new byte[ProcessFrame.BytesMax];
        int length = new ProcessFrame(life.Mark, new StartHistory(life.History)).Encode(bytes);
        Assert.True(ProcessFrame.TryDecode(bytes.AsSpan(0, length), out ProcessFrame frame));
        return _gate.Admits(From, frame, out _);
    }

    private Life Run(byte[]? bytes, int writes = 1, bool hasLeader = true, ulong rejoinTerm = 0, bool abstains = false)
    {
        MemoryStorage storage = StorageOf(bytes);
        using HardStateFile file = HardStateFile.Open(storage, out _);
        (ulong process, ulong found) = (++_processes, file.Sequence);
        file.Note(new StartNotes(process, []) { HasHadLeader = hasLeader, RejoinTerm = new Term(rejoinTerm) });
        HardState state = file.Recovered;
        file.Save(state);
        if (abstains)
            state = state with { Term = new Term(rejoinTerm), HasLostEntries = true };
        for (int i = 0; i < writes; i++)
            file.Save(state = state with { Commit = state.Commit.Next });
        return new Life(new ProcessMark(process, found, file.Sequence), file.Starts!.History, BytesOf(storage));
    }

    // As 0.2.0: it clears the record with each write.
    private Life RunOld(byte[]? bytes, int writes = 1)
    {
        Life life = Run(bytes, writes);
        life.Bytes.AsSpan(RecordAt..SlotBytes).Clear();
        life.Bytes.AsSpan((SlotBytes + RecordAt)..).Clear();
        return life with { Mark = life.Mark with { Process = _processes }, History = null };
    }

    private static MemoryStorage StorageOf(byte[]? bytes)
    {
        var storage = new MemoryStorage();
        if (bytes is not null)
        {
            using IStorageFile file = storage.Create(HardStateFile.Name);
            file.Write(0, bytes);
        }
        return storage;
    }

    private static byte[] BytesOf(MemoryStorage storage)
    {
        using IStorageFile file = storage.Open(HardStateFile.Name, writable: false);
        byte[] bytes = new byte[file.Length];
        file.Read(0, bytes);
        return bytes;
    }

    private sealed record Life(ProcessMark Mark, byte[]? History, byte[] Bytes);
}
