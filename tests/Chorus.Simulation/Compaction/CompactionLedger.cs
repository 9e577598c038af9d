using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Store;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.Topics;
using Google.Protobuf;

namespace Chorus.Simulation.Compaction;

/// <summary>
/// Follows the KEEP steps as they are first applied. It checks each message that one removes against all that the
/// partition has ever had, and each page and restored table against what is left.
/// </summary>
internal sealed class CompactionLedger(SimulationContext context)
{
    // The most that a message takes more in a block of its own, or in a batch of its own.
    private const int StoredOverheadBytes = 90;

    // The most that a writer has sent and the leader has not applied.
    private const int ComingBytesMax = 4_000;

    private readonly CompactionOptions _options = CompactionWorkload.OptionsOf(context.Run);
    private readonly Dictionary<ModelPartition, Passes> _passes = [];
    private readonly HashSet<ModelTopic> _alwaysCompacted = [];

    /// <summary>When the last step was applied, by the time of the simulation.</summary>
    public long LastStepMicros { get; private set; }

    private Situations Seen => context.Invariants.Situations;

    public bool WasAlwaysCompacted(ModelTopic topic) => _alwaysCompacted.Contains(topic);

    public bool IsInPass(ModelTopic topic) => topic.Partitions.Any(partition => PassesOf(partition).Cursor > 0);

    /// <summary>A topic was created, or its policy was set.</summary>
    public void NoteSettings(ModelTopic topic, bool isNew)
    {
        if (isNew && topic.Settings.Compact)
            _alwaysCompacted.Add(topic);
        if (topic.Settings.Compact)
            return;
        _alwaysCompacted.Remove(topic);
        Seen.NoteIf(IsInPass(topic), Situation.PassSuspended);
    }

    /// <summary>A partition is about to lose its first messages.</summary>
    public void NoteTrim(ModelPartition partition)
    {
        Seen.NoteIf(partition.First < partition.FirstOriginal, Situation.BlocksTrimmed);
        Seen.NoteIf(PassesOf(partition).Cursor > 0, Situation.TrimmedDuringPass);
    }

    /// <summary>Whether the newest messages of its keys have ever taken so many bytes together.</summary>
    public static bool HasHadLiveBytes(ModelTopic topic, ulong bytes)
    {
        Dictionary<(int Partition, ByteString Key), int> newest = [];
        ulong[] next = new ulong[topic.Partitions.Length];
        long liveBytes = 0;
        foreach ((int number, ulong end, _, _) in topic.Batches)
        {
            for (; next[number] < end; next[number]++)
            {
                TopicMessage message = topic.Partitions[number].Messages[(int)next[number]].Message;
                int storedBytes = message.CalculateSize() + StoredOverheadBytes;
                liveBytes += storedBytes;
                if (!message.HasKey)
                    continue;
                liveBytes -= newest.GetValueOrDefault((number, message.Key));
                newest[(number, message.Key)] = storedBytes;
            }
            if (liveBytes >= (long)bytes)
                return true;
        }
        return false;
    }

    /// <summary>A KEEP has succeeded.</summary>
    public void Apply(ModelTopic topic, TopicStep step, long timeMicros)
    {
        ModelPartition partition = topic.Partitions[step.Partition];
        Passes passes = PassesOf(partition);
        var times = CompactionSettings.Of(topic.Settings);
        // The size limit outranks the time for which messages should stay.
        if ((ulong)(2 * topic.Batches.Sum(batch => batch.Bytes)) + ComingBytesMax >= topic.SmallestLimit)
            times = times with { LagMsMin = 0 };
        LastStepMicros = context.Events.Now;
        bool isOtherTerm = passes.Elections != context.Invariants.Elections;
        Seen.NoteIf(passes.Cursor > 0 && isOtherTerm, Situation.PassResumedByAnotherLeader);
        passes.Elections = context.Invariants.Elections;
        passes.Horizon = Math.Max(passes.Horizon, step.Keep.Horizon);
        HashSet<ulong> kept = CheckBlock(partition, step);
        for (ulong offset = Math.Max(passes.Cursor, partition.First); offset < step.Keep.Until; offset++)
        {
            if (kept.Contains(offset) || !passes.Removed.TryAdd(offset, null))
                continue;
            if (ReasonToKeep(partition, offset, times, timeMicros) is { } reason)
                throw new Violation("compaction removes only what is replaced", $"{offset} of {topic.Name} {reason}");
        }
        passes.Cursor = step.Keep.Until;
        if (passes.Cursor == passes.Horizon)
            EndPass(partition, times, timeMicros);
    }

