using System.Buffers;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Snapshots;

namespace Chorus.Tests.Kvstore;

/// <summary>Edits of the key-value store: conditions, versions, flags and expiry.</summary>
public sealed class EditTests
{
    private const long Second = 1_000_000;

    private readonly ArrayBufferWriter<byte> _answer = new();
    private KvStateMachine _machine = new();
    private ulong _index;
    private long _time = 1_790_000_000 * Second;

    [Fact]
    public void Versions_begin_with_the_first_edit_and_rise_with_each_write()
    {
        Set("old", "1");
        Set("older", "2");
        Assert.Equal(0ul, Read("old")!.Version);
        ulong plain = _machine.Digest;
        Assert.Equal(Code.Ok, Do(Edit("new", "3")));
        Assert.NotEqual(plain, _machine.Digest);
        Assert.Equal((3ul, 3ul, 3ul), (Read("old")!.Version, Read("older")!.Version, Read("new")!.Version));
        Set("old", "4");
        Assert.Equal((4ul, 3ul), (Read("old")!.Version, Read("older")!.Version));
        Assert.Equal(Code.ConditionFailed, Do(Edit("old", "5") with { Version = 3 }));
        Assert.Equal((4ul, "4"), (Entry.Version, Encoding.UTF8.GetString(Entry.Value.Span)));
        Assert.Equal(Code.Ok, Do(Edit("old", "5") with { Version = 4 }));
        Assert.Equal(Code.NotFound, Do(Edit("absent", "5") with { Version = 4 }));
    }

    [Fact]
    public void An_edit_is_made_only_where_its_conditions_hold()
    {
        Assert.Equal(Code.NotFound, Do(Edit("k", "1") with { Presence = KvPresence.Present }));
        Assert.Equal(Code.Ok, Do(Edit("k", "1") with { Presence = KvPresence.Absent }));
        Assert.Equal(Code.ConditionFailed, Do(Edit("k", "2") with { Presence = KvPresence.Absent }));
        Assert.Equal(Code.ConditionFailed, Do(Edit("k", "2") with { Expected = Bytes("0") }));
        Assert.Equal(Code.Ok, Do(Edit("k", "2") with { Expected = Bytes("1"), Flags = 7 }));
        Assert.Equal(("2", 7u), (Text("k"), Read("k")!.Flags));
        Assert.Equal(Code.Ok, Do(new KeyEdit(Bytes("k"), KvEdit.Delete)));
        Assert.Equal(Code.NotFound, Do(new KeyEdit(Bytes("k"), KvEdit.Delete)));
    }

    [Fact]
    public void Values_grow_at_both_ends_and_keep_their_flags()
    {
        Assert.Equal(Code.NotFound, Do(Edit("k", "x", KvEdit.Append) with { Presence = KvPresence.Present }));
        Do(Edit("k", "b") with { Flags = 5 });
        Assert.Equal(Code.Ok, Do(Edit("k", "c", KvEdit.Append)));
        Assert.Equal(Code.Ok, Do(Edit("k", "a", KvEdit.Prepend)));
        Assert.Equal(("3", "abc", 5u), (Answer, Text("k"), Read("k")!.Flags));
        Do(Edit("k", new string('x', KvEditor.GrownBytesMax - 2)));
        Assert.Equal(Code.TooLarge, Do(Edit("k", "abc", KvEdit.Append)));
        Assert.Equal(KvEditor.GrownBytesMax - 2, Text("k")!.Length);
    }

    [Theory]
    [InlineData("10", KvEdit.Subtract, 1ul, "9")]
    [InlineData("10", KvEdit.Subtract, 11ul, "0")]
    [InlineData("18446744073709551615", KvEdit.Add, 2ul, "1")]
    [InlineData("007", KvEdit.Add, 1ul, "8")]
    [InlineData("x", KvEdit.Add, 1ul, null)]
    [InlineData("-1", KvEdit.Add, 1ul, null)]
    [InlineData("", KvEdit.Add, 1ul, null)]
    public void Numbers_have_no_sign(string before, KvEdit edit, ulong delta, string? after)
    {
        Set("k", before);
        Code code = Do(new KeyEdit(Bytes("k"), edit) { Delta = delta });
        Assert.Equal(after is null ? Code.ConditionFailed : Code.Ok, code);
        Assert.Equal(after ?? before, Text("k"));
    }

