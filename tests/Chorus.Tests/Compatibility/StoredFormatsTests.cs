using System.Buffers;
using System.Text;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Shards;
using Chorus.Raft;
using Chorus.Tests.Log;
using Chorus.Tests.LoggerProgram;
using Member = Chorus.Raft.Member;

namespace Chorus.Tests.Compatibility;

/// <summary>What earlier versions have written is read, and today's formats are those that are stored.</summary>
public sealed class StoredFormatsTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public static IEnumerable<object[]> Stored => StoredFormats.All.Select(number => new object[] { number });

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void What_is_written_today_is_what_is_stored_byte_for_byte()
    {
        string made = Path.Combine(_folder.Path, "made");
        FormatsWriter.Write(made);
        string stored = StoredFormats.Folder(StoredFormats.Newest);
        if (Environment.GetEnvironmentVariable(StoredFormats.RenewVariable) == "1")
            Store(made, stored);
        SortedDictionary<string, byte[]> before = StoredFormats.Files(stored), now = StoredFormats.Files(made);
        Assert.Equal(before.Keys, now.Keys);
        foreach (string name in now.Keys)
        {
            Assert.True(before[name].AsSpan().SequenceEqual(now[name]),
                $"{name} is written differently than stored: raise its version and store a new set "
                    + "(docs/compatibility.md)");
        }
    }

    [Theory]
    [InlineData(ShardFormats.Source, "a", (int)SlotUse.Frozen, 3, 1)]
    [InlineData(ShardFormats.Target, "b", (int)SlotUse.Arriving, 2, 0)]
    public void A_stored_group_is_in_the_middle_of_its_move(string directory, string name, int use, int held, int keys)
    {
        KvStateMachine store = StateReplay.Run(
            StoredFormats.Copy(3, directory, _folder.Path), null, withUncommitted: false, default).Store;
        ShardPart part = ShardPart.Of(store)!;
        Assert.Equal(StoredFormats.Expected(3, directory), $"{store.Digest:x16}");
        Assert.Equal((name, (SlotUse)use), (part.Name, part.Table.UseOf(ShardFormats.Slot)));
        Assert.Equal((held, keys, 4ul), (store.Count, part.Keys, part.Table.Move!.Number));
    }

    [Theory]
    [InlineData(3, TopicFormats.Directory)]
    [InlineData(4, TopicFormats.RetentionDirectory)]
    [InlineData(7, PlaceFormats.Directory)]
    public async Task A_replica_serves_the_stored_messages_and_offsets(int set, string directory)
    {
        string data = StoredFormats.Copy(set, directory, _folder.Path);
        Assert.Equal(
            StoredFormats.Expected(set, directory),
            $"{StateReplay.Run(data, null, withUncommitted: false, default).Store.Digest:x16}");
        using var replica = new RunningReplica(FormatsWriter.Founder, data);
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = TimeSpan.FromSeconds(60) });
        TopicClient orders = new KeyValueStore(client).Topic("orders");

        var messages =
            await orders.ReadAsync<string>(TopicPosition.Beginning, new() { StopAtEnd = true }).ToListAsync();

        Assert.Equal(["one", "two", "three"], messages.Select(message => message.Value));
        Assert.All(messages, message => Assert.Equal(("k", "EUR"), (message.Key, message.Headers["currency"])));
        TopicInfo info = (await new TopicRequests(client).FindAsync("orders", true, default))!;
        Assert.Equal(2ul, info.Consumers.Single(consumer => consumer.Name == "billing").Positions[0].Offset);
    }

    [Fact]
    public void A_stored_Kafka_group_has_its_members_and_offsets()
    {
        const string Directory = KafkaGroupFormats.Directory;
        KvStateMachine store = StateReplay.Run(
            StoredFormats.Copy(4, Directory, _folder.Path), null, withUncommitted: false, default).Store;
        Assert.Equal(StoredFormats.Expected(4, Directory), $"{store.Digest:x16}");
        Assert.Equal(3, store.Topics.KafkaGroups!.MembersOf("billing"));
        Assert.Equal(7ul, store.Topics.Find("orders")!.Consumers["billing"].Info.Positions[0].Offset);
    }

    [Fact]
    public void A_stored_pass_goes_on_and_its_blocks_can_be_read()
    {
        string data = StoredFormats.Copy(6, CompactionFormats.Directory, _folder.Path);
        ReplayedState replayed = StateReplay.Run(data, null, withUncommitted: false, default);
        var restored = new PosixStorage(Path.Combine(_folder.Path, "restored"));
        replayed.Messages!.WriteTo(restored, Guid.NewGuid());

        Assert.Equal(StoredFormats.Expected(6, CompactionFormats.Directory), $"{replayed.Store.Digest:x16}");
        Topic topic = replayed.Store.Topics.Find(CompactionFormats.Topic)!;
        Assert.True(topic.Partitions[0].Compaction is { HasCursor: false, Horizon: 6, Mark: 4 });
        Extent file = Assert.Single(topic.Companion!.Partitions[0].Extents);
        var page = new PageBuilder();
        page.Begin(new TopicFetch { Offset = file.Key.First });
        Assert.True(new ExtentReader(new TopicFolder(restored)).TryFill(file.Key, file.Bytes, page));
        Assert.Equal(
            Enumerable.Range(2, 4).Select(CompactionFormats.BatchAt),
            topic.Partitions[0].Blocks.Zip(TopicPage.Parser.ParseFrom(page.Payload.Span).Batches)
                .SelectMany(block => BlockBuilder.Decode(block.First.Info, block.Second.Messages)));
    }

    [Fact]
    public void Stored_consumers_have_their_turns_crashes_and_skipped_messages()
    {
        string data = StoredFormats.Copy(6, JobFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(6, JobFormats.Directory), $"{store.Digest:x16}");
        Topic topic = store.Topics.Find("jobs")!;
        Assert.Equal(
            [(true, false), (true, false), (false, true)],
            topic.Consumers["mail"].Queue!.Jobs.Select(job => (job.Info.Repeated, job.Info.Excused)));
        Assert.True(topic.Consumers["billing"].Info.Positions is [{ Skipped: [3], Watch: { Lapses: 2, Crashes: 1 } }]);
    }

    [Fact]
    public void Stored_jobs_that_were_reopened_are_ready()
    {
        string data = StoredFormats.Copy(8, ReopenFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(8, ReopenFormats.Directory), $"{store.Digest:x16}");
        Assert.Equal([0ul, 2], store.Topics.Find("jobs")!.Consumers["mail"].Queue!.Jobs.Select(job => job.Info.Offset));
    }

    [Fact]
    public void A_stored_FIFO_queue_has_one_open_job_in_each_partition()
    {
        string data = StoredFormats.Copy(9, FifoFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(9, FifoFormats.Directory), $"{store.Digest:x16}");
        Topic topic = store.Topics.Find("jobs")!;
        Assert.Equal([1u, 1], topic.Consumers["ledger"].Info.Positions.Select(position => position.OpenJobs));
        Assert.False(topic.Consumers["mail"].Queue!.IsFifo);
    }

    [Fact]
    public void Stored_names_refuse_other_content_and_a_stored_purge_lasts()
    {
        string data = StoredFormats.Copy(11, RepeatFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(11, RepeatFormats.Directory), $"{store.Digest:x16}");
        Assert.True(store.Topics.Find("jobs")!.Partitions is [{ Purged: 1, End: 2 }]);
        Code code = store.Apply(
            new LogIndex(10), FormatsWriter.TimeOf(10), RepeatFormats.Transaction("second"),
            new System.Buffers.ArrayBufferWriter<byte>());
        Assert.Equal(Code.ConditionFailed, code);
    }

    [Fact]
    public void A_stored_queue_with_order_by_key_has_the_hashes_that_new_messages_get()
    {
        string data = StoredFormats.Copy(10, OrderFormats.KeysDirectory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(10, OrderFormats.KeysDirectory), $"{store.Digest:x16}");
        JobQueue queue = store.Topics.Find("jobs")!.Consumers["ledger"].Queue!;
        Assert.Equal(OrderFormats.KeyHash, Assert.Single(queue.Jobs).Info.KeyHash);
        Assert.Equal([new WaitingMessage(1, OrderFormats.KeyHash)], queue.Waiting.Of(0));
    }

    [Fact]
    public void A_stored_queue_has_its_parked_messages_and_its_paused_keys()
    {
        string data = StoredFormats.Copy(11, OrderFormats.TurnsDirectory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(11, OrderFormats.TurnsDirectory), $"{store.Digest:x16}");
        JobQueue queue = store.Topics.Find("jobs")!.Consumers["ledger"].Queue!;
        Assert.Equal((3, 254, 3L), (queue.OpenCount, queue.Waiting.Count, queue.Parked.Count));
        Assert.Equal([("ann", 260ul), ("bob", 0ul)], queue.Describe().ByKey.Paused.Select(key => (key.Key, key.Jobs)));
    }

    [Fact]
    public void A_stored_topic_has_its_boundary_and_recognizes_a_repeat_from_before_it()
    {
        string data = StoredFormats.Copy(10, OrderFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(10, OrderFormats.Directory), $"{store.Digest:x16}");
        Topic topic = store.Topics.Find("jobs")!;
        Assert.Equal([2ul], Assert.Single(topic.Boundaries).Ends);
        Assert.Equal(4, topic.Partitions.Sum(partition => (long)partition.End));
    }

    [Fact]
    public void A_stored_topic_of_version_10_has_no_limits_and_its_repeated_message_once()
    {
        string data = StoredFormats.Copy(10, DefaultsFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(10, DefaultsFormats.Directory), $"{store.Digest:x16}");
        Topic topic = store.Topics.Find("jobs")!;
        Assert.Equal((0ul, 0ul, 1ul), (topic.Settings.AgeMs, topic.Settings.Bytes, topic.Partitions[0].End));
        Assert.Equal(1u, topic.Consumers["ledger"].Info.Positions[0].OpenJobs);
    }

    [Fact]
    public void A_stored_jump_over_a_lag_and_a_stored_hole_are_read()
    {
        string data = StoredFormats.Copy(8, SideFileFormats.Directory, _folder.Path);
        using HardStateFile file = HardStateFile.Open(new PosixStorage(data), out _);
        using var reader = AppliedLogReader.Open(Path.Combine(data, SideFileFormats.AppliedName));

        Assert.Equal(SideFileFormats.LagSkippedAtMicros, file.LagSkippedAtMicros);
        Assert.True(reader.Read());
        Assert.False(reader.Read());
        Assert.Equal(SideFileFormats.HoleEnd, Assert.Single(reader.Coverage().Holes).Last);
        Assert.Equal(LogIndex.Zero, reader.Coverage().UnknownThrough);
    }

    [Theory]
    [InlineData(7, TransactionFormats.Directory)]
    [InlineData(8, TransactionFormats.FingerprintDirectory)]
    public void A_transaction_that_is_open_in_a_stored_snapshot_commits_whole(int set, string directory)
    {
        string data = StoredFormats.Copy(set, directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(set, directory), $"{store.Digest:x16}");
        Topic orders = store.Topics.Find("orders")!;
        Assert.Equal((2ul, 1ul), (orders.Partitions[0].End, orders.Consumers["billing"].Info.Positions[0].Offset));
    }

    [Fact]
    public void A_partition_that_is_revoked_in_a_stored_snapshot_reaches_its_target()
    {
        string data = StoredFormats.Copy(7, ConsumerProtocolFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;
        var response = new System.Buffers.ArrayBufferWriter<byte>();
        store.Query(KafkaGroupCommand.Query("billing", withMembers: true), response, out _);

        Assert.Equal(StoredFormats.Expected(7, ConsumerProtocolFormats.Directory), $"{store.Digest:x16}");
        KafkaGroupInfo group = KafkaGroupReply.Parser.ParseFrom(response.WrittenSpan).Groups.Single();
        Assert.Equal(["c", "a", "d"], group.Members.Select(member => member.Id));
        Assert.Equal([1u, 2, 3], group.Table.Rows.Single().Owners);
    }

    [Fact]
    public void Stored_timers_wait_or_have_fired()
    {
        string data = StoredFormats.Copy(7, TimerFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(7, TimerFormats.Directory), $"{store.Digest:x16}");
        Topic topic = store.Topics.Find("mails")!;
        Assert.Equal(2ul, topic.Partitions[0].End);
        Assert.Equal(
            [("cron", FormatsWriter.TimeOf(200)), ("delay", FormatsWriter.TimeOf(66))],
            store.Topics.Timers.List(topic, "", "", 10).Timers.Select(timer => (timer.Name, timer.DueMicros)));
    }

    [Fact]
    public void Stored_jobs_have_their_errors()
    {
        string data = StoredFormats.Copy(7, JobErrorFormats.Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(7, JobErrorFormats.Directory), $"{store.Digest:x16}");
        Assert.Equal(
            ["in the snapshot", new string('x', 1_024), "its worker has crashed, hung or lost its lease"],
            store.Topics.Find("jobs")!.Consumers["mail"].Queue!.Jobs.Select(job => job.Info.Error.ToStringUtf8()));
    }

    [Fact]
    public void A_stored_topic_has_its_declared_settings_and_its_resumed_producer()
    {
        const string Directory = SettingsFormats.Directory;
        string data = StoredFormats.Copy(5, Directory, _folder.Path);
        KvStateMachine store = StateReplay.Run(data, null, withUncommitted: false, default).Store;

        Assert.Equal(StoredFormats.Expected(5, Directory), $"{store.Digest:x16}");
        Assert.Equal(5, store.Topics.EnabledVersion);
        Topic topic = store.Topics.Find("orders")!;
        Assert.Equal(1ul, topic.Consumers["mail"].Queue!.Describe().Delayed);
        Assert.Equal((1ul << 20, 3ul << 20), (topic.Settings.PartitionBytes, topic.Settings.Bytes));
        Assert.Equal(["flush.ms", "retention.bytes"], topic.Settings.Declared.Select(setting => setting.Name));
        Assert.Equal([1ul, 1, 2], topic.Partitions.Select(partition => partition.End));
    }

    [Fact]
    public async Task A_stored_Kafka_producer_goes_on_in_a_topic_that_has_got_more_partitions()
    {
        const string Directory = KafkaProducerFormats.Directory;
        string data = StoredFormats.Copy(4, Directory, _folder.Path);
        Assert.Equal(
            StoredFormats.Expected(4, Directory),
            $"{StateReplay.Run(data, null, withUncommitted: false, default).Store.Digest:x16}");
        using var replica = new RunningReplica(FormatsWriter.Founder, data);
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [replica.ClientAddress], Timeout = TimeSpan.FromSeconds(60) });

        TopicResult repeat = await new TopicRequests(client).ApplyAsync(KafkaProducerFormats.Repeat, default);
        var messages = await new KeyValueStore(client).Topic("orders")
            .ReadAsync<string>(TopicPosition.Beginning, new() { StopAtEnd = true }).ToListAsync();

        Assert.Equal((3u, Partitioner.Murmur2), (repeat.Partitions, repeat.Partitioner));
        Assert.True(repeat.Batches is [{ Verdict: KafkaBatchResult.Types.Verdict.Repeated, Offset: 1 }], $"{repeat}");
        Assert.Equal("a b c d e", string.Join(' ', messages.Select(message => message.Value).Order()));
    }

    [Theory]
    [InlineData("replica")]
    [InlineData("observer")]
    [InlineData("backup")]
    public void Every_stored_value_has_its_version_its_flags_and_its_expiry(string directory)
    {
        ReplayedState state = StateReplay.Run(
            StoredFormats.Copy(2, directory, _folder.Path), null, withUncommitted: false, default);
        var answer = new ArrayBufferWriter<byte>();
        state.Store.Query(KvClient.Encode(KvCommand.Types.Operation.List, default, default), answer, out _);
        (string Key, string Value, ulong Version, uint Flags, ulong ExpiresMs)[] expected =
        [
            ("a", "two", 25, 0, 0),
            ("count", "5", 25, 0, 0),
            ("kept", "k", 26, uint.MaxValue, 7_258_118_400_000),
            .. Enumerable.Range(0, 6).Select(i => ($"large/{i}", new string((char)('a' + i), 3000), 25ul, 0u, 0ul)),
            ("new", "n", 34, 1, 0),
            ("number", "7", 31, 0, 4_945_760_032_000),
            ("text", "abc", 30, 7, 0),
        ];
        Assert.Equal(expected.Length, state.Store.Count);
        Assert.Equal(expected, KvEntries.Parser.ParseFrom(answer.WrittenSpan).Entries
            .OrderBy(one => one.Key.ToStringUtf8(), StringComparer.Ordinal)
            .Select(one => (one.Key.ToStringUtf8(), one.Value.ToStringUtf8(), one.Version, one.Flags, one.ExpiresMs)));
    }

    [Theory]
    [MemberData(nameof(Stored))]
    public async Task A_replica_starts_from_what_is_stored_and_has_its_state(int number)
    {
        string data = StoredFormats.Copy(number, "replica", _folder.Path);
        KvStateMachine expected = StateReplay.Run(data, null, withUncommitted: true, default).Store;
        Assert.Equal(StoredFormats.Expected(number, "state"), $"{expected.Digest:x16}");
        // The leader adds its switch, which counts in the digest.
        expected.Apply(default, 0, CommandVersions.Enable(CommandVersions.Automatic), new ArrayBufferWriter<byte>());
        using (var replica = new RunningReplica(FormatsWriter.Founder, data))
        {
            await using var client = new ChorusClient(new ChorusClientOptions
            {
                Servers = [replica.ClientAddress],
                UseSession = false,
                Timeout = Waiting.Patience,
            });
            var store = new KvClient(client);
            Assert.Equal("two", await TextAsync(store, "a"));
            Assert.Equal("5", await TextAsync(store, "count"));
            Assert.Equal(Code.NotFound, (await store.GetAsync("gone"u8.ToArray())).Code);
            Assert.Equal(new string('f', 3000), await TextAsync(store, "large/5"));
            Status status =
                await replica.UntilAsync(one => one.EnabledCommandVersion == CommandVersions.Automatic, "the switch");
            Assert.Equal($"{expected.Digest:x16}", status.Digest);
            Assert.Equal(1ul, status.Sessions);
            Assert.True((await store.SetAsync("b"u8.ToArray(), "later"u8.ToArray())).IsSuccess);
        }
        ReplayedState state = StateReplay.Run(data, null, withUncommitted: true, default);
        Assert.Equal(number == 1 ? 9 : 13, state.Store.Count);
    }

    [Theory]
    [MemberData(nameof(Stored))]
    public void The_states_of_all_stored_directories_are_the_same_and_sessions_go_on(int number)
    {
        foreach (string directory in (string[])["replica", "observer", "backup"])
        {
            ReplayedState state = StateReplay.Run(
                StoredFormats.Copy(number, directory, _folder.Path), null, withUncommitted: false, default);
            Assert.Equal(StoredFormats.Expected(number, "last"), $"{state.Last.Index}");
            Assert.Equal(StoredFormats.Expected(number, "chain"), $"{state.Last.Chain:x16}");
            Assert.Equal(StoredFormats.Expected(number, "state"), $"{state.Store.Digest:x16}");
            Assert.Equal(StoredFormats.Expected(number, "sessions"), $"{state.Sessions.Digest:x16}");
            Assert.Equal(directory == "observer" ? 0 : FormatsWriter.SnapshotIndexOf(number),
                (int)state.Snapshot.Value);
            var again = new SessionEnvelope(FormatsWriter.Session, 2, 1);
            state.Sessions.Find(again, state.Last.TimeMicros, out KeptAnswer kept);
            Assert.Equal((Code.Ok, 6ul), (kept.Code, kept.Index.Value));
        }
    }

    [Theory]
    [MemberData(nameof(Stored))]
    public void The_stored_record_of_an_observer_is_verified_and_goes_on(int number)
    {
        string folder = StoredFormats.Copy(number, "observer", _folder.Path);
        ToolRun run = ToolRun.Of("verify", folder);
        Assert.True(run.Code == 0, run.Output + run.Error);
        Assert.Contains(StoredFormats.Expected(number, "last"), run.Output, StringComparison.Ordinal);
        using NodeDirectory directory = NodeDirectory.Open(folder, FormatsWriter.Observer, isObserver: true);
        var opening = new LogOpening { ClusterId = directory.ClusterId, IsObserver = true, HasHardState = true };
        using LogDriver driver = LogDriver.TryOpen(directory.Storage, opening, out _)!;
        Assert.Equal(StoredFormats.Expected(number, "chain"), $"{driver.Log.LastChain:x16}");
        Assert.Empty(driver.Log.RecoveryNotes);
    }

    [Theory]
    [MemberData(nameof(Stored))]
    public void A_new_cluster_is_restored_from_the_stored_backup(int number)
    {
        ReplayedState state = StateReplay.Run(
            StoredFormats.Copy(number, "backup", _folder.Path), null, withUncommitted: false, default);
        string restored = Path.Combine(_folder.Path, "restored");
        RestoredDirectory.Create(
            restored, new Member(new NodeId("new0"), 0, MemberKind.Voter, "h:1", "h:2"), state);
        ReplayedState again = StateReplay.Run(restored, null, withUncommitted: false, default);
        Assert.Equal(StoredFormats.Expected(number, "state"), $"{again.Store.Digest:x16}");
        Assert.Equal(StoredFormats.Expected(number, "sessions"), $"{again.Sessions.Digest:x16}");
    }

    [Theory]
    [MemberData(nameof(Stored))]
    public void Every_stored_message_says_what_it_said(int number)
    {
        Dictionary<string, byte[][]> stored = StoredFormats.Messages(number);
        foreach (MessageSample sample in MessageSamples.All)
        {
            if (stored.TryGetValue(sample.Name, out byte[][]? frames))
                Assert.True(sample.ReadsBack(frames), $"{sample.Name} of set {number} is read as something else");
            else
                Assert.NotEqual(StoredFormats.Newest, number);
        }
    }

    [Fact]
    public void Formats_from_before_the_first_stored_set_are_read()
    {
        // A configuration of version 1: without addresses of transfer and feed.
        byte[] first = Convert.FromHexString("01010132efcdab896745230102613103683a3103683a32");
        Assert.True(ConfigurationCodec.TryDecode(first, out Configuration? configuration, out string error), error);
        Assert.Equal(
            new Member(new NodeId("a1"), 0x0123456789ABCDEF, MemberKind.Voter, "h:1", "h:2", 50),
            Assert.Single(configuration.Members));
        // A hard state of format 1: without the number of the newest segment.
        var storage = new MemoryStorage();
        HardStateFile.Open(storage, out _).Dispose();
        using (HardStateFile file = HardStateFile.Open(storage, out _))
            file.Save(new HardState(new Term(3), new NodeId("a1"), new LogIndex(4)));
        using (IStorageFile file = storage.Open(HardStateFile.Name, writable: true))
        {
            byte[] slot = new byte[4096];
            file.Read(0, slot);
            Assert.Equal(2, slot[8]);
            slot[8] = 1;
            slot.AsSpan(104..).Clear();
            BitConverter.TryWriteBytes(slot.AsSpan(4), Crc32C.Compute(slot.AsSpan(8..104)));
            file.Write(0, slot);
            file.Write(slot.Length, slot);
        }
        using HardStateFile again = HardStateFile.Open(storage, out string? note);
        Assert.Null(note);
        Assert.Equal((3ul, 4ul), (again.Recovered.Term.Value, again.Recovered.Commit.Value));
    }

    private static async Task<string> TextAsync(KvClient store, string key)
    {
        ClientResult result = await store.GetAsync(Encoding.UTF8.GetBytes(key));
        Assert.True(result.IsSuccess, $"{key}: {result.Code} {result.Message}");
        return Encoding.UTF8.GetString(result.Payload.Span);
    }

    // On request only, and only a new set: what was written stays written.
    private static void Store(string made, string stored)
    {
        Assert.False(Directory.Exists(stored), $"{stored} is there: raise {nameof(StoredFormats.Newest)} first");
        foreach (string name in StoredFormats.Files(made).Keys)
        {
            string file = Path.Combine(stored, name);
            Directory.CreateDirectory(Path.GetDirectoryName(file)!);
            File.Copy(Path.Combine(made, name), file);
        }
    }
}
