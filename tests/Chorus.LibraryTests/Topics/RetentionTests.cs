using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Raft;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Tests.Topics;

/// <summary>What a topic keeps, message by message, with this test in the role of the leader.</summary>
public sealed class RetentionTests : IMessageSink
{
    private const long MiB = 1 << 20;

    private readonly KvStateMachine _store = new();
    private readonly MemoryStorage _files = new();
    private readonly List<Batch> _kept = [];
    private ulong _index;
    private long _now = 1_750_000_000_000_000;
    private long _droppedMicros;
    private int _largestBatch;

    public RetentionTests()
    {
        _store.Topics.Sink = this;
        Apply(CommandVersions.Enable(CommandVersions.Automatic));
    }

    public static TheoryData<int> Seeds => [.. Enumerable.Range(1, 24)];

    private Topic Topic => _store.Topics.Find("t")!;

    [Theory]
    [MemberData(nameof(Seeds))]
    public void The_oldest_go_first_about_the_limit_stays_and_nothing_much_older_outlives_a_dropped_message(int seed)
    {
        var random = new Random(seed);
        T Pick<T>(params T[] choices) => choices[random.Next(choices.Length)];
        int partitions = seed % 4 == 0 ? random.Next(1, 257) : Pick(1, 2, 4, 5, 16, 256);
        Configure(Kind.Create, new() { Partitions = (uint)partitions, Bytes = (ulong)Pick(0, 1, 6, 6, 1024) * MiB });
        for (int phase = 0; phase < 4; phase++)
        {
            (int bytesMax, double skew) = (Pick(3_000, 10_000, 100_000, 1_000_000), Pick(0, 0.5, 0.99));
            for (long left = Pick(1, 4, 12) * MiB / 2; left > 0;)
            {
                int bytes = random.Next(bytesMax);
                left -= bytes;
                _now += random.Next(100) == 0 ? 1_000_000 : random.Next(1, 20_000);
                Publish(random.NextDouble() < skew ? 0 : random.Next(partitions), bytes);
                if (random.Next(200) == 0)
                    SettleAndCheck();
            }
            SettleAndCheck();
            Configure(Kind.Set, random.Next(3) > 0
                ? new() { Bytes = (ulong)Pick(0, 1, 1, 2, 3, 64) * MiB }
                : new() { AgeMs = Pick<ulong>(0, 2_000, 20_000, 3_600_000) });
            SettleAndCheck();
        }
    }

    [Fact]
    public void Large_files_go_one_by_one_under_a_lower_limit()
    {
        Configure(Kind.Create, new() { Partitions = 8 });
        for (int i = 0; i < 8 * 7; i++, _now += 1_000)
            Publish(i % 8, 512 << 10);
        Apply(SetSize(32));
        for (int i = 0; i < 8; i++, _now += 1_000)
            Publish(i, 512 << 10);

        Settle();

        Assert.InRange(_kept.Where(batch => !IsDropped(batch)).Sum(batch => batch.Bytes), 32 * MiB, 33 * MiB);
    }

    [Fact]
    public void A_restored_topic_keeps_old_messages_for_three_days_but_not_its_members_or_more_than_its_size()
    {
        Restore();
        Apply(TopicCommand.Write(
            new TopicStep { Kind = Kind.Join, Topic = "t", Consumer = "c", Member = "m", LeaseMs = 10_000 }));
        _now += RestoreGrace.Micros - 1;
        Assert.Equal(Code.Ok, _store.Validate(Assert.Single(_store.Due(_now)), out _));

        Settle();
        Assert.Equal((0ul, 0), (Topic.Partitions[0].First, _store.Topics.MemberCount));
        Configure(Kind.Set, new() { Bytes = 1 << 20 });
        Settle();
        Assert.Equal(2ul, Topic.Partitions[0].First);
        _now++;
        Settle();
        Assert.Equal(0, Topic.Bytes);
    }

    [Fact]
    public void A_restored_topic_that_has_received_a_gibibyte_follows_its_age_limit_again()
    {
        Restore();
        _store.Topics.Sink = null;
        byte[] batch = new byte[MiB];
        for (int i = 0; i < 1024; i++)
        {
            Assert.Empty(_store.Due(_now));
            _store.Topics.Append(Topic.Partitions[0], batch, new BatchSummary(batch.Length, 1, 0, true), _now);
        }

        Settle();

        Assert.Equal(4ul, Topic.Partitions[0].First);
    }

    [Fact]
    public void A_fresh_backup_of_a_topic_that_has_reached_its_age_limit_deserves_no_warning()
    {
        const long Hour = 3_600_000_000;
        Configure(Kind.Create, new() { AgeMs = TopicLimits.DefaultAgeMs });
        for (int i = 0; i < 10 * 24; i++, _now += Hour)
        {
            Publish(0, 100);
            Settle();
        }

        Assert.False(RestoreGrace.DeservesWarning(Topic, _now));
        Assert.True(RestoreGrace.DeservesWarning(Topic, _now + (48 * Hour)));
    }