    [Fact]
    public void A_missing_number_begins_only_where_it_is_said_how()
    {
        var add = new KeyEdit(Bytes("k"), KvEdit.Add) { Delta = 5 };
        Assert.Equal(Code.NotFound, Do(add));
        Assert.Equal(Code.Ok, Do(add with { Value = Bytes("3") }));
        Assert.Equal(Code.Ok, Do(add with { Value = Bytes("3") }));
        Assert.Equal(("8", "8"), (Answer, Text("k")));
        Assert.Equal(Code.BadRequest, _machine.Validate(KeyEdit.Encode([add with { Value = Bytes("x") }]), out _));
    }

    [Fact]
    public void Several_keys_change_together_or_not_at_all()
    {
        Set("a", "1");
        Set("b", "2");
        KeyEdit[] move = [Edit("a", "0") with { Expected = Bytes("1") }, Edit("b", "3") with { Expected = Bytes("9") }];
        Assert.Equal(Code.ConditionFailed, Do(move));
        Assert.Equal(("b", "1"), (Encoding.UTF8.GetString(Entry.Key.Span), Text("a")));
        Assert.Equal(Code.Ok, Do(
            [move[0], Edit("b", "3"), Edit("c", "4"), new KeyEdit(Bytes("absent"), KvEdit.Delete)]));
        Assert.Equal(("0", "3", "4"), (Text("a"), Text("b"), Text("c")));
        Assert.Equal(Read("a")!.Version, Read("c")!.Version);
        KeyEdit append = Edit("a", "x", KvEdit.Append);
        Assert.Equal(Code.BadRequest, _machine.Validate(KeyEdit.Encode([append, append]), out string message));
        Assert.Contains("PUT, DELETE and CHECK", message, StringComparison.Ordinal);
    }

    [Fact]
    public void A_value_expires_by_the_time_of_the_log_and_counts_as_absent_from_then_on()
    {
        Do(Edit("k", "1") with { Lifetime = TimeSpan.FromSeconds(10) });
        Do(Edit("later", "1") with { Lifetime = TimeSpan.FromSeconds(30) });
        _time += 9 * Second;
        Set("other", "1");
        Assert.Equal(TimeSpan.FromSeconds(1), Read("k")!.Left);
        Assert.Empty(_machine.Due(_time));
        _time += Second;
        Set("other", "2");
        Assert.Null(Read("k"));
        Assert.Equal(Code.NotFound, Do(Edit("k", "2") with { Presence = KvPresence.Present }));
        Assert.Equal(3, _machine.Count);
        Do(Assert.Single(_machine.Due(_time)));
        Assert.Equal(("1", 2), (Answer, _machine.Count));
        Assert.Equal(Code.Ok, Do(new KeyEdit(Bytes("later"), KvEdit.Touch)));
        _time += 100 * Second;
        Assert.Empty(_machine.Due(_time));
        Assert.Equal("1", Text("later"));
    }

    [Fact]
    public void What_is_written_with_an_expiry_of_the_past_leaves_nothing()
    {
        Set("k", "1");
        Assert.Equal(Code.Ok, Do(Edit("k", "2") with { Lifetime = TimeSpan.FromSeconds(-1) }));
        Assert.Equal(Code.Ok, Do(Edit("k", "2") with { Expires = DateTimeOffset.UnixEpoch.AddDays(31) }));
        Assert.Equal(0, _machine.Count);
    }

