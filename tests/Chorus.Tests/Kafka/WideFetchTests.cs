using System.Collections.Concurrent;
using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Port;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Kafka;

/// <summary>Fetches of many partitions from an archive, which takes one at a time.</summary>
public sealed class WideFetchTests : IDisposable
{
    private const int Partitions = 256;
    private const int LongWaitMs = 30_000;
    private const int ChangeMs = 50;

    private static readonly string[] Topics = ["a", "b"];

    private readonly DistantTopics _store = new();
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly HostEndpoint _endpoint = FreePorts.Endpoints(1)[0];
    private readonly KafkaPort _port;
    private readonly KafkaWire _wire;

    // The archive keeps changing, mostly without news for these readers.
    private readonly Timer _changes;

    public WideFetchTests()
    {
        _port = new KafkaPort(_store, null, NullLoggerFactory.Instance);
        KafkaReads.AddTo(_port, new KafkaTopics(_store));
        _port.Listen(_endpoint, null);
        _wire = new KafkaWire($"{_endpoint}");
        _changes = new Timer(_ => _store.Changes.NoteChange(), null, ChangeMs, ChangeMs);
    }

    [Fact]
    public void An_idle_one_sends_no_request_for_each_partition()
    {
        SendFetch(waitMs: 300);

        Assert.Empty(ReceiveNews());
        Assert.InRange(_store.Reads.Count, 0, Topics.Length * (1 + (_clock.ElapsedMilliseconds / 1_000)));
        Assert.InRange(_store.Lookups, Topics.Length, Topics.Length * (2 + (_clock.ElapsedMilliseconds / 40)));
    }

    [Fact]
    public void A_message_ends_its_wait()
    {
        BeginWait();

        _store.FilledTopic = "b";

        Assert.Equal([("b", DistantTopics.FilledPartition)], ReceiveNews());
        Assert.Equal([DistantTopics.FilledPartition], _store.Reads.Where(partition => partition != 0));
    }

    [Fact]
    public void A_topic_that_does_not_answer_hides_no_message_of_another()
    {
        BeginWait();

        _store.SilentTopic = "a";
        Waiting.Until(() => _store.HasHung, "a lookup hangs");
        _store.FilledTopic = "b";

        Assert.Equal([("b", DistantTopics.FilledPartition)], ReceiveNews());
    }

    [Theory]
    [InlineData(nameof(KafkaError.UnknownTopicOrPartition))]
    [InlineData(nameof(KafkaError.NotLeaderOrFollower))]
    public void The_next_fetch_says_that_a_topic_was_deleted_or_is_unreachable(string error)
    {
        BeginWait();

        _store.Trouble = Enum.Parse<KafkaError>(error);
        Assert.Empty(ReceiveNews());
        SendFetch(LongWaitMs);

        Assert.Contains(Receive(), partition => partition.Error == _store.Trouble);
    }

    [Fact]
    public void The_messages_of_a_later_topic_of_the_same_name_are_no_news()
    {
        BeginWait();

        _store.Id = 2;
        _store.FilledTopic = "b";

        Assert.Empty(ReceiveNews());
    }

    [Fact]
    public async Task A_source_that_stays_behind_is_reported_after_a_while()
    {
        _store.IsLagging = true;
        (var history, var time) = (new FetchHistory(new RecentTopics()), new SkippingTime());
        async Task<bool> IsStalledAsync()
        {
            FetchRequest.TopicData topic = new("a", Guid.Empty, [new(0, -1, 0, -1, -1, 1 << 20)]);
            var request = new FetchRequest(-1, LongWaitMs, 1, 1 << 20, 0, 0, -1, [topic], [], "");
            var fetch = new KafkaFetch(request, history, new SharedReads(_store, time, default), time);
            await fetch.FindAsync(fetch.Topics[0], async _ => new(default, await _store.FindAsync("a", default)));
            fetch.Open(mayLag: true);
            await fetch.WaitAsync(default);
            return fetch.Topics[0].IsStalled;
        }

        Assert.False(await IsStalledAsync());
        time.SkippedSeconds = 10;
        Assert.True(await IsStalledAsync());

        // It recovers for a whole wait, so the next stall is a new one.
        _store.IsLagging = false;
        int reads = _store.Reads.Count;
        Task<bool> waiting = IsStalledAsync();
        await Waiting.UntilAsync(() => Task.FromResult(_store.Reads.Count > reads), "a sound wait has ended");
        _store.IsLagging = true;
        Assert.False(await waiting);
    }

