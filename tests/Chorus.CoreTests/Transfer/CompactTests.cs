using System.Buffers;
using System.Text;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Transfer;
using Chorus.Raft;
using Google.Protobuf;
using static Chorus.Common.Protocol.KvCommand.Types;

namespace Chorus.Tests.Transfer;

public sealed class CompactTests : TransferFixture
{
    private readonly SortedDictionary<string, (ulong Index, string Value)> _model = new(StringComparer.Ordinal);
    private readonly Dictionary<string, (ulong Index, string Value)> _state = [];
    private readonly CompactStream _compact;
    private ulong _lastRecord;
    private int _applied;

    public CompactTests() => _compact = new CompactStream(_pair, 0, Small);

    [Fact]
    public void The_last_command_of_each_key_arrives_and_nothing_else()
    {
        Random random = new(3);
        Fill(random, 2_000);
        _compact.Open(Here, Guid.Empty, new LogIndex(1), _source.Last.Next, Now);
        PumpCompact();
        Assert.Equal((TransferStreamState.Complete, ""), (_compact.State, _compact.Reason));
        Assert.Equal(_model, new SortedDictionary<string, (ulong, string)>(_state, StringComparer.Ordinal));
        Assert.Equal(_source.Last.Next, _compact.Next);
    }

    [Fact]
    public void Relative_commands_come_with_all_that_they_build_on_and_make_the_same_state()
    {
        var whole = new KvStateMachine();
        var compacted = new KvStateMachine();
        Random random = new(7);
        for (int i = 0; i < 3_000; i++)
        {
            string key = $"key {random.Next(200)}";
            if (random.Next(3) > 0)
                _source.Increment(key, random.Next(-5, 9), inSession: random.Next(2) == 0);
            else if (random.Next(4) > 0)
                _source.Command(Operation.Set, key, $"{random.Next(100)}");
            else
                _source.Command(Operation.Delete, key);
        }
        _source.Show();
        ApplyAll(whole, _source.Range(1, _source.Last.Value + 1));
        _compact.Open(Here, Guid.Empty, new LogIndex(1), _source.Last.Next, Now);
        PumpCompact(take: records => ApplyAll(compacted, records));
        Assert.Equal(TransferStreamState.Complete, _compact.State);
        Assert.Equal((whole.Count, whole.Digest), (compacted.Count, compacted.Digest));
        // Of 3,000 some have gone: those before a set or a delete.
        Assert.InRange(_applied, 3_200, 5_000);
    }

    [Fact]
    public void Switches_publishes_and_edits_do_not_end_the_compaction_of_keys()
    {
        _source.Command(CommandVersions.Enable(CommandVersions.FifoQueues));
        for (int i = 0; i < 100; i++)
        {
            if (i == 20)
                _source.Command(CommandVersions.Enable(CommandVersions.Newest));
            if (i % 25 == 0)
                _source.Command(TopicCommand.Write(Publish()));
            _source.Command(Operation.Set, "set", $"{i}");
            _source.Command(Edit("put", KvEdit.Put, $"{i}").ToByteArray());
        }

        // Two switches, four publishes, the first edit, and the last write of each key.
        Assert.Equal(9, CountCompactedCommands());
    }

    [Fact]
    public void A_transaction_finds_the_value_that_it_checked_although_that_is_replaced_later()
    {
        KvCommand transaction = Edit("stock", KvEdit.Check);
        transaction.Expected = ByteString.CopyFromUtf8("checked");
        transaction.Also.Add(Edit("sold", KvEdit.Put).ToByteString());
        _source.Command(Operation.Set, "stock", "needless");
        _source.Command(Operation.Set, "stock", "checked");
        _source.Command(TopicCommand.Write(transaction, [Publish()]));
        _source.Command(Operation.Set, "stock", "needless too");
        _source.Command(Operation.Set, "stock", "last");

        Assert.Equal(3, CountCompactedCommands());
    }