    /// <summary>A replica has answered a fetch of a compacted topic. It may be behind, and so have more.</summary>
    public void CheckPage(string server, ModelPartition partition, TopicFetch fetch, TopicPage page)
    {
        ulong next = fetch.Offset;
        foreach ((ulong offset, TopicMessage message, long timeMicros) in MessagesOf(page.Batches))
        {
            if (offset < fetch.Offset)
                continue;
            if (offset < next || !partition.Messages.ElementAtOrDefault((int)offset).Equals((message, timeMicros)))
                throw new Violation("an offset never changes its message", $"{server} has {message} at {offset}");
            CheckSkipped(offset);
            next = offset + 1;
        }
        CheckSkipped(page.Next);
        bool hasMore = fetch.NotBeforeMicros == 0 && page.First <= fetch.Offset && fetch.Offset < page.End;
        Seen.NoteIf(hasMore && page.Batches.Count == 0, Situation.CompactedPageWithheld);
        if (page.State != TopicPage.Types.State.Ok || page.First > partition.First
            || (hasMore && page is { Batches.Count: 0, Lagging: false }))
            throw new Violation("a fetch below the end finds a message", $"{server} answers {fetch} with {page}");

        void CheckSkipped(ulong until)
        {
            foreach (ulong offset in Range(Math.Max(next, partition.First), until))
            {
                if (!PassesOf(partition).Removed.ContainsKey(offset)
                    && partition.Messages[(int)offset].TimeMicros >= fetch.NotBeforeMicros)
                    throw new Violation("a page skips only holes", $"{server} answers {fetch} without {offset}");
            }
        }
    }

    /// <summary>No page may have a message that was removed long before its fetch was sent.</summary>
    public void CheckAge(string server, TopicFetch fetch, TopicPage page, long sentMicros)
    {
        ModelPartition partition = context.Topics!.Find(fetch.TopicId).Partitions[fetch.Partition];
        foreach ((ulong offset, _, _) in MessagesOf(page.Batches).Where(one => one.Offset >= fetch.Offset))
            CheckAge(server, partition, offset, sentMicros);
    }

    /// <summary>The same for one message.</summary>
    public void CheckAge(string server, ModelPartition partition, ulong offset, long sentMicros)
    {
        long? ageMicros = sentMicros - PassesOf(partition).Removed.GetValueOrDefault(offset)?.SimulatedMicros;
        if (ageMicros > _options.FreshMicros * (1 + (2 * context.Plan.DriftMax)))
            throw new Violation("a removed value does not come back", $"{server} has {offset} after {ageMicros} us");
    }

    /// <summary>A reader has read from one offset to another, and has the offset of each key's last message.</summary>
    public void CheckTable(
        ModelTopic topic, ModelPartition partition, (ulong From, ulong Until) offsets,
        Dictionary<ByteString, ulong> table, long tookMicros, bool hasPassedEnd)
    {
        (ulong from, ulong until) = offsets;
        // Only a reader that has outlasted a tombstone may keep the value before it.
        bool isLate = tookMicros * (1 + (2 * context.Plan.DriftMax))
            > (CompactionSettings.Of(topic.Settings).TombstoneMs * 1_000) + _options.FreshMicros;
        Seen.NoteIf(until - from > (ulong)table.Count, Situation.TableRestored);
        Seen.NoteIf(hasPassedEnd, Situation.ReaderPassedItsEnd);
        foreach ((ByteString key, ulong newest) in NewestOf(partition, Range(from, until)))
        {
            // The age of tombstones is checked where they are removed.
            bool hasExpired = !partition.Messages[(int)newest].Message.HasValue
                && PassesOf(partition).Removed.ContainsKey(newest);
            if (table.TryGetValue(key, out ulong found) ? found != newest && !(hasExpired && isLate) : !hasExpired)
            {
                throw new Violation(
                    "a reader restores the whole table",
                    $"{from}..{until} has {(table.ContainsKey(key) ? found : "nothing")} for {newest} after "
                        + $"{tookMicros} us; expired: {hasExpired}");
            }
        }
    }

    /// <summary>The share of a partition's bytes that passes could still remove.</summary>
    public double GarbageShareOf(ModelPartition partition)
    {
        ulong[] kept = [.. Kept(partition)];
        Dictionary<ByteString, ulong> newest = NewestOf(partition, kept);
        int BytesOf(ulong offset) => partition.Messages[(int)offset].Message.CalculateSize();
        bool CouldGo(ulong offset) => partition.Messages[(int)offset].Message is { HasKey: true } message
            && (newest[message.Key] != offset || !message.HasValue);
        return kept.SkipLast(1).Where(CouldGo).Sum(BytesOf) / Math.Max(1.0, kept.Sum(BytesOf));
    }

    private static IEnumerable<ulong> Range(ulong from, ulong until)
    {
        for (ulong offset = from; offset < until; offset++)
            yield return offset;
    }

    private static Dictionary<ByteString, ulong> NewestOf(ModelPartition partition, IEnumerable<ulong> offsets)
    {
        Dictionary<ByteString, ulong> newest = [];
        foreach (ulong offset in offsets.Where(offset => partition.Messages[(int)offset].Message.HasKey))
            newest[partition.Messages[(int)offset].Message.Key] = offset;
        return newest;
    }