    [Fact]
    public void What_has_expired_is_found_whatever_was_changed_meanwhile()
    {
        var random = new Random(3);
        var expires = new Dictionary<string, int>();
        for (int i = 0; i < 3_000; i++)
        {
            string key = $"k{random.Next(500)}";
            int seconds = random.Next(4) == 0 ? 0 : random.Next(1, 1_000);
            expires.Remove(key);
            if (random.Next(5) == 0)
                Do(new KeyEdit(Bytes(key), KvEdit.Delete));
            else if (seconds == 0)
                Set(key, "v");
            else
            {
                Do(Edit(key, "v") with { Lifetime = TimeSpan.FromSeconds(seconds) });
                expires[key] = seconds;
            }
        }
        for (int now = 100; now <= 1_000; now += 100)
        {
            _machine.Due(_time + (now * Second)).ToList().ForEach(command =>
            {
                long time = _time;
                _time += now * Second;
                Do(command);
                _time = time;
            });
            string[] left = [.. expires.Where(one => one.Value > now).Select(one => one.Key)];
            Assert.All(left, key => Assert.NotNull(Read(key)));
            int gone = expires.Count(one => one.Value <= now);
            expires = expires.Where(one => one.Value > now).ToDictionary();
            Assert.True(gone > 0 || now > 900);
        }
        Assert.Empty(_machine.Due(long.MaxValue));
    }

    [Fact]
    public void A_snapshot_keeps_versions_flags_expiry_and_the_time()
    {
        Set("old", "1");
        Do(Edit("k", "2") with { Flags = 9, Lifetime = TimeSpan.FromSeconds(5) });
        Do(Edit("due", "3") with { Lifetime = TimeSpan.FromSeconds(1) });
        _time += 2 * Second;
        Set("late", "4");
        IStateSnapshot snapshot = _machine.BeginSnapshot();
        Do(Edit("k", "changed later"));
        KvStateMachine copy = Copy(snapshot);
        _machine = copy;
        Assert.Equal((2ul, 2ul, 9u), (Read("old")!.Version, Read("k")!.Version, Read("k")!.Flags));
        Assert.Equal(TimeSpan.FromSeconds(3), Read("k")!.Left);
        Assert.Null(Read("due"));
        Assert.Single(copy.Due(_time));
    }

    [Fact]
    public void Long_keys_that_expire_at_once_make_no_command_that_the_log_does_not_take()
    {
        const int Keys = 100;
        _machine = new KvStateMachine(new KvStateMachineOptions { KeyBytesMax = 64 << 10 });
        for (int i = 0; i < Keys; i++)
            Do(Edit($"{i}".PadLeft(64 << 10), "v") with { Lifetime = TimeSpan.FromSeconds(1) });
        _time += Second;
        IReadOnlyList<byte[]> due = _machine.Due(_time);
        Assert.All(due, command => Assert.InRange(command.Length, 1, new LogOptions().PayloadBytesMax));
        Assert.All(due, command => Assert.Equal(Code.Ok, Do(command)));
        Assert.Equal(0, _machine.Count);
    }

    [Fact]
    public void A_state_without_edits_has_only_keys_and_values_in_the_section_of_version_9()
    {
        Set("old", "1");
        Assert.False(_machine.HasVersions);
        using IStateSnapshot snapshot = _machine.BeginSnapshot();
        Assert.Equal(SnapshotSection.Version9, snapshot.Section);
        var piece = new ArrayBufferWriter<byte>();
        snapshot.TryWrite(piece, 1 << 20);
        Assert.Equal([3, 0, 0, 0, 1, 0, 0, 0, .. "old1"u8], piece.WrittenSpan.ToArray());
    }

    [Fact]
    public void What_stands_in_a_snapshot_with_versions_never_changes_its_form()
    {
        _time = 1_000 * Second;
        Set("old", "1");
        Do(Edit("k", "2") with { Flags = 9, Lifetime = TimeSpan.FromSeconds(5) });
        using IStateSnapshot snapshot = _machine.BeginSnapshot();
        var piece = new ArrayBufferWriter<byte>();
        snapshot.TryWrite(piece, 1 << 20);
        Assert.Equal(
            "00000000100000000200000000000000" + "00ca9a3b00000000" // no key; versions from 2; time
                + "0300000001000000" + "6f6c6431"
                + "0100008001000000" + "0200000000000000" + "c8550f0000000000"
                + "09000000" + "6b32",
            Convert.ToHexStringLower(piece.WrittenSpan));
    }