    [Fact]
    public void Nothing_is_left_out_after_a_command_of_a_sharded_store()
    {
        _source.Command(ShardCommand.Encode(new ShardStep { Kind = ShardStep.Types.Kind.Index }));
        _source.Command(Operation.Set, "key", "old");
        _source.Command(Operation.Set, "key", "new");

        Assert.Equal(3, CountCompactedCommands());
    }

    // Short histories, because later writes would hide a wrong choice.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void Any_mix_of_writes_leads_to_the_same_state_also_if_a_second_source_goes_on(bool changesSource)
    {
        const int Commands = 40;
        for (int seed = 0; seed < 500; seed++)
        {
            var random = new Random(seed);
            byte[][] log = [.. Enumerable.Range(0, Commands).Select(_ => RandomWrite(random))];
            int resumeAt = changesSource ? random.Next(Commands) : Commands;
            IEnumerable<int> received =
                [.. Deciding(log, from: 0).Where(at => at < resumeAt), .. Deciding(log, from: resumeAt)];

            Assert.True(DigestOf(log, Enumerable.Range(0, Commands)) == DigestOf(log, received), $"seed {seed}");
        }
    }

    [Fact]
    public void A_stream_that_broke_off_goes_on_at_another_source_without_losing_a_key()
    {
        Fill(new Random(4), 2_000);
        _compact.Open(Here, Guid.Empty, new LogIndex(1), _source.Last.Next, Now);
        PumpCompact(release: 3);
        Assert.Equal(TransferStreamState.Open, _compact.State);
        Assert.InRange(_compact.Next.Value, 2ul, 1_999ul);
        _compact.Open(Here, Guid.Empty, _compact.Next, _source.Last.Next, Now);
        PumpCompact();
        Assert.Equal(TransferStreamState.Complete, _compact.State);
        Assert.Equal(_model, new SortedDictionary<string, (ulong, string)>(_state, StringComparer.Ordinal));
    }

    [Fact]
    public void A_range_without_a_command_is_complete_at_once()
    {
        _source.Other(RecordKind.NoOp);
        _source.Other(RecordKind.NoOp);
        _source.Show();
        _compact.Open(Here, Guid.Empty, new LogIndex(1), new LogIndex(3), Now);
        PumpCompact();
        Assert.Equal((TransferStreamState.Complete, 0), (_compact.State, _state.Count));
    }

