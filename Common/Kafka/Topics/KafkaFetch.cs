using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>The rules of one Fetch: when topics are looked up, which offsets are refused, and how it waits.</summary>
internal sealed class KafkaFetch(FetchRequest request, FetchHistory history, SharedReads reads, TimeProvider time)
{
    /// <summary>The limit of a response. Its first batch may exceed every limit.</summary>
    public const int ResponseBytesMost = 8 << 20;

    // How long a change of a topic's settings can go unnoticed by a consumer at the end.
    private const int LookupMs = 2_000;

    // At the end of a wait for a minimum of bytes, the sources get this long to send what they have.
    private const int GraceMs = 100;

    private readonly bool _waits = request.MaxWaitMs > 0 && request.MinBytes > 0;

    public FetchTopic[] Topics { get; } = TopicsOf(request, history);

    /// <summary>
    /// Finds one of <see cref="Topics"/>. A lookup costs a round among the voters. A client that is behind needs no
    /// newer end of its partitions, and one that is at the end learns of new messages by waiting.
    /// </summary>
    public async Task<FoundTopic> FindAsync(FetchTopic topic, Func<FetchTopic, Task<FoundTopic>> lookUp)
    {
        long nowMs = time.NowMs();
        if (Suffices(topic, nowMs))
            return topic.Found;
        if (topic.Found.Info is { } known)
            topic.Found = history.Recent.LatestOf(known);
        if (Suffices(topic, nowMs))
            return topic.Found;
        FoundTopic found = await lookUp(topic).ConfigureAwait(false);
        // If a slow result were too old on arrival, every fetch would ask again, and so keep the store slow.
        topic.Found = found with { AtMs = Math.Max(nowMs, time.NowMs() - (LookupMs / 2)) };
        history.Recent.Note(topic.Found);
        return topic.Found;
    }

    /// <summary>Checks the offsets, once all topics are found.</summary>
    /// <param name="mayLag">See <see cref="ITopicPages.MayLag"/>. Such a source has no epochs.</param>
    public void Open(bool mayLag)
    {
        history.Topics.Clear();
        long nowMs = time.NowMs();
        foreach (FetchTopic topic in Topics)
        {
            if (topic.Asked.Length <= topic.Found.Info?.Partitions.Count)
                history.Topics[(topic.Name, topic.Uuid)] = topic;
            bool mayBeAhead = mayLag && topic.Found.Info is { } info && !history.Positions.IsReplaced(info);
            foreach (FetchSlot slot in topic.Slots)
                Open(slot, mayBeAhead, hasEpochs: !mayLag, nowMs);
        }
    }

    /// <summary>
    /// Sends one fetch for each topic, and waits for the first to end, unless the client has something to hear already.
    /// A slot then has a page, or at least knows that it has news.
    /// </summary>
    public async Task WaitAsync(CancellationToken closed)
    {
        if (!_waits || Topics.Length == 0)
            return;
        // No source knows the other topics, so each waits for its share.
        int bytesMin = Math.Min(request.MinBytes, Math.Min(request.MaxBytes, ResponseBytesMost));
        int share = history.IsReadingAhead ? 1 : bytesMin / Topics.Length;
        Wait[] waits = [.. Topics.Select(topic => WaitOf(topic, (uint)Math.Max(share, 1))).OfType<Wait>()];
        int waitingSlots = waits.Sum(wait => 1 + wait.Fetch.MorePartitions.Count);
        bool hasResponse = waitingSlots == 0 || waitingSlots < Topics.Sum(topic => topic.Slots.Length);
        long leftMs = Math.Min(request.MaxWaitMs, TopicLimits.WaitMsMax);
        long untilMs = time.NowMs() + leftMs;
        IEnumerable<Task> running = waits.Select(wait => wait.Read!);
        int graceMs = share > 1 ? GraceMs : 0;
        do
        {
            foreach (Wait wait in waits.Where(wait => wait.Read is not { IsCompleted: false }))
            {
                // A source keeps less than the minimum to itself until its wait ends.
                uint waitMs = share > 1 ? (uint)Math.Min(leftMs, SharedReads.WaitMs) : SharedReads.WaitMs;
                TopicInfo info = wait.Topic.Found.Info!;
                // The read before has not ended the wait, so its source was sound.
                if (wait.Read is not null)
                    history.StalledSinceMs.Remove(info.Name);
                wait.Read = FollowAsync(info, reads.ReadAsync(info.Name, new(wait.Fetch) { WaitMs = waitMs }), closed);
            }
            if (!hasResponse)
                await AwaitAsync(Task.WhenAny(running), leftMs + graceMs, closed).ConfigureAwait(false);
            leftMs = untilMs - time.NowMs();
        }
        while (!hasResponse && leftMs > 0 && !waits.Any(wait => wait.IsDecisive));
        if (leftMs <= 0 && graceMs > 0)
            await AwaitAsync(Task.WhenAll(running), graceMs, closed).ConfigureAwait(false);
        foreach (Wait wait in waits.Where(wait => wait.Read!.IsCompleted))
            Take(wait.Topic, await wait.Read!.ConfigureAwait(false));
    }

