using System.Buffers;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Chorus.Simulation.Checks;
using Chorus.Simulation.Disk;
using Chorus.Simulation.Nodes;
using Chorus.Simulation.World;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Simulation.Topics;

/// <summary>
/// Restores from the folder of a running Logger at random moments. Whatever that Logger has served must be in the
/// restored cluster, or the restore must name it. And the Logger that inherits must serve nothing newer than the state.
/// </summary>
/// <remarks>
/// A simulated archive has no log beside it. The drill takes the committed commands up to any index instead, which
/// stands for a log that is ahead of the messages, behind them, stopped at a gap, or cut by <c>-to</c>.
/// </remarks>
internal sealed class RestoreDrill
{
    private const string NamedRule = "a restore names what it leaves";
    private const string AbandonedRule = "an heir serves no abandoned message";
    private const string InheritedRule = "an heir serves the history";

    private readonly SimulationContext _context;
    private readonly ArchiveWatch _watch;
    private readonly Func<bool> _isOver;
    private readonly SeededRandom _random;

    // What was served, and from where. A power failure may take that from the folder. So may the limit, even if the
    // archive then learns of the same deleted topic again from another source.
    private readonly Dictionary<Message, ArchivedPartition?> _served = [];

    public RestoreDrill(SimulationContext context, ArchiveWatch watch, Func<bool> isOver)
    {
        _context = context;
        _watch = watch;
        _isOver = isOver;
        _random = context.Run.Random($"restores from {watch.Logger.Name}");
        watch.Served = NoteServed;
    }

    private SimulatedArchive Logger => _watch.Logger;

    public void Schedule() => _context.Events.After(1_000 + _random.Exponential(1_500_000), () =>
    {
        if (_isOver())
            return;
        if (Logger.Reads is not null && _context.Applied.Order.Count > 0)
            Run();
        Schedule();
    });

    private void NoteServed(ModelTopic topic, TopicFetch fetch, TopicPage page)
    {
        ArchivedPartition? partition = Logger.Archive!.Find(topic.Files, (int)fetch.Partition);
        for (ulong offset = fetch.Offset; page.State == PageState.Ok && offset < page.Next; offset++)
            _served[new Message(topic, (int)fetch.Partition, offset)] = partition;
    }

    private void Run()
    {
        int all = _context.Applied.Order.Count;
        int count = (int)_random.Between(_random.Chance(0.5) ? Math.Max(1, all - 20) : 1, all);
        int inSnapshot = _random.Chance(0.5) ? 0 : (int)_random.Between(0, count);
        ulong last = _context.Applied.Order[count - 1].Index;
        _context.Trace.Add(Logger.Name, "is restored", detail: $"to index {last}");
        KvStateMachine store = Replay(count, null, 0);
        TopicState state = store.Topics;
        Dictionary<Message, Fate> served =
            _served.Keys.Where(IsStillInFolder).ToDictionary(one => one, one => FateOf(one, state));
        var archive = new FolderArchive(Logger.Directory.Copy(_random), Logger.Messages.Copy(_random), default);
        var offsets = new RestoredOffsets(state);
        UnrestoredMessages unrestored = UnrestoredMessages.Of(archive, offsets);
        CheckNamed(archive, state, served, Fate.Newer, unrestored.Newer);
        CheckNamed(archive, state, served, Fate.Older, unrestored.Older);
        _context.Invariants.Situations.NoteIf(served.ContainsValue(Fate.Newer), Situation.RestoreLeftNewerMessages);
        _context.Invariants.Situations.NoteIf(served.ContainsValue(Fate.Older), Situation.TrimmedMessagesInherited);

        store.BeginNewCluster(new LogIndex(last), (long)_context.Applied.Store.Topics.LastId + 1);
        var restored = new RestoredTopics(state, offsets, sink => Replay(count, sink, inSnapshot));
        HashSet<Message> inherited = Inherit(archive, restored);
        TopicState original = Replay(count, null, 0).Topics;
        foreach (Message message in inherited.Where(one => FateOf(one, original) == Fate.Newer))
            throw new Violation(AbandonedRule, $"the heir of {Logger.Name} at index {last} serves {message}");
        foreach (Message message in served.Keys.Where(one => served[one] != Fate.Newer && !inherited.Contains(one)))
            throw new Violation(InheritedRule, $"the heir of {Logger.Name} at index {last} lacks {message}");
    }

    // The sink gets only the messages of the commands after a snapshot.
    private KvStateMachine Replay(int count, IMessageSink? sink, int inSnapshot)
    {
        var store = new KvStateMachine();
        var answer = new ArrayBufferWriter<byte>();
        foreach ((int at, (ulong index, long timeMicros)) in _context.Applied.Order.Take(count).Index())
        {
            store.Topics.Sink = at < inSnapshot ? null : sink;
            _context.Applied.TryGet(index, out Checks.AppliedLog.Applied applied);
            store.Apply(new LogIndex(index), timeMicros, applied.Command, answer);
            answer.ResetWrittenCount();
        }
        return store;
    }