    [Fact]
    public void An_idle_topic_is_not_planned_again_until_a_message_is_due()
    {
        Configure(Kind.Create, new() { AgeMs = 1_000_000 });
        Publish(0, 100);
        _now += 50_000_000;
        Publish(0, 100);
        Configure(Kind.Set, new() { AgeMs = 20_000 });
        Settle();
        Assert.Equal(1ul, Topic.Partitions[0].First);

        // A walk would ask for the outline again.
        Topic.Partitions[0].Extents[0].Outline = null;
        Assert.Empty(TrimPlanner.Plan(Topic, Topic.AgeMicros, _now + 19_000_000, _store.Topics.Unread));
        Assert.Empty(_store.Topics.Unread);
        Topic.Settings = TopicState.Merge(Topic.Settings, new() { AgeMs = 19_500 });
        Assert.Empty(TrimPlanner.Plan(Topic, Topic.AgeMicros, _now + 19_000_000, _store.Topics.Unread));
        Assert.Single(_store.Topics.Unread);
    }

    [Fact]
    public void A_trim_is_outdated_by_unapplied_settings_of_its_topic()
    {
        static byte[] Trim(string topic) => TopicCommand.Write(new TopicStep { Kind = Kind.Trim, Topic = topic });
        var pending = new PendingTopicWrites();
        pending.Add(new Term(1), new LogIndex(5), SetSize(64));
        pending.Forget(new Term(1), new LogIndex(4));
        Assert.Equal((true, false), (pending.Outdates(Trim("t")), pending.Outdates(Trim("other"))));

        pending.Forget(new Term(1), new LogIndex(5));
        Assert.False(pending.Outdates(Trim("t")));
        pending.Add(new Term(1), new LogIndex(9), SetSize(64));
        pending.Forget(new Term(2), new LogIndex(7));
        Assert.False(pending.Outdates(Trim("t")));
    }

    void IMessageSink.Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies)
    {
        using IStorageFile file = position == 0 ? _files.Create(key.FileName) : _files.Open(key.FileName, true);
        file.Write(position, [.. header, .. messages]);
        _kept.Add(new Batch(key.Partition, new BatchFrame(header).End, header.Length + messages.Length, _now));
        _largestBatch = Math.Max(_largestBatch, _kept[^1].Bytes);
    }

    void IMessageSink.Remove(Extent extent, LogIndex index) => _files.Delete(extent.Key.FileName);

    private static byte[] SetSize(ulong sizeMiB) =>
        TopicCommand.Write(new TopicStep { Kind = Kind.Set, Topic = "t", Settings = new() { Bytes = sizeMiB << 20 } });

    // Four messages, a minute past their age limit.
    private void Restore()
    {
        Configure(Kind.Create, new() { AgeMs = 60_000, Bytes = 0 });
        for (int i = 0; i < 4; i++, _now += 1_000)
            Publish(0, 600_000);
        _store.Topics.Renumber(_now += 120_000_000);
    }

    private void Publish(int partition, int bytes) => Apply(TopicCommand.Write(new TopicStep
    {
        Kind = Kind.Publish,
        Topic = "t",
        Partition = (uint)partition,
        Messages = new TopicMessages
        {
            Messages = { new TopicMessage { Value = ByteString.CopyFrom(new byte[bytes]) } },
        }.ToByteString(),
    }));

    private void Configure(Kind kind, TopicSettings settings) =>
        Apply(TopicCommand.Write(new TopicStep { Kind = kind, Topic = "t", Settings = settings }));

    private void Apply(byte[] command) =>
        Assert.Equal(Code.Ok, _store.Apply(new LogIndex(++_index), _now, command, new ArrayBufferWriter<byte>()));

    private void Settle()
    {
        for (int round = 0; _store.Due(_now) is var due && due.Count + _store.Topics.Unread.Count > 0; round++)
        {
            Assert.True(round < 20, "the leader does not come to rest");
            due.ToList().ForEach(Apply);
            foreach ((Extent extent, long untilMicros) in _store.Topics.Unread)
                extent.Outline = Outline.Read(_files, extent.Describe(), untilMicros);
        }
    }

    private void SettleAndCheck()
    {
        Settle();
        long limit = Topic.Settings.Bytes > 0 ? (long)Topic.Settings.Bytes : long.MaxValue / 2;
        long age = Topic.AgeMicros > 0 ? Topic.AgeMicros : _now;
        Batch[] dropped = [.. _kept.Where(IsDropped)];
        long newerBytes = _kept.Where(batch => batch.Micros >= dropped.LastOrDefault().Micros).Sum(one => one.Bytes);
        _kept.RemoveAll(IsDropped);
        if (dropped is [.., var newest])
        {
            _droppedMicros = Math.Max(_droppedMicros, newest.Micros);
            Assert.True(
                _now - newest.Micros > age || newerBytes >= limit * 0.75,
                $"a message is dropped with only {newerBytes} bytes after it: {Topic.Settings}");
        }
        if (_kept is not [var oldest, ..])
            return;
        long keptBytes = _kept.Sum(batch => (long)batch.Bytes);
        Assert.True(keptBytes <= (limit * 1.125) + _largestBatch, $"{keptBytes} bytes stay: {Topic.Settings}");
        Assert.True(_now - oldest.Micros <= age * 1.125, $"an expired message stays: {Topic.Settings}");
        Assert.True(
            _now - oldest.Micros <= (_now - _droppedMicros) * 1.125,
            $"a message of {_now - oldest.Micros} us outlives one of {_now - _droppedMicros}: {Topic.Settings}");
    }

    private bool IsDropped(Batch batch) => batch.End <= Topic.Partitions[batch.Partition].First;

    private readonly record struct Batch(int Partition, ulong End, int Bytes, long Micros);
}