    [Fact]
    public void Changes_of_keys_tell_each_key_of_an_edit_and_lose_none_between()
    {
        var reader = new KeyChangeReader(Guid.Empty);
        Add(reader, 1, [Edit("a", "1"), new KeyEdit(Bytes("checked"), KvEdit.Check), Edit("b", "2")]);
        Add(reader, 2, [Edit("c", "3") with { Flags = 4, Lifetime = TimeSpan.FromSeconds(1) }]);
        Assert.False(reader.TryTake(out _, out _));
        var outcomes = new CommandOutcomes { From = 1, Until = 3, Outcomes = { new CommandOutcome { Index = 1 } } };
        outcomes.Outcomes[0].Applied = true;
        reader.Add(Header(3) with { Kind = RecordKind.NoOp }, Google.Protobuf.MessageExtensions.ToByteArray(outcomes));
        KeyChange a = Take(reader);
        KeyChange b = Take(reader);
        KeyChange c = Take(reader);
        Assert.Equal((true, false, false), (a.HasMore, b.HasMore, c.HasMore));
        Assert.Equal((1ul, 1ul, "b"), (b.Index, b.Cursor.Index.Value, Encoding.UTF8.GetString(b.Key.Span)));
        Assert.Equal((4u, _time / Second + 1), (c.Flags, c.Expires!.Value.ToUnixTimeSeconds()));
    }

    [Theory]
    [InlineData(KvPresence.Any, true)]
    [InlineData(KvPresence.Absent, false)]
    public void Joined_sets_are_certain_without_a_note_of_their_outcome_unless_one_has_a_condition(
        KvPresence presence, bool expected)
    {
        var reader = new KeyChangeReader(Guid.Empty);
        KvCommand sets = KeyEdit.ToCommand([Edit("a", "1"), Edit("b", "2") with { Presence = presence }]);
        sets.Joined = true;
        reader.Add(Header(1), Google.Protobuf.MessageExtensions.ToByteArray(sets));
        var later = new CommandOutcomes { From = 2, Until = 2 };

        reader.Add(Header(2) with { Kind = RecordKind.NoOp }, Google.Protobuf.MessageExtensions.ToByteArray(later));

        Assert.True(reader.TryTake(out _, out bool isCertain));
        Assert.Equal(expected, isCertain);
    }

    private static KeyChange Take(KeyChangeReader reader)
    {
        Assert.True(reader.TryTake(out KeyChange? change, out bool isCertain) && isCertain);
        return change;
    }

    private string Answer => Encoding.UTF8.GetString(_answer.WrittenSpan);

    private KvEntry Parsed => KvEntry.Parser.ParseFrom(_answer.WrittenSpan);

    private KeyEntry Entry => KeyEntry.From(Parsed);

    private void Add(KeyChangeReader reader, ulong index, KeyEdit[] edits) =>
        reader.Add(Header(index), KeyEdit.Encode(edits));

    private RecordHeader Header(ulong index) =>
        new(0, new LogIndex(index), new Term(1), index, _time, RecordKind.Command);

    private static KvStateMachine Copy(IStateSnapshot snapshot)
    {
        List<byte[]> pieces = [];
        SnapshotWork.TakeAll(snapshot, pieces);
        var copy = new KvStateMachine();
        SnapshotWork.Restore(copy, 9, snapshot.Digest, pieces);
        return copy;
    }

    private static KeyEdit Edit(string key, string value, KvEdit edit = KvEdit.Put) =>
        new(Bytes(key), edit) { Value = Bytes(value) };

    private void Set(string key, string value) =>
        Do(KvClient.Encode(KvCommand.Types.Operation.Set, Bytes(key), Bytes(value)));

    private Code Do(params KeyEdit[] edits) => Do(KeyEdit.Encode(edits));

    private Code Do(byte[] command)
    {
        Assert.Equal(Code.Ok, _machine.Validate(command, out _));
        _answer.ResetWrittenCount();
        return _machine.Apply(new LogIndex(++_index), _time, command, _answer);
    }

    private string? Text(string key) => Read(key) is { } entry ? Encoding.UTF8.GetString(entry.Value.Span) : null;

    private KeyEntry? Read(string key)
    {
        _answer.ResetWrittenCount();
        byte[] query = KvClient.Encode(KvCommand.Types.Operation.Read, Bytes(key), default);
        return _machine.Query(query, _answer, out _) == Code.Ok ? Entry : null;
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
