using System.Buffers;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Snapshots;
using Chorus.Raft;
using Chorus.Tests.Log;
using Google.Protobuf;
using Entries = System.Collections.Generic.IReadOnlyList<
    (ulong Term, Chorus.Common.Log.RecordKind Kind, byte[] Payload)>;
using Member = Chorus.Raft.Member;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Tests.Compatibility;

/// <summary>Writes one small history with today's code, in every kind of directory. The same bytes each time.</summary>
internal static class FormatsWriter
{
    public const string Founder = "node0";
    public const string Observer = "log0";
    public const ulong Session = 3;
    public const int SnapshotIndex = 28;
    public const ulong HundredYearsMicros = 3_155_760_000_000_000;

    private const ulong Incarnation = 0x0123_4567_89AB_CDEF;
    private const long StartMicros = 1_790_000_000_000_000;
    private const string StateBase = "";

    /// <summary>Records of every kind, at the index of their place, from 1 on.</summary>
    public static Entries History { get; } = MakeHistory();

    /// <summary>Where the snapshot of a set stands.</summary>
    public static int SnapshotIndexOf(int set) => set == 1 ? 16 : SnapshotIndex;

    /// <summary>Writes the newest set below a folder.</summary>
    public static void Write(string folder)
    {
        (int snapshot, int count) = (SnapshotIndex, History.Count);
        RecordHeader last = WriteDirectory(
            History, Path.Combine(folder, "replica"), Founder, isObserver: false, snapshot, from: 1, count);
        WriteDirectory(
            History, Path.Combine(folder, "observer"), Observer, isObserver: true, snapshot: 0, from: 1, count);
        WriteDirectory(
            History, Path.Combine(folder, "backup"), "backup", isObserver: true, snapshot, snapshot + 1, count);
        (ulong slots, ulong slotsSessions) = SlotFormats.Write(Path.Combine(folder, SlotFormats.Directory));
        ReplicatedState state = StateAt(History, count);
        string groups = WriteGroup(folder, ShardFormats.Source, ShardFormats.OfSource())
            + WriteGroup(folder, ShardFormats.Target, ShardFormats.OfTarget())
            + WriteGroup(folder, TopicFormats.Directory, TopicFormats.Commands());
        groups += WriteGroup(
            folder, TopicFormats.RetentionDirectory, [TopicCommand.NewRules, .. TopicFormats.Commands()]);
        groups += WriteGroup(folder, KafkaGroupFormats.Directory, KafkaGroupFormats.Commands());
        groups += WriteGroup(folder, KafkaProducerFormats.Directory, KafkaProducerFormats.Commands());
        groups += WriteGroup(folder, SettingsFormats.Directory, SettingsFormats.Commands());
        groups += WriteGroup(folder, JobFormats.Directory, JobFormats.Commands());
        groups += WriteGroup(folder, CompactionFormats.Directory, CompactionFormats.Commands());
        groups += WriteGroup(folder, PlaceFormats.Directory, PlaceFormats.Commands());
        groups += WriteGroup(folder, JobErrorFormats.Directory, JobErrorFormats.Commands());
        groups += WriteGroup(folder, TransactionFormats.Directory, TransactionFormats.Commands());
        groups += WriteGroup(folder, TimerFormats.Directory, TimerFormats.Commands());
        groups += WriteGroup(folder, ConsumerProtocolFormats.Directory, ConsumerProtocolFormats.Commands());
        groups += WriteGroup(folder, ReopenFormats.Directory, ReopenFormats.Commands());
        groups += WriteGroup(
            folder, TransactionFormats.FingerprintDirectory, TransactionFormats.WithFingerprints());
        SideFileFormats.Write(Path.Combine(folder, SideFileFormats.Directory));
        groups += WriteGroup(folder, FifoFormats.Directory, FifoFormats.Commands());
        groups += WriteGroup(folder, DefaultsFormats.Directory, DefaultsFormats.Commands());
        groups += WriteGroup(folder, OrderFormats.Directory, OrderFormats.Commands());
        groups += WriteGroup(folder, OrderFormats.KeysDirectory, OrderFormats.KeyCommands());
        groups += WriteGroup(folder, RepeatFormats.Directory, RepeatFormats.Commands());
        groups += WriteGroup(folder, OrderFormats.TurnsDirectory, OrderFormats.TurnCommands());
        File.WriteAllText(
            Path.Combine(folder, StoredFormats.ExpectedName),
            $"last {last.Index}\nchain {last.Chain:x16}\nstate {state.Machine.Digest:x16}\n"
                + $"sessions {state.Sessions.Digest:x16}\nslots {slots:x16}\n"
                + $"slots-sessions {slotsSessions:x16}\n{groups}");
        File.WriteAllLines(
            Path.Combine(folder, StoredFormats.MessagesName),
            MessageSamples.All.Select(
                sample => $"{sample.Name} {string.Join(' ', sample.Frames.Select(Convert.ToHexStringLower))}"));
    }