    [Fact]
    public async Task Idle_consumers_share_their_lookups_but_each_makes_its_first_one()
    {
        (var recent, var time) = (new RecentTopics(), new StoppedTime());
        FetchHistory[] consumers = [new(recent), new(recent), new(recent)];

        foreach (FetchHistory consumer in consumers)
            await OpenAsync(consumer, time);
        Assert.Equal(3, _store.Lookups);

        time.Seconds = 10;
        foreach (FetchHistory consumer in consumers)
            await OpenAsync(consumer, time);
        Assert.Equal(4, _store.Lookups);
    }

    [Fact]
    public void Consumers_do_not_pile_up_lookups_at_a_slow_store()
    {
        _store.SilentTopic = "a";
        KafkaWire[] consumers = [.. Enumerable.Range(0, 10).Select(_ => new KafkaWire($"{_endpoint}"))];

        // The lookup of its second topic shows that a consumer has asked for the first.
        for (int i = 0; i < consumers.Length; i++)
            SendFetch(consumers[i], ["a", $"own{i}"], LongWaitMs);
        Waiting.Until(() => _store.LookedUp.Count(topic => topic != "a") == consumers.Length, "all have asked");

        Assert.Single(_store.LookedUp, "a");
        Array.ForEach(consumers, consumer => consumer.Dispose());
    }

    [Fact]
    public async Task The_result_of_a_slow_lookup_is_used_for_a_while()
    {
        (var history, var time) = (new FetchHistory(new RecentTopics()), new StoppedTime());
        _store.OnLookup = () => time.Seconds += 3;

        await OpenAsync(history, time);
        await OpenAsync(history, time);
        Assert.Equal(1, _store.Lookups);

        time.Seconds++;
        await OpenAsync(history, time);
        Assert.Equal(2, _store.Lookups);
    }

    [Fact]
    public async Task The_lookup_of_another_consumer_takes_no_end_back()
    {
        var recent = new RecentTopics();
        recent.Note(new FoundTopic(KafkaError.None, await _store.FindAsync("a", default)));
        _store.FilledTopic = "a";

        FoundTopic latest = recent.LatestOf((await _store.FindAsync("a", default))!);

        Assert.Equal(1ul, latest.Info!.Partitions[DistantTopics.FilledPartition].End);
    }

    [Fact]
    public async Task A_repeated_fetch_keeps_its_slots_and_still_learns_that_its_topic_is_gone()
    {
        (var history, var time) = (new FetchHistory(new RecentTopics()), new StoppedTime());
        FetchSlot first = await OpenAsync(history, time);

        _store.Trouble = KafkaError.UnknownTopicOrPartition;
        time.Seconds = 10;
        FetchSlot second = await OpenAsync(history, time);

        Assert.Same(first, second);
        Assert.Equal(KafkaError.UnknownTopicOrPartition, second.Error);
    }

    public void Dispose()
    {
        _changes.Dispose();
        _wire.Dispose();
        _port.Dispose();
    }

    private async Task<FetchSlot> OpenAsync(FetchHistory history, TimeProvider time)
    {
        FetchRequest.TopicData topic = new("a", Guid.Empty, [new(0, -1, 0, -1, -1, 1 << 20)]);
        var request = new FetchRequest(-1, LongWaitMs, 1, 1 << 20, 0, 0, -1, [topic], [], "");
        var fetch = new KafkaFetch(request, history, new SharedReads(_store, time, default), time);
        await fetch.FindAsync(fetch.Topics[0], async _ => new(_store.Trouble, await _store.FindAsync("a", default)));
        fetch.Open(mayLag: false);
        return fetch.Topics[0].Slots[0];
    }

    private void BeginWait()
    {
        SendFetch(LongWaitMs);
        Waiting.Until(() => _store.Lookups > 3 * Topics.Length, "the fetch waits");
    }

    private void SendFetch(int waitMs) => SendFetch(_wire, Topics, waitMs);

    private static void SendFetch(KafkaWire wire, string[] topics, int waitMs) => wire.Send(
        KafkaApi.Fetch, 4,
        request => request.Int32(-1).Int32(waitMs).Int32(1).Int32(50 << 20).Int8(0).Array(
            topics,
            topic => request.String(topic).Array(
                [.. Enumerable.Range(0, Partitions)], index => request.Int32(index).Int64(0).Int32(1 << 20))));

