using Chorus.Common.Client;
using Chorus.Common.Log;
using Chorus.Raft;
using Chorus.Tests.Log;

namespace Chorus.Tests.Compatibility;

/// <summary>What 0.9.0 stores about the log's time, in places that earlier releases ignore.</summary>
public sealed class TimeFormatsTests : IDisposable
{
    private const int BootAt = 3896;
    private const int JumpsAt = 3924;
    private const string JumpHex = "0200000000000000" + "0300000000000000";

    private static readonly PauseJumps OneJump = PauseJumps.None.With([new TimeJump(2, 3)]);

    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void A_note_begins_with_the_only_field_that_the_previous_release_reads()
    {
        byte[] payload = Convert.FromHexString($"20012A10{JumpHex}3007");

        Assert.Equal(payload, new TimeNote(LagSkippedAtMicros: 1, OneJump, ClocksAheadMicros: -4).ToPayload());
        Assert.Equal(payload, TimeNote.Read(RecordKind.NoOp, payload)!.ToPayload());
    }

    [Fact]
    public void Jumps_keep_their_place_in_the_hard_state_and_survive_damage_to_one_copy()
    {
        var storage = new PosixStorage(_folder.Path);
        using (HardStateFile file = HardStateFile.Open(storage, out _))
        {
            file.Jumps = OneJump;
            file.Save(HardState.Empty);
        }
        string path = Path.Combine(_folder.Path, HardStateFile.Name);
        byte[] bytes = File.ReadAllBytes(path);
        Assert.Equal(JumpHex.PadRight(256, '0'), Convert.ToHexString(bytes, JumpsAt + sizeof(uint), 128));

        bytes[JumpsAt + sizeof(uint)] = 1;
        File.WriteAllBytes(path, bytes);

        using HardStateFile reopened = HardStateFile.Open(storage, out _);
        Assert.Equal(OneJump.All, reopened.Jumps.All);
    }

    [Fact]
    public async Task A_replica_on_Linux_stores_when_its_machine_has_booted()
    {
        using (var replica = new RunningReplica("a", _folder.Path))
        using (var client = new KvClient(Waiting.PatientOptions(replica.ClientAddress)))
            (await client.SetAsync("key", "value")).EnsureAnswered();

        byte[] bytes = File.ReadAllBytes(Path.Combine(_folder.Path, HardStateFile.Name));

        bool hasUptime = OperatingSystem.IsLinux() && Environment.Is64BitProcess;
        Assert.Equal(hasUptime, BootMark.Decode(bytes.AsSpan(BootAt)) is not null);
    }

    [Fact]
    public void Only_the_newest_jumps_are_kept()
    {
        TimeJump[] jumps = [.. Enumerable.Range(1, PauseJumps.CountMax + 2).Select(at => new TimeJump(at, at + 1))];

        PauseJumps kept = PauseJumps.None.With(jumps[5..]).With(jumps);

        Assert.Equal(jumps[2..], kept.All);
        Assert.Same(kept, kept.With(jumps));
    }
}