    /// <summary>Records as they stand in the log.</summary>
    public static byte[] Records(int from, int until) => Records(History, from, until);

    // Returns its line of the expected values.
    private static string WriteGroup(string folder, string name, byte[][] commands)
    {
        Entries history = [.. History.Take(2), .. commands.Select(command => (1ul, RecordKind.Command, command))];
        int count = history.Count;
        WriteDirectory(history, Path.Combine(folder, name), Founder, isObserver: false, count - 2, from: 1, count);
        if (name is TopicFormats.Directory or TopicFormats.RetentionDirectory or KafkaProducerFormats.Directory
            or SettingsFormats.Directory or JobFormats.Directory or CompactionFormats.Directory
            or JobErrorFormats.Directory or TimerFormats.Directory or PlaceFormats.Directory
            or ReopenFormats.Directory or FifoFormats.Directory or DefaultsFormats.Directory
            or OrderFormats.Directory or OrderFormats.KeysDirectory or RepeatFormats.Directory
            or OrderFormats.TurnsDirectory)
        {
            TopicFormats.WriteFiles(
                new PosixStorage(Path.Combine(folder, name)), LogTestOptions.Cluster,
                sink => StateAt(history, count - 2, sink));
        }
        return $"{name} {StateAt(history, count).Machine.Digest:x16}\n";
    }

    private static byte[] Records(Entries history, int from, int until)
    {
        var bytes = new List<byte>();
        ulong chain = 0;
        for (int index = 1; index < until; index++)
        {
            (ulong term, RecordKind kind, byte[] payload) = history[index - 1];
            byte[] record = new byte[RecordHeader.SizeBytes + payload.Length];
            chain = RecordCodec.Encode(
                record, new LogIndex((ulong)index), new Term(term), chain, TimeOf(index), kind,
                VersionOf(kind, payload), payload);
            if (index >= from)
                bytes.AddRange(record);
        }
        return [.. bytes];
    }

    private static RecordHeader WriteDirectory(
        Entries history, string path, string id, bool isObserver, int snapshot, int from, int count)
    {
        Directory.CreateDirectory(path);
        var identity = new NodeIdentity(
            id, Incarnation, LogTestOptions.Cluster, StateBase, IsFounder: !isObserver,
            new DateTime(2026, 11, 28, 12, 0, 0, DateTimeKind.Utc), isObserver);
        File.WriteAllText(Path.Combine(path, NodeDirectory.IdentityName), identity.Encode());
        var storage = new PosixStorage(path);
        if (snapshot > 0)
            WriteSnapshot(history, storage, snapshot);
        RecordHeader before = from == 1 ? default : SnapshotHeader.Mark(HeaderAt(history, snapshot));
        RecordHeader last;
        using (var driver = new LogDriver(storage, LogTestOptions.Small, before))
        {
            driver.Log.SaveHardState(new HardState(new Term(2), new NodeId(isObserver ? "" : id), LogIndex.Zero));
            for (int index = from; index <= count; index++)
            {
                (ulong term, RecordKind kind, byte[] payload) = history[index - 1];
                driver.Log.Append(new Term(term), kind, VersionOf(kind, payload), TimeOf(index), payload);
                if (index % 3 == 0)
                    Assert.True(driver.Settle());
            }
            driver.Log.SaveHardState(
                new HardState(new Term(2), new NodeId(isObserver ? "" : id), driver.Log.LastIndex));
            Assert.True(driver.Settle());
            last = driver.Log.HeaderAt(driver.Log.LastIndex);
        }
        MembersFile.Store(storage, Alone());
        if (storage.Exists(SegmentHeader.SpareName))
            storage.Delete(SegmentHeader.SpareName);
        return last;
    }

