using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Chorus.Raft;
using Chorus.Tests.Snapshots;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Timers;

/// <summary>What the simulator does not reach of the state of timers: many of them, and large ones.</summary>
public sealed class TimerStateTests
{
    private const long TimeMicros = 1_750_000_000_000_000;

    private readonly KvStateMachine _store = new();
    private ulong _index;

    private TimerTable Table => _store.Topics.Timers;

    [Fact]
    public void A_snapshot_has_the_timers_of_its_index_however_they_change_meanwhile()
    {
        const int Count = 600;
        foreach (string topic in (string[])["deleted-before", "deleted-during", "t"])
            ScheduleMany(topic, Count);
        Write(new TopicStep { Kind = Kind.Delete, Topic = "deleted-before" });
        (ulong index, ulong digest) = (_index, _store.Digest);
        List<byte[]> pieces = [];
        var random = new Random(1);

        using (var snapshot = _store.BeginSnapshot())
        {
            Write(new TopicStep { Kind = Kind.Delete, Topic = "deleted-during" });
            while (SnapshotWork.TakeOne(snapshot, pieces))
            {
                Write(Schedule("t", random.Next(2 * Count), random.Next(100)));
                Write(Fire(random.Next(Count)));
            }
        }
        var restored = new KvStateMachine();
        SnapshotWork.Restore(restored, index, digest, pieces);

        Assert.Equal((digest, 0), (restored.Digest, restored.Count));
        Assert.Equal(2 * Count, restored.Topics.Timers.CountDueBy(long.MaxValue));
    }

    [Fact]
    public void Freeing_the_timers_of_a_deleted_topic_changes_no_state()
    {
        ScheduleMany("t", 3_000);
        Write(new TopicStep { Kind = Kind.Delete, Topic = "t" });
        Assert.Equal(0u, Write(Schedule("t", 999)).RemovedTimers);
        ulong digest = _store.Digest;

        while (Table.CanSweep)
            Table.Sweep(100);

        Assert.Equal((digest, 1), (_store.Digest, Table.Count));
        Write(Fire(999));
        Assert.Equal(0, ((IStateSize)_store).UsedBytes);
    }

    [Fact]
    public void A_cancel_by_prefix_removes_a_bounded_number()
    {
        ScheduleMany("t", 2_100);
        var cancel = new TopicStep { Kind = Kind.Cancel, Topic = "t", Timer = new() { Name = "1", Prefix = true } };

        Assert.True(Write(cancel) is { RemovedTimers: TimerRules.CountMax, HasMore: true });
        Assert.False(Write(cancel).HasMore);

        Assert.Equal(2_100 - 1_111, Table.Count);
    }

    [Fact]
    public void A_replica_that_catches_up_applies_only_a_few_firings_of_large_timers_at_once()
    {
        var batch = new ApplyBatch(new ReplicatedState(_store, null));
        for (int name = 1; name <= 20; name++)
        {
            Write(Schedule("t", name, bytes: 60_000));
            byte[] fire = TopicCommand.Write(Fire(name));
            byte[] record = new byte[RecordHeader.SizeBytes + fire.Length];
            RecordCodec.Encode(
                record, new LogIndex((ulong)name), new Term(1), 0, TimeMicros, RecordKind.Command,
                CommandVersions.Timers, fire);
            batch.Add(record);
        }

        batch.Write();

        Assert.Equal(15, Table.Count);
    }

    private static TopicStep Schedule(string topic, int name, int bytes = 0) => new()
    {
        Kind = Kind.Schedule,
        Topic = topic,
        Timer = new TimerStep { Name = $"{name}", DelayMicros = name % 7 },
        Messages = new TopicMessages
        {
            Messages = { new TopicMessage { Value = ByteString.CopyFrom(new byte[bytes]) } },
        }.ToByteString(),
    };

    private void ScheduleMany(string topic, int count)
    {
        for (int name = 0; name < count; name++)
            Write(Schedule(topic, name));
    }

    private TopicStep Fire(int name)
    {
        ulong serial = Table.Find(_store.Topics.Find("t")!, $"{name}")?.Serial ?? 0;
        var fired = new FiredTimer { Name = $"{name}", Serial = serial };
        return new TopicStep { Kind = Kind.Fire, Topic = "t", Fired = { fired } };
    }

    private TopicResult Write(TopicStep step)
    {
        var response = new ArrayBufferWriter<byte>();
        _index++;
        Assert.Equal(
            Code.Ok, _store.Apply(new LogIndex(_index), TimeMicros + (long)_index, TopicCommand.Write(step), response));
        return TopicReply.Parser.ParseFrom(response.WrittenSpan).Results[0];
    }
}