    private static FetchTopic[] TopicsOf(FetchRequest request, FetchHistory history)
    {
        // Clients may list a topic in several pieces.
        var listed = request.Topics.ToLookup(piece => (piece.Topic, piece.TopicId), piece => piece.Partitions);
        FetchTopic[] topics = [.. listed.Select(pieces =>
        {
            FetchRequest.PartitionData[] asked =
                pieces.Count() == 1 ? pieces.First() : [.. pieces.SelectMany(piece => piece)];
            FetchTopic? last = history.Topics.GetValueOrDefault(pieces.Key);
            // An idle consumer repeats its fetch. New slots for each would keep the garbage collector busy.
            if (last is not null && last.Asked.SequenceEqual(asked) && last.Slots.All(slot => slot.IsAtEnd))
                return last;
            var topic = new FetchTopic(pieces.Key.Topic, pieces.Key.TopicId, asked) { Found = last?.Found ?? default };
            Rotate(topic.Slots, history.Turn / (uint)listed.Count);
            return topic;
        })];
        Rotate(topics, history.Turn++);
        return topics;
    }

    // Null if no partition of the topic waits. The same positions give an equal fetch, in whatever order they came.
    private Wait? WaitOf(FetchTopic topic, uint bytesMin)
    {
        FetchSlot[] slots =
            Array.FindAll(topic.Slots, slot => slot.Error == KafkaError.None && (bytesMin > 1 || !slot.HasNews));
        if (slots.Length == 0)
            return null;
        // These pages are read before the response has room in the budget, so together they must fit one response.
        int share = Math.Clamp(request.MaxBytes, 0, ResponseBytesMost) / Topics.Length;
        uint bytesMax = Math.Max(bytesMin, (uint)Math.Min(share, slots.Max(slot => slot.BytesMax)));
        ulong id = slots[0].Topic.Id;
        bool isWhole = slots.Length == topic.Slots.Length;
        if (isWhole && topic.Waited is { } last
            && (last.TopicId, last.BytesMin, last.BytesMax) == (id, bytesMin, bytesMax))
            return new Wait(topic, last);
        (uint, ulong)[] positions = Array.ConvertAll(slots, slot => slot.Position);
        Array.Sort(positions);
        TopicFetch fetch = new TopicFetch { TopicId = id, BytesMin = bytesMin, BytesMax = bytesMax }.At(positions);
        topic.Waited = isWhole ? fetch : null;
        return new Wait(topic, fetch);
    }

    // A read may outlast its fetch. The next one then joins it, or finds the ends that it has raised.
    private static async Task<ReadResult> FollowAsync(TopicInfo topic, Task<ReadResult> read, CancellationToken closed)
    {
        ReadResult result = await read.WaitAsync(closed).ConfigureAwait(false);
        foreach (ReadResult one in result.All)
            FetchSlot.RaiseEnd(topic.Partitions[(int)one.Partition], one.End);
        return result;
    }

    private bool Suffices(FetchTopic topic, long nowMs)
    {
        bool isFresh = _waits && nowMs - topic.Found.AtMs < LookupMs;
        return topic.Found.Info is { } known && topic.Slots.All(slot =>
        {
            if ((uint)slot.Partition >= known.Partitions.Count)
                return false;
            PartitionInfo range = known.Partitions[slot.Partition];
            ulong offset = (ulong)slot.Offset;
            return offset >= range.First && (offset < range.End || (offset == range.End && isFresh));
        });
    }

    // The first partition may fill the response, so each gets its turn.
    private static void Rotate<T>(T[] items, uint turn)
    {
        int first = items.Length == 0 ? 0 : (int)(turn % items.Length);
        T[] rotated = [.. items.AsSpan(first), .. items.AsSpan(0, first)];
        rotated.CopyTo(items, 0);
    }

    private void Open(FetchSlot slot, bool mayBeAhead, bool hasEpochs, long nowMs)
    {
        slot.Open(mayBeAhead);
        if (slot.Range is null)
            return;
        // The epoch comes first: it leads to the right offset, whereas "out of range" may lead to the end.
        if (hasEpochs && history.Positions.IsFenced(slot.Topic, slot.Epoch, nowMs))
            slot.Error = KafkaError.FencedLeaderEpoch;
        else if (history.Positions.Check(slot.Topic, slot.Partition, slot.Offset) is not KafkaError.None and var error)
            slot.Error = error;
    }

    private async Task AwaitAsync(Task task, long timeoutMs, CancellationToken closed)
    {
        await task.WaitAsync(TimeSpan.FromMilliseconds(timeoutMs), time, closed)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        closed.ThrowIfCancellationRequested();
    }

    // Most trouble is reported by the lookup of the next fetch. A Logger that lags answers that, however.
    private void Take(FetchTopic topic, ReadResult read)
    {
        if (read.Page.Head.Lagging || read.Outcome is ReadOutcome.TopicGone or ReadOutcome.Wait)
            history.Topics.Remove((topic.Name, topic.Uuid));
        if (!read.IsStalled)
            history.StalledSinceMs.Remove(topic.Found.Info!.Name);
        else if (!history.StalledSinceMs.TryAdd(topic.Found.Info!.Name, time.NowMs()))
            topic.IsStalled = time.NowMs() - history.StalledSinceMs[topic.Found.Info.Name] >= SharedReads.PatienceMs;
        var pages = read.All.Where(one => one.Page.HasMessages).ToDictionary(one => one.Partition, one => one.Page);
        foreach (FetchSlot slot in topic.Slots)
            slot.Page = pages.GetValueOrDefault((uint)slot.Partition);
    }

    private sealed record Wait(FetchTopic Topic, TopicFetch Fetch)
    {
        public Task<ReadResult>? Read { get; set; }

        public bool IsDecisive => Read!.IsCompleted
            && (!Read.IsCompletedSuccessfully || Read.Result.Satisfies(Fetch) || Read.Result.Page.Head.Lagging);
    }
}