    private static void WriteSnapshot(Entries history, PosixStorage storage, int index)
    {
        ReplicatedState state = StateAt(history, index);
        var header = new SnapshotHeader
        {
            ClusterId = LogTestOptions.Cluster,
            Last = SnapshotHeader.Mark(HeaderAt(history, index)),
            Maker = Incarnation,
            Configuration = new ConfigurationEntry(new LogIndex(history == History ? 10ul : 1), Alone()),
            StateBase = StateBase,
        };
        using SnapshotWriter writer = SnapshotWriter.Begin(storage, header);
        using IStateSnapshot entries = state.Machine.BeginSnapshot()!;
        var piece = new ArrayBufferWriter<byte>();
        for (bool more = true; more;)
        {
            piece.ResetWrittenCount();
            more = entries.TryWrite(piece, 64);
            if (piece.WrittenCount > 0)
                writer.Add(entries.Section, piece.WrittenSpan);
        }
        piece.ResetWrittenCount();
        state.Sessions.Encode(piece);
        writer.Add(SnapshotSection.Sessions, piece.WrittenSpan);
        writer.Finish(entries.Digest);
    }

    private static ReplicatedState StateAt(Entries history, int until, IMessageSink? sink = null)
    {
        var store = new KvStateMachine();
        store.Topics.Sink = sink;
        var state = new ReplicatedState(store, new SystemClock());
        var answers = new ArrayBufferWriter<byte>();
        for (int index = 1; index <= until; index++)
        {
            Code code = state.Apply(HeaderAt(history, index), history[index - 1].Payload, answers).Code;
            Assert.True(code is Code.Ok or Code.ConditionFailed or Code.Overloaded, $"record {index}: {code}");
        }
        return state;
    }

    private static RecordHeader HeaderAt(Entries history, int index) =>
        RecordCodec.Header(Records(history, index, index + 1));

    private static byte VersionOf(RecordKind kind, byte[] payload) => kind switch
    {
        RecordKind.Command => new KvStateMachine().VersionOf(payload),
        RecordKind.SessionCommand => new KvStateMachine().VersionOf(payload.AsSpan(SessionEnvelope.SizeBytes)),
        _ => 0,
    };

    public static long TimeOf(int index) => StartMicros + index * 1_000_000L;

    private static Configuration Alone() => new([Voter(Founder)]);

    private static Member Voter(string id) => new(
        new NodeId(id), Incarnation, MemberKind.Voter, $"{id}:12000", $"{id}:11000", 70, $"{id}:15000", $"{id}:17000");

    private static List<(ulong Term, RecordKind Kind, byte[] Payload)> MakeHistory()
    {
        Configuration alone = Alone();
        Member joining = Voter("node1") with { Kind = MemberKind.Learner, IsHeld = true };
        Member observer = Voter(Observer) with { Kind = MemberKind.Observer };
        Configuration grown = alone.With(joining).With(observer);
        var history = new List<(ulong Term, RecordKind Kind, byte[] Payload)>
        {
            (1, RecordKind.Configuration, ConfigurationCodec.Encode(alone)),
            (1, RecordKind.NoOp, []),
            (1, RecordKind.Session, Change(SessionAction.Open, HundredYearsMicros, 16_384)),
            (1, RecordKind.Command, Set("a", "one")),
            (1, RecordKind.SessionCommand, InSession(Session, 1, 0, KvClient.EncodeIncrement(Bytes("count"), 5))),
            (1, RecordKind.SessionCommand, InSession(
                Session, 2, 1, KvClient.EncodeCompareAndSet(Bytes("a"), Bytes("one"), Bytes("two")))),
            (1, RecordKind.Session, Change(SessionAction.Keep, Session, 2)),
            (1, RecordKind.Configuration, ConfigurationCodec.Encode(grown)),
            (1, RecordKind.Configuration, ConfigurationCodec.Encode(
                Configuration.Joint(grown, grown.With(Voter("node1"))))),
            (1, RecordKind.Configuration, ConfigurationCodec.Encode(alone)),
            (2, RecordKind.NoOp, []),
            (2, RecordKind.Session, Change(SessionAction.Open, HundredYearsMicros, 16_384)),
            (2, RecordKind.Session, Change(SessionAction.Close, 12, 0)),
            (2, RecordKind.Session, Change(SessionAction.Evict, 1 << 20, 0)),
            (2, RecordKind.Session, Change(SessionAction.Probe, Session, 0)),
            (2, RecordKind.Command, Set("gone", "soon")),
            (2, RecordKind.Command, KvClient.Encode(Operation.Delete, Bytes("gone"), default)),
            (2, RecordKind.SessionCommand, InSession(
                Session, 3, 2, KvClient.EncodeCompareAndSet(Bytes("a"), null, Bytes("three")))),
        };
        for (int i = 0; i < 6; i++)
            history.Add((2, RecordKind.Command, Set($"large/{i}", new string((char)('a' + i), 3000))));
        history.AddRange(Edits().Select(record => (2ul, record.Kind, record.Payload)));
        return history;
    }

