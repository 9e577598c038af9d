using System.Buffers;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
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

    public RetentionTests() => _store.Topics.Sink = this;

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

    [Theory]
    [InlineData(1, 1024, 0, nameof(RulesNeed.None))]
    [InlineData(1, 20, 3, nameof(RulesNeed.None))]
    [InlineData(1, 2, 0, nameof(RulesNeed.Useful))]
    [InlineData(1, 2, 3, nameof(RulesNeed.Required))]
    [InlineData(256, 100, 0, nameof(RulesNeed.None))]
    [InlineData(256, 50, 0, nameof(RulesNeed.Useful))]
    public void Only_a_size_that_is_small_for_the_files_needs_the_new_rules(
        uint partitions, ulong sizeMiB, int messages, string need)
    {
        Configure(Kind.Create, new() { Partitions = partitions });
        for (int i = 0; i < messages; i++)
            Publish(0, 1_000_000);
        byte[] set = TopicCommand.Write(
            new TopicStep { Kind = Kind.Set, Topic = "t", Settings = new() { Bytes = sizeMiB << 20 } });

        Assert.Equal(need, $"{((ITopicState)_store).NeedOf(set, isSettled: true)}");
        Assert.False(_store.Topics.KeepsOldestExtents);
        Assert.Equal(Code.BadRequest, _store.Validate(TopicCommand.NewRules, out _));
    }

    void IMessageSink.Append(ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages)
    {
        using IStorageFile file = position == 0 ? _files.Create(key.FileName) : _files.Open(key.FileName, true);
        file.Write(position, [.. header, .. messages]);
        _kept.Add(new Batch(key.Partition, new BatchFrame(header).End, header.Length + messages.Length, _now));
        _largestBatch = Math.Max(_largestBatch, _kept[^1].Bytes);
    }

    void IMessageSink.Remove(Extent extent, LogIndex index) => _files.Delete(extent.Key.FileName);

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

    private void Configure(Kind kind, TopicSettings settings)
    {
        byte[] command = TopicCommand.Write(new TopicStep { Kind = kind, Topic = "t", Settings = settings });
        if (((ITopicState)_store).NeedOf(command, isSettled: true) != RulesNeed.None)
            Apply(TopicCommand.NewRules);
        Apply(command);
    }

    private void Apply(byte[] command) =>
        Assert.Equal(Code.Ok, _store.Apply(new LogIndex(++_index), _now, command, new ArrayBufferWriter<byte>()));

    private void SettleAndCheck()
    {
        for (int round = 0; _store.Due(_now) is var due && due.Count + _store.Topics.Unread.Count > 0; round++)
        {
            Assert.True(round < 20, "the leader does not come to rest");
            due.ToList().ForEach(Apply);
            foreach ((Extent extent, long untilMicros) in _store.Topics.Unread)
                extent.Outline = Outline.Read(_files, extent.Describe(), untilMicros);
        }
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