    private List<(string Topic, int Partition)> ReceiveNews()
    {
        List<Fetched> partitions = Receive();
        Assert.All(partitions, partition => Assert.Equal(KafkaError.None, partition.Error));
        return [.. partitions.Where(one => one.HasMessages).Select(one => (one.Topic, one.Partition))];
    }

    private List<Fetched> Receive()
    {
        List<Fetched> partitions = [];
        KafkaReader response = _wire.Receive();
        Assert.True(_clock.ElapsedMilliseconds < LongWaitMs, "only its time has ended the wait");
        Assert.Equal((0, Topics.Length), (response.Int32(), response.Int32()));
        for (int i = 0; i < Topics.Length; i++)
        {
            string topic = response.String();
            for (int left = response.Int32(); left > 0; left--)
            {
                (int partition, var error) = (response.Int32(), (KafkaError)response.Int16());
                // The end, the last stable offset, and the number of aborted transactions.
                _ = (response.Int64(), response.Int64(), response.Int32());
                partitions.Add(new(topic, partition, error, HasMessages: response.Bytes().Length > 0));
            }
        }
        return partitions;
    }

    private sealed record Fetched(string Topic, int Partition, KafkaError Error, bool HasMessages);

    private sealed class StoppedTime : TimeProvider
    {
        public int Seconds { get; set; }

        public override long GetTimestamp() => Seconds * TimestampFrequency;
    }

    private sealed class SkippingTime : TimeProvider
    {
        public int SkippedSeconds { get; set; }

        public override long GetTimestamp() => base.GetTimestamp() + (SkippedSeconds * TimestampFrequency);
    }

    private sealed class DistantTopics : IKafkaStore
    {
        public const int FilledPartition = 77;

        public ArchiveSignal Changes { get; } = new();

        public bool MayLag => false;

        public int Lookups => LookedUp.Count;

        public ConcurrentQueue<int> Reads { get; } = [];

        public ConcurrentQueue<string> LookedUp { get; } = [];

        public Action? OnLookup { get; set; }

        public ulong Id { get; set; } = 1;

        public string? FilledTopic { get; set; }

        public string? SilentTopic { get; set; }

        public bool IsLagging { get; set; }

        public bool HasHung { get; private set; }

        public KafkaError Trouble { get; set; }

        public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
        {
            LookedUp.Enqueue(topic);
            OnLookup?.Invoke();
            if (topic == SilentTopic)
            {
                HasHung = true;
                await new TaskCompletionSource().Task.WaitAsync(cancellation);
            }
            if (Trouble != KafkaError.None)
                return Trouble == KafkaError.UnknownTopicOrPartition ? null : throw TopicException.Unavailable("down");
            // Read before the id, which a test changes first.
            bool isFilled = topic == FilledTopic;
            var info = new TopicInfo { Name = topic, Id = Id, Settings = new() };
            info.Partitions.AddRange(Enumerable.Range(0, Partitions).Select(_ => new PartitionInfo()));
            info.Partitions[FilledPartition].End = isFilled ? 1u : 0u;
            return info;
        }

        public ValueTask<KafkaCluster> DescribeAsync(CancellationToken cancellation) =>
            throw new NotSupportedException();

        public ValueTask<KafkaListing> ListAsync(CancellationToken cancellation) => throw new NotSupportedException();

        public TieredPartition Open(string topic) => new(new SplitSource(
            (fetch, _) => ReadAsync(topic, fetch), () => FindAsync(topic, default),
            () => Changes.NextChange(topic), TimeProvider.System));

        private ValueTask<ReadResult> ReadAsync(string topic, TopicFetch fetch)
        {
            var page = new TopicPage { Lagging = IsLagging };
            Reads.Enqueue((int)fetch.Partition);
            if (Trouble == KafkaError.NotLeaderOrFollower)
                return new(ReadResult.Silence(fetch));
            if (Trouble != KafkaError.None || fetch.TopicId != Id)
                page.State = TopicPage.Types.State.NoTopic;
            else if (topic == FilledTopic && fetch.Partition == FilledPartition)
            {
                var messages = new TopicMessages { Messages = { new TopicMessage { Value = ByteString.Empty } } };
                page.Batches.Add(new TopicBatch { Messages = messages.ToByteString() });
                page.End = page.Next = 1;
            }
            return new(ReadResult.Of(fetch, new FetchedPage(page.ToByteArray())));
        }
    }
}