    // From index 25 on: every step and every condition, and what came of them.
    private static (RecordKind Kind, byte[] Payload)[] Edits()
    {
        static KeyEdit Step(KvEdit edit, string key, string value = "") =>
            new(Bytes(key), edit) { Value = Bytes(value) };
        static (RecordKind, byte[]) Edit(params KeyEdit[] steps) => (RecordKind.Command, KvClient.EncodeEdits(steps));
        static CommandOutcome Applied(ulong index, long sum = 0) => new() { Index = index, Applied = true, Sum = sum };
        var far = new DateTimeOffset(2200, 1, 1, 0, 0, 0, TimeSpan.Zero);
        var outcomes = new CommandOutcomes
        {
            From = 25,
            Until = 36,
            Outcomes =
            {
                Applied(25), Applied(26), Applied(27), Applied(28, 10), Applied(29, 2), Applied(30, 3), Applied(31, 7),
                Applied(32), new CommandOutcome { Index = 33 }, Applied(34), Applied(35, 1),
            },
        };
        return
        [
            Edit(Step(KvEdit.Put, "text", "b") with { Flags = 7, Presence = KvPresence.Absent }),
            Edit(Step(KvEdit.Put, "kept", "k") with { Flags = uint.MaxValue, Expires = far }),
            Edit(Step(KvEdit.Put, "brief", "x") with { Lifetime = TimeSpan.FromSeconds(5) }, Step(KvEdit.Put, "old")),
            Edit(Step(KvEdit.Add, "number", "10") with { Delta = 1 }),
            // The snapshot stands here.
            Edit(Step(KvEdit.Append, "text", "c") with { Version = 25 }),
            Edit(Step(KvEdit.Prepend, "text", "a") with { Presence = KvPresence.Present }),
            (RecordKind.SessionCommand, InSession(
                Session, 4, 2, KvClient.EncodeEdits([Step(KvEdit.Subtract, "number") with { Delta = 3 }]))),
            Edit(Step(KvEdit.Touch, "number") with { Lifetime = TimeSpan.FromDays(36_525) }),
            Edit(Step(KvEdit.Put, "text", "refused") with { Version = 25 }),
            Edit(
                Step(KvEdit.Check, "a") with { Expected = Bytes("two") }, Step(KvEdit.Delete, "old"),
                Step(KvEdit.Put, "new", "n") with { Flags = 1 }),
            Edit(Step(KvEdit.Expire, "brief"), Step(KvEdit.Expire, "kept")),
            (RecordKind.NoOp, outcomes.ToByteArray()),
        ];
    }

    private static byte[] Set(string key, string value) => KvClient.Encode(Operation.Set, Bytes(key), Bytes(value));

    /// <summary>A command as it stands in a record of kind SessionCommand.</summary>
    public static byte[] InSession(ulong session, ulong sequence, ulong acknowledgedBelow, byte[] command)
    {
        byte[] payload = new byte[SessionEnvelope.SizeBytes + command.Length];
        new SessionEnvelope(session, sequence, acknowledgedBelow).Encode(payload);
        command.CopyTo(payload, SessionEnvelope.SizeBytes);
        return payload;
    }

    /// <summary>What stands in a record of kind Session.</summary>
    public static byte[] Change(SessionAction action, ulong first, ulong second)
    {
        byte[] payload = new byte[SessionRecord.SizeBytes];
        new SessionRecord(action, first, second).Encode(payload);
        return payload;
    }

    private static byte[] Bytes(string text) => Encoding.UTF8.GetBytes(text);
}
