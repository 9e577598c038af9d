using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using static Chorus.Tests.DiskStorage.SlotWork;

namespace Chorus.Tests.DiskStorage;

/// <summary>A slot that the file loses while it is in use is never taken for an empty or a current one.</summary>
public sealed class LostSlotTests : IDisposable
{
    private const int SlotAt = SlotFile.FirstSlotAt + (7 * 512);

    private readonly MemoryStorage _storage = new();
    private readonly SessionTable _sessions = new();
    private SlotStateMachine _machine;
    private LogIndex _index;

    public LostSlotTests() => _machine = Open(_storage, 1000);

    public static TheoryData<string, string, bool> Cases
    {
        get
        {
            TheoryData<string, string, bool> cases = [];
            foreach (string damage in (string[])["zeroed", "set back", "cut", "cut and grown"])
            {
                foreach (string use in (string[])["get", "set", "delete", "increment", "snapshot", "image"])
                {
                    cases.Add(damage, use, false);
                    cases.Add(damage, use, true);
                }
            }
            return cases;
        }
    }

    public void Dispose() => _machine.Dispose();

    [Theory]
    [MemberData(nameof(Cases))]
    public void Every_read_of_a_lost_slot_names_the_file(string damage, string use, bool isReopened)
    {
        using IStorageFile file = _storage.Open(SlotFile.DefaultName, writable: true);
        Store(Set("7", "1"));
        byte[] older = new byte[512];
        file.Read(SlotAt, older);
        Store(Set("7", "2"));
        if (isReopened)
        {
            _machine.Dispose();
            _machine = Open(_storage, 1000);
        }
        if (damage.StartsWith("cut", StringComparison.Ordinal))
            file.SetLength(SlotAt);
        if (damage == "cut and grown")
            file.SetLength(SlotFile.FirstSlotAt + Small.LengthBytes);
        if (damage is "zeroed" or "set back")
            file.Write(SlotAt, damage == "zeroed" ? new byte[512] : older);

        LogCorruptionException error = Assert.Throws<LogCorruptionException>(() => Use(use));
        Assert.Contains($"slots, offset {SlotAt}: the slot of key 7", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_value_that_is_cut_in_the_middle_is_not_served()
    {
        Store(Set("7", new string('v', 400)));
        Assert.Equal(400, Value(_machine, "7").Length);
        using IStorageFile file = _storage.Open(SlotFile.DefaultName, writable: true);
        file.SetLength(SlotAt + 100);
        Assert.Throws<LogCorruptionException>(() => Value(_machine, "7"));
    }

    [Theory]
    [InlineData("truncated")]
    [InlineData("overwritten")]
    public void No_checkpoint_is_written_into_a_file_that_was_cut_or_overwritten(string damage)
    {
        using IStorageFile file = _storage.Open(SlotFile.DefaultName, writable: true);
        byte[] older = new byte[file.Length];
        file.Read(0, older);
        Store(Set("7", "1"));
        if (damage == "truncated")
            file.SetLength(SlotAt);
        else
            file.Write(0, older);
        LogCorruptionException error = Assert.Throws<LogCorruptionException>(() => Store(Set("0", "1")));
        Assert.Contains($"it was {damage}", error.Message, StringComparison.Ordinal);
    }

    private void Use(string use)
    {
        switch (use)
        {
            case "get":
                Value(_machine, "7");
                break;
            case "image":
                _machine.Read(0, new byte[Small.LengthBytes]);
                break;
            case "snapshot":
                using (IStateSnapshot snapshot = _machine.BeginSnapshot()!)
                    snapshot.TryWrite(new ArrayBufferWriter<byte>(), 1 << 20);
                break;
            default:
                Store(use == "set" ? Set("7", "3") : use == "delete" ? Delete("7") : Increment("7", 1));
                break;
        }
    }

    private void Store(byte[] command)
    {
        _machine.Apply(_index = _index.Next, 0, command, new ArrayBufferWriter<byte>());
        _machine.Applied(_index, _sessions);
        _machine.Checkpoint();
    }
}