    [Fact]
    public void Too_many_keys_are_refused_with_a_cure_and_others_are_served()
    {
        var pair = new TransferPair();
        using var small = new TestSource(
            pair.Listen(Here), options: new TransferServerOptions { CompactBytesMax = 1_500_000 });
        for (int i = 0; i < 40_000; i++)
            small.Command(Operation.Set, $"key {i}", "v");
        small.Show();
        var compact = new CompactStream(pair);
        var log = new LogStream(pair, 1);
        compact.Open(Here, Guid.Empty, new LogIndex(1), small.Last.Next, small.MonotonicMicros);
        log.Open(Here, Guid.Empty, default, LogIndex.Zero, small.MonotonicMicros);
        while (compact.State == TransferStreamState.Open || log.State == TransferStreamState.Open)
        {
            small.Server.DoWork();
            while (pair.TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body))
            {
                if (log.TryAccept(address, header, body, small.MonotonicMicros, out ReadOnlySpan<byte> records)
                    && records.Length > 0)
                    log.Release(small.MonotonicMicros);
                compact.TryAccept(address, header, body, small.MonotonicMicros, out _);
            }
        }
        Assert.Equal(TransferRefusal.Overloaded, compact.Refusal);
        Assert.Contains("whole log", compact.Reason);
        Assert.Equal(TransferStreamState.Complete, log.State);
    }

    [Theory]
    [InlineData("first", "where 1 is expected")]
    [InlineData("until", "but was asked for")]
    [InlineData("count", "were announced")]
    [InlineData("bit", "checksum")]
    [InlineData("order", "is not valid")]
    [InlineData("outside", "is not valid")]
    [InlineData("kind", "is not valid")]
    [InlineData("cut", "must begin")]
    [InlineData("end", "ends before index 3")]
    public void A_lie_is_noticed(string lie, string reason)
    {
        _source.Append(10);
        _source.Other(RecordKind.NoOp);
        _source.Show();
        _compact.Open(Here, Guid.Empty, new LogIndex(1), new LogIndex(12), Now);
        var chunk = new TransferHeader
        {
            Type = TransferMessageType.Chunk,
            Content = TransferContent.Compact,
            Stream = 1,
            First = new LogIndex(1),
            Until = new LogIndex(6),
            Count = 2,
        };
        byte[] body = [.. _source.Range(2, 3), .. _source.Range(5, 6)];
        (chunk, body) = lie switch
        {
            "first" => (chunk with { First = new LogIndex(2) }, body),
            "until" => (chunk with { Until = new LogIndex(13) }, body),
            "count" => (chunk with { Count = 3 }, body),
            "order" => (chunk, [.. _source.Range(5, 6), .. _source.Range(2, 3)]),
            "outside" => (chunk, [.. _source.Range(2, 3), .. _source.Range(7, 8)]),
            "kind" => (chunk with { Until = new LogIndex(12) }, [.. _source.Range(2, 3), .. _source.Range(11, 12)]),
            "cut" => (chunk, body[..^101]),
            "end" => (chunk with { Type = TransferMessageType.End, First = new LogIndex(3) }, []),
            _ => (chunk, body),
        };
        if (lie == "bit")
            body[^1] ^= 1;
        byte[] frame = new byte[TransferHeader.SizeBytes];
        chunk.Encode(frame);
        Assert.True(_compact.TryAccept(Here, frame, body, Now, out ReadOnlySpan<byte> records));
        Assert.True(records.IsEmpty);
        Assert.Equal(TransferStreamState.Untrue, _compact.State);
        Assert.Contains(reason, _compact.Reason);
    }

    private static TopicStep Publish() => new()
    {
        Kind = TopicStep.Types.Kind.Publish,
        Topic = "orders",
        Messages = new TopicMessages { Messages = { new TopicMessage() } }.ToByteString(),
    };

    private static KvCommand Edit(string key, KvEdit edit, string value = "") => new()
    {
        Operation = Operation.Edit,
        Edit = edit,
        Key = ByteString.CopyFromUtf8(key),
        Value = ByteString.CopyFromUtf8(value),
    };

    private static KvCommand RandomStep(Random random, params KvEdit[] edits)
    {
        KvCommand step = Edit($"key {random.Next(6)}", edits[random.Next(edits.Length)], $"{random.Next(3)}");
        step.Delta = 1;
        step.LifetimeMs = random.Next(3) == 0 ? random.Next(-1, 6) : 0;
        switch (random.Next(8))
        {
            case 0:
                step.Presence = random.Next(2) == 0 ? KvPresence.Present : KvPresence.Absent;
                break;
            case 1:
                step.Expected = ByteString.CopyFromUtf8($"{random.Next(3)}");
                break;
            case 2:
                step.Version = (ulong)random.Next(1, 10);
                break;
        }
        return step;
    }

    private static byte[] RandomWrite(Random random)
    {
        KvEdit[] combinable = [KvEdit.Put, KvEdit.Delete, KvEdit.Check];
        switch (random.Next(10))
        {
            case < 4:
                KvCommand plain = RandomStep(random, KvEdit.Put);
                Operation[] operations =
                    [Operation.Set, Operation.Set, Operation.Delete, Operation.Increment, Operation.CompareAndSet];
                plain.Operation = operations[random.Next(operations.Length)];
                return plain.ToByteArray();
            case < 6:
                return RandomStep(random, KvEdit.Put).ToByteArray();
            case < 8:
                return RandomStep(random, Enum.GetValues<KvEdit>()).ToByteArray();
            case 8:
                KvEdit[] edits = random.Next(3) == 0 ? [KvEdit.Expire] : combinable;
                KvCommand several = RandomStep(random, edits);
                several.Also.Add(RandomStep(random, edits).ToByteString());
                return several.ToByteArray();
            default:
                // Fails unless the topic happens to end at this offset.
                var publish = new TopicStep(Publish()) { Offset = (ulong)random.Next(2) };
                return TopicCommand.Write(RandomStep(random, combinable), [publish]);
        }
    }

    private static LogIndex IndexOf(int position) => new((ulong)position + 1);

    // The positions that a source chooses if it is asked for the log from a position on.
    private static IEnumerable<int> Deciding(byte[][] log, int from)
    {
        var indexes = new IndexSet(IndexOf(0), log.Length);
        var search = new DecidingCommands(indexes);
        for (int at = from; at < log.Length; at++)
            search.Add(new RecordHeader { Index = IndexOf(at) }, log[at]);
        return Enumerable.Range(0, log.Length).Where(at => indexes.Contains(IndexOf(at)));
    }

    // The commands are a millisecond apart.
    private static ulong DigestOf(byte[][] log, IEnumerable<int> positions)
    {
        var store = new KvStateMachine();
        foreach (int at in positions)
            store.Apply(IndexOf(at), 1_000_000 + (at * 1_000L), log[at], new ArrayBufferWriter<byte>());
        return store.Digest;
    }

    // Also checks that they lead to the state of the whole log.
    private int CountCompactedCommands()
    {
        var whole = new KvStateMachine();
        var compacted = new KvStateMachine();
        _source.Show();
        ApplyAll(whole, _source.Range(1, _source.Last.Value + 1));
        _applied = 0;
        _compact.Open(Here, Guid.Empty, new LogIndex(1), _source.Last.Next, Now);
        PumpCompact(take: records => ApplyAll(compacted, records));
        Assert.Equal(TransferStreamState.Complete, _compact.State);
        Assert.Equal(whole.Digest, compacted.Digest);
        return _applied;
    }

    private void Fill(Random random, int count)
    {
        for (ulong index = 1; index <= (ulong)count; index++)
        {
            string key = $"key {random.Next(300)}";
            string value = new('v', random.Next(random.Next(50) == 0 ? 5000 : 30));
            switch (random.Next(8))
            {
                case 0:
                    _source.Command(Operation.Delete, key);
                    _model[key] = (index, "");
                    break;
                case 1:
                    _source.Other(index % 2 == 0 ? RecordKind.NoOp : RecordKind.Command);
                    break;
                default:
                    _source.Command(Operation.Set, key, value);
                    _model[key] = (index, value);
                    break;
            }
        }
        _source.Show();
    }

    private void ApplyAll(KvStateMachine machine, byte[] records)
    {
        for (ReadOnlySpan<byte> rest = records; rest.Length > 0; rest = rest[(int)RecordCodec.Length(rest)..])
        {
            RecordHeader header = RecordCodec.Header(rest);
            Assert.True(CommandPayload.TryRead(
                header.Kind, rest.Slice(RecordHeader.SizeBytes, header.PayloadLength), out ReadOnlySpan<byte> command));
            machine.Apply(header.Index, header.TimeMicros, command, new ArrayBufferWriter<byte>());
            _applied++;
        }
    }

    private void PumpCompact(int release = int.MaxValue, Action<byte[]>? take = null)
    {
        bool any = true;
        while (any || (_source.Server.NextWorkMicros <= Now && release > 0))
        {
            _source.Server.DoWork();
            any = false;
            while (_pair.TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body))
            {
                any = true;
                if (!_compact.TryAccept(address, header, body, Now, out ReadOnlySpan<byte> records) || records.IsEmpty)
                    continue;
                if (take is null)
                    Take(records);
                else
                    take(records.ToArray());
                if (release-- > 0)
                    _compact.Release(Now);
            }
        }
    }

    private void Take(ReadOnlySpan<byte> records)
    {
        for (; records.Length > 0; records = records[(int)RecordCodec.Length(records)..])
        {
            RecordHeader header = RecordCodec.Header(records);
            Assert.True(header.Index.Value > _lastRecord);
            _lastRecord = header.Index.Value;
            Assert.True(KvCommandView.TryRead(
                records.Slice(RecordHeader.SizeBytes, header.PayloadLength), out KvCommandView command));
            _state.Add(
                Encoding.UTF8.GetString(command.Key), (header.Index.Value, Encoding.UTF8.GetString(command.Value)));
        }
    }
}