    private static IEnumerable<(ulong Offset, TopicMessage Message, long TimeMicros)> MessagesOf(
        IEnumerable<TopicBatch> batches) =>
        from batch in batches
        let stored = batch.Compressed.IsEmpty ? batch.Messages : batch.Compressed
        from message in TopicMessages.Parser.ParseFrom(CompressedBatch.Expand(stored.Memory).Span).Messages.Index()
        select (batch.Offset + (ulong)message.Index, message.Item, batch.TimeMicros);

    private Passes PassesOf(ModelPartition partition) =>
        _passes.GetValueOrDefault(partition) ?? (_passes[partition] = new Passes());

    private IEnumerable<ulong> Kept(ModelPartition partition) =>
        Range(partition.First, partition.End).Where(offset => !PassesOf(partition).Removed.ContainsKey(offset));

    private HashSet<ulong> CheckBlock(ModelPartition partition, TopicStep step)
    {
        HashSet<ulong> offsets = [];
        IEnumerable<TopicBatch> batches = step.Keep.Block is { } block ? BlockBuilder.Decode(block, step.Messages) : [];
        foreach ((ulong offset, TopicMessage message, long timeMicros) in MessagesOf(batches))
        {
            if (!partition.Messages[(int)offset].Equals((message, timeMicros))
                || PassesOf(partition).Removed.ContainsKey(offset))
                throw new Violation("a block has only messages that were there", $"not {message} at {offset}");
            offsets.Add(offset);
        }
        return offsets;
    }

    private string? ReasonToKeep(ModelPartition partition, ulong offset, CompactionSettings times, long nowMicros)
    {
        Passes passes = PassesOf(partition);
        (TopicMessage message, long timeMicros) = partition.Messages[(int)offset];
        bool HasSameKey(ulong other) =>
            partition.Messages[(int)other].Message is { HasKey: true } one && one.Key == message.Key;
        if (!message.HasKey || offset + 1 == partition.End)
            return "has no key, or is the newest message";
        if (nowMicros - timeMicros < times.LagMsMin * 1_000)
            return "is too young";
        if (Range(offset + 1, passes.Horizon).Any(HasSameKey))
            return null;
        if (message.HasValue)
            return "is the newest value of its key";
        Seen.Note(Situation.TombstoneExpired);
        long expiredMicros = nowMicros - TombstoneMicros(times);
        return Range(partition.First, offset).Where(HasSameKey)
            .All(earlier => passes.Removed.GetValueOrDefault(earlier)?.LogMicros <= expiredMicros)
            ? null
            : "is a tombstone that a reader may still need";
    }

    private long TombstoneMicros(CompactionSettings times) =>
        (times.TombstoneMs * 1_000) + _options.TombstoneMarginMicros;

    private void EndPass(ModelPartition partition, CompactionSettings times, long timeMicros)
    {
        Seen.Note(Situation.PassEnded);
        Passes passes = PassesOf(partition);
        passes.Cursor = 0;
        passes.Ends.Add((passes.Horizon, timeMicros));
        foreach (ulong offset in passes.Removed.Where(one => one.Value is null).Select(one => one.Key).ToArray())
            passes.Removed[offset] = new Removal(timeMicros, context.Events.Now);
        IEnumerable<ulong> covered = Kept(partition).TakeWhile(offset => offset < passes.Horizon);
        ulong[] keyed = [.. covered.Where(offset => partition.Messages[(int)offset].Message.HasKey)];
        if (NewestOf(partition, keyed).Count < keyed.Length)
            throw new Violation("a pass leaves each key once", $"not below {passes.Horizon}");

        // The first pass that begins a tombstone's time after another sets a mark, and the next such one uses it.
        int Before(int pass) => pass < 1
            ? -1
            : passes.Ends.FindLastIndex(end => end.Micros + TombstoneMicros(times) <= passes.Ends[pass - 1].Micros);
        int covering = Before(Before(passes.Ends.Count - 1));
        if (covering >= 0 && keyed.Any(
            offset => offset + 1 < passes.Ends[covering].Horizon && !partition.Messages[(int)offset].Message.HasValue))
            throw new Violation("tombstones expire", $"not those below {passes.Ends[covering].Horizon}");
    }

    // The end of the pass that has removed a message. Until then, replicas may still serve it.
    private sealed record Removal(long LogMicros, long SimulatedMicros);

    private sealed class Passes
    {
        public Dictionary<ulong, Removal?> Removed { get; } = [];

        public List<(ulong Horizon, long Micros)> Ends { get; } = [];

        public ulong Cursor { get; set; }

        public ulong Horizon { get; set; }

        public long Elections { get; set; }
    }
}