    private bool IsStillInFolder(Message message) =>
        _served[message] == Logger.Archive!.Find(message.Topic.Files, message.Partition)
        && message.Offset >= _served[message]?.First
        && !_watch.HasStruck(message.Topic.Files, message.Partition);

    private static Fate FateOf(Message message, TopicState state)
    {
        if (state.FindByFiles(message.Topic.Files) is not { } topic)
            return message.Topic.Files > state.LastId ? Fate.Newer : Fate.Older;
        if (message.Partition >= topic.Partitions.Length || message.Offset >= topic.Partitions[message.Partition].End)
            return Fate.Newer;
        return message.Offset < topic.Partitions[message.Partition].FirstOriginal ? Fate.Older : Fate.Kept;
    }

    // A count lies between what readers have seen and what was published.
    private void CheckNamed(
        FolderArchive archive, TopicState state, Dictionary<Message, Fate> served, Fate fate,
        IReadOnlyList<TopicCount> named)
    {
        foreach (IGrouping<string, ModelTopic> topics in
            _context.Topics!.AllTopics.GroupBy(one => archive.NameOf(one.Files)))
        {
            long least = served.Count(one => one.Value == fate && topics.Contains(one.Key.Topic));
            long most = topics.SelectMany(MessagesOf).Count(message => FateOf(message, state) == fate);
            long count = (long)named.FirstOrDefault(one => one.Topic == topics.Key).Messages;
            if (count < least || count > most || (least > 0 && topics.Key != topics.First().Name))
            {
                throw new Violation(
                    NamedRule,
                    $"{Logger.Name} has served {least} of {most} {fate} messages of {topics.First().Name}, and the "
                        + $"restore names {count} of {topics.Key}");
            }
        }
    }

    private static IEnumerable<Message> MessagesOf(ModelTopic topic) => topic.Partitions.SelectMany(
        (partition, number) => partition.Messages.Select((_, offset) => new Message(topic, number, (ulong)offset)));

    // Returns what the new Logger serves after a power failure that follows the restore.
    private HashSet<Message> Inherit(FolderArchive archive, RestoredTopics restored)
    {
        var directory = new SimulatedStorage("heir", _random.Fork());
        var files = new SimulatedStorage("heir/topics", _random.Fork());
        InheritedArchive.Write(archive, restored, directory, files, default);
        directory.LosePower(0);
        files.LosePower(0);
        using var heir = new TopicArchive(directory, files, keepBytes: null);
        heir.Load(unixMicros: 0, default);
        var reads = new ArchiveReads(heir);
        HashSet<Message> served = [];
        foreach (ModelTopic topic in _context.Topics!.AllTopics)
        {
            TopicInfo? info = heir.Topics.FirstOrDefault(one => one.Files == topic.Files);
            foreach (ArchivedPartition partition in heir.Partitions.Where(one => one.Files == topic.Files))
            {
                // The Logger goes on from there, and would never copy the new cluster's messages before it.
                if (partition.Next > restored.State.PartitionOf(new(topic.Files, partition.Number, 0))?.End)
                    throw new Violation(AbandonedRule, $"the heir of {Logger.Name} continues at {partition.Next}");
                if (info is not null)
                    served.UnionWith(ReadAll(reads, topic, info.Id, partition));
            }
        }
        return served;
    }

    private static IEnumerable<Message> ReadAll(ArchiveReads reads, ModelTopic topic, ulong id, ArchivedPartition held)
    {
        for (ulong offset = held.First; offset < held.Next;)
        {
            var fetch = new TopicFetch { TopicId = id, Partition = (uint)held.Number, Offset = offset };
            TopicPage page = TopicPage.Parser.ParseFrom(reads.Fetch(topic.Name, fetch));
            foreach (TopicBatch batch in page.Batches)
            {
                TopicMessages messages = TopicMessages.Parser.ParseFrom(batch.Messages);
                foreach ((int at, TopicMessage content) in messages.Messages.Index())
                {
                    var message = new Message(topic, held.Number, batch.Offset + (ulong)at);
                    if (!content.Equals(topic.Partitions[held.Number].Messages[(int)message.Offset].Message))
                        throw new Violation(InheritedRule, $"an heir has another {message}");
                    yield return message;
                }
            }
            offset = page.State == PageState.Ok && page.Next > offset ? page.Next : held.FirstAfter(offset);
        }
    }

    private enum Fate
    {
        Older,
        Kept,
        Newer,
    }

    private readonly record struct Message(ModelTopic Topic, int Partition, ulong Offset)
    {
        public override string ToString() => $"message {Offset} of partition {Partition} of {Topic.Name}";
    }
}
