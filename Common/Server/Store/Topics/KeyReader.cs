using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.State;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Reads the messages of queues with order by key on the leader, and writes the hashes of their keys into the log,
/// because <c>Apply</c> cannot read them. Each queue has one NOTE_KEYS under way. Needs the lock of the state.
/// </summary>
internal sealed class KeyReader(
    ReplicaContext replica, TopicPort port, TopicState state, MessageStore store, TopicDisk disk, CleanerRoute route)
{
    private const int PageBytes = 256 << 10;

    // No further page is added to a step once its pages have this length.
    private const int StepBytes = 1 << 20;

    // What a key takes of its record if it has a range of its own, with room for the rest of the step.
    private const int RecordBytesPerKey = 64;

    private readonly ExtentReader _reader = new(port.Storage);
    private readonly Dictionary<JobQueue, Progress> _progress = [];
    private readonly HashSet<JobQueue> _changed = [];

    // For the loop, and for the thread of the files.
    private readonly PageBuilder _loopScratch = new();
    private readonly PageBuilder _filesScratch = new();
    private readonly TopicScan _scan = new(pauseMicrosMax: 10 * TimeSpan.MicrosecondsPerSecond);
    private Term _term;
    private long _lookAtMicros;

    /// <summary>How far queues may look ahead.</summary>
    public LookAheadLimit Limit { get; } = new(state)
    {
        Size = replica.Machine.Find<IStateSize>(),
        QuotaBytes = () => replica.Survey.Resources?.SmallestQuota().Bytes ?? 0,
    };

    /// <summary>Whether <see cref="Work"/> should be called again at once.</summary>
    public bool HasWork => _changed.Count > 0 && Leads && !replica.Time.HoldsWrites;

    // Two full takes, so that workers have jobs while the next step is under way.
    private static int OfferedEnough => JobRules.KeysPerStep / 2;

    private ulong KeysMax => (ulong)Math.Min(JobRules.KeysPerStep, replica.Log.PayloadBytesMax / RecordBytesPerKey);

    private bool Leads => replica.Node.Role == Role.Leader && replica.Applier.AppliedTerm == replica.Node.Term;

    /// <summary>A topic has got messages, or one of its queues has changed.</summary>
    public void Note(Topic topic)
    {
        foreach (JobQueue queue in topic.Queues)
        {
            if (queue.Order == JobOrder.Key)
                _changed.Add(queue);
        }
    }

    /// <summary>Once a round of the loop, where the core takes commands.</summary>
    public void Work()
    {
        if (!Leads || _term != replica.Node.Term)
        {
            _term = replica.Node.Term;
            _lookAtMicros = 0;
            _progress.Clear();
            _changed.Clear();
            return;
        }
        if (replica.Clock.MonotonicMicros >= _lookAtMicros)
            LookAtAll();
        foreach (JobQueue queue in _changed)
        {
            if (!_progress.TryGetValue(queue, out Progress? progress))
                _progress[queue] = progress = new Progress();
            if (progress.IsReading || progress.HasFailed || replica.Applier.AppliedIndex < progress.LastStep)
                continue;
            if (progress.Read is { } step)
                progress.HasFailed = !TryAppend(step, progress);
            else if (IsCurrent(queue))
                Read(queue, progress);
            progress.Read = null;
        }
        _changed.Clear();
    }

    // Returns null if the page has none of the messages.
    private static KeyRange? KeysIn(IReadOnlyList<TopicBatch> batches, KeyPage page)
    {
        var range = new KeyRange { Partition = page.Partition, From = page.From };
        foreach (TopicBatch batch in batches)
        {
            ulong offset = batch.Offset;
            for (var messages = new WireReader(batch.Messages.Span); offset < page.Until && messages.Read(); offset++)
            {
                if (offset < page.From)
                    continue;
                range.KeyHashes.Add(MessageKeys.HashOf(messages.Bytes));
                if (page.NeedsLabel)
                    range.Label = MessageKeys.LabelOf(messages.Bytes);
            }
        }
        return range.KeyHashes.Count > 0 ? range : null;
    }

    // Nothing announces a new term, a repaired file, or free memory.
    private void LookAtAll()
    {
        _lookAtMicros = replica.Clock.MonotonicMicros + ScaledLimits.Current.JobTickMicros;
        foreach ((JobQueue queue, Progress progress) in _progress)
        {
            progress.HasFailed = false;
            if (IsCurrent(queue))
                _changed.Add(queue);
            else
                _progress.Remove(queue);
        }
        // A new term begins with an entry in the log, so it counts as a change.
        if (!_scan.TryBegin(replica.Applier.AppliedIndex.Value, state.Topics.Count, replica.Clock.MonotonicMicros))
            return;
        foreach (Topic topic in state.Topics)
            Note(topic);
    }

    private bool IsCurrent(JobQueue queue) => queue.Order == JobOrder.Key
        && state.Find(queue.Topic.Name)?.Consumers.GetValueOrDefault(queue.Name)?.Queue == queue;

    private void Read(JobQueue queue, Progress progress)
    {
        List<KeyPage> pages = FindPages(queue, progress);
        if (pages.Count == 0)
            return;
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.NoteKeys,
            Topic = queue.Topic.Name,
            TopicId = queue.Topic.Id,
            Consumer = queue.Name,
        };
        void ReadPages(PageBuilder scratch) =>
            step.Keys.Add(pages.Select(page => KeysIn(page.Stored.Read(_reader, scratch), page)).OfType<KeyRange>());

        // The thread of the files may be flushing, and a new job should not wait for that.
        if (pages.TrueForAll(page => page.Stored.IsPlainAndCached))
        {
            ReadPages(_loopScratch);
            progress.HasFailed = !TryAppend(step, progress);
            return;
        }
        progress.IsReading = true;
        disk.Run(() => ReadPages(_filesScratch), _ =>
        {
            progress.IsReading = false;
            progress.Read = step;
            foreach (KeyPage page in pages.Where(page => page.Stored.IsDamaged))
                store.NoteDamaged(page.Stored.File);
            _changed.Add(queue);
        });
    }

    private List<KeyPage> FindPages(JobQueue queue, Progress progress)
    {
        KeyOrder keys = queue.Keys!;
        if (keys.WithoutHash is { Info: var unknown })
            return [PageOf(queue, unknown.Partition, unknown.Offset, KeysMax)];
        List<KeyPage> pages = [];
        if (keys.OfferedCount < OfferedEnough && Limit.HasRoom(queue))
            AddUnread(queue, progress, pages);
        if (keys.WithoutLabel is { Info: var holder })
            pages.Add(PageOf(queue, holder.Partition, holder.Offset, count: 1) with { NeedsLabel = true });
        return pages;
    }

    // The partitions take turns, each with its share, so that a few of them cannot fill the look-ahead.
    private void AddUnread(JobQueue queue, Progress progress, List<KeyPage> pages)
    {
        Partition[] partitions = queue.Topic.Partitions;
        ulong share = (ulong)Math.Max(1, JobRules.LookAhead / partitions.Length);
        ulong left = KeysMax;
        TopicBoundary? boundary = queue.UnreadBoundary;
        int bytes = 0;
        for (int i = 0; i < partitions.Length && left > 0 && bytes < StepBytes; i++)
        {
            Partition partition = partitions[progress.NextPartition];
            progress.NextPartition = (progress.NextPartition + 1) % partitions.Length;
            ulong from = queue.UntakenOf(partition);
            ulong until = Math.Min(partition.End, boundary.EndOf(partition.Number));
            if (from >= until)
                continue;
            ulong count = Math.Min(until - from, Math.Min(share, left));
            pages.Add(PageOf(queue, (uint)partition.Number, from, count));
            left -= count;
            bytes += pages[^1].Stored.CachedBytes ?? PageBytes;
        }
    }

    private KeyPage PageOf(JobQueue queue, uint partition, ulong from, ulong count)
    {
        int bytesMax = count == 1 ? 1 : PageBytes;
        var stored = StoredPage.Of(store, queue.Topic.Partitions[partition], from, bytesMax, _loopScratch);
        return new KeyPage(stored, partition, from, from + count);
    }

    private bool TryAppend(TopicStep step, Progress progress)
    {
        if (step.Keys.Count == 0 || !replica.Node.TransferTarget.IsNone
            || route.AddRoute(TopicCommand.Write(step)) is not { } command
            || command.Length > replica.Log.PayloadBytesMax
            || !replica.Log.HasRoom(RecordHeader.SizeBytes + command.Length))
            return false;
        progress.LastStep = replica.Proposals.Append(
            RecordKind.Command, replica.Time.NowMicros, command, CommandVersions.SafeDefaults);
        return true;
    }

    // The messages of a page whose keys are needed.
    private sealed record KeyPage(StoredPage Stored, uint Partition, ulong From, ulong Until)
    {
        public bool NeedsLabel { get; init; }
    }

    private sealed class Progress
    {
        public bool IsReading { get; set; }

        /// <summary>What the thread of the files has read. The loop can append it only in <see cref="Work"/>.</summary>
        public TopicStep? Read { get; set; }

        /// <summary>Whether the last step could not be read or appended. The next look at all queues tries again.
        /// </summary>
        public bool HasFailed { get; set; }

        public LogIndex LastStep { get; set; }

        public int NextPartition { get; set; }
    }
}
