using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Client.Topics;
using Chorus.Common.Backup;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Raft;
using Google.Protobuf;

namespace Chorus.Client.Commands;

/// <summary><c>salvage</c>: prints the messages of a Logger's folder that are newer than a restored state.</summary>
internal sealed class SalvageCommand(Terminal terminal, FolderArchive archive, bool namesTopics)
{
    private readonly MessageLines _json = new(namesTopics, isHex: false) { AreSalvaged = true };
    private readonly LineBuffer _lines = new();
    private readonly OutputPipe? _pipe = terminal.OpenPipe();
    private readonly HashSet<ExtentKey> _damaged = [];
    private byte[] _buffer = [];

    public static Command Create(CommandContext context)
    {
        var folder = new Argument<string>("FOLDER") { Description = "folder of a Logger, which may be running" };
        var topic = new Argument<string?>("TOPIC")
        {
            Description = "only this topic (default: all, and each line names its topic)",
            Arity = ArgumentArity.ZeroOrOne,
        };
        FlagOption<Moment?> to =
            MomentFlag.Of("to", "the state that was restored, as for restore (default: the end of the log)");
        return new Command(
            "salvage", "Prints the messages in the folder of a Logger that are newer than the state which restore "
                + "makes of it, as the lines of JSON that publish -json reads. It needs no cluster.")
        {
            folder, topic,
        }
            .WithFlags([to])
            .WithExamples(
                new("Client salvage data/log0", "all that a restore leaves out"),
                new("Client salvage data/log0 | Client publish -json", "publish each again, in its own topic"),
                new("Client salvage data/log0 orders | Client publish orders -json", "publish one topic's again"))
            .Does((parsed, stop) =>
            {
                string path = Path.Combine(context.Terminal.Folder, parsed.GetRequiredValue(folder));
                Run(context.Terminal, path, parsed.GetValue(topic), parsed.GetValue(to), stop);
                return Task.FromResult(ExitCodes.Ok);
            });
    }

    private static void Run(Terminal terminal, string path, string? topic, Moment? to, CancellationToken stop)
    {
        LogFolder folder = LogFolder.Open(path);
        if (!LoggerRestore.IsOfLogger(folder))
        {
            throw ChorusException.Failed(
                "not_a_logger", $"{folder.Location} is not the folder of a Logger",
                "Name the subfolder of a Logger's -logfolder that bears its name");
        }
        LogIndex? last = to is null ? null : FolderMoments.FindState(folder, to);
        var restored = new RestoredOffsets(StateReplay.Run(path, last, withUncommitted: false, stop).Store.Topics);
        var archive = FolderArchive.Open(RecordArchive.OwnerOf(folder.Storage), stop);
        ArchivedPartition[] partitions =
            [.. archive.ReadablePartitions.Where(one => topic is null || archive.NameOf(one.Files) == topic)];
        if (topic is not null && partitions.Length == 0)
        {
            throw ChorusException.Failed(
                "no_topic", $"{folder.Location} has no topic {topic}", "Client restore -dry-run names the topics");
        }
        new SalvageCommand(terminal, archive, namesTopics: topic is null).Print(partitions, restored, stop);
    }

    // When a topic grows, a key moves to another partition. Only the order of time keeps its messages in order then.
    private void Print(ArchivedPartition[] partitions, RestoredOffsets restored, CancellationToken stop)
    {
        foreach (IGrouping<ulong, ArchivedPartition> topic in partitions.GroupBy(partition => partition.Files))
        {
            List<BatchPlace> places = [];
            foreach (ArchivedPartition partition in topic)
            {
                ulong from = restored.EndOf(partition.Files, partition.Number);
                foreach (ArchivedExtent extent in partition.Extents
                    .Where(one => one.Key.First >= from || one.Content.End > from))
                {
                    stop.ThrowIfCancellationRequested();
                    FindBatches(extent, from, places);
                }
            }
            // The batches just before and after a boundary may have the same time.
            TopicBoundary[] boundaries = [.. archive.TopicOf(topic.Key)?.Boundaries ?? []];
            int Passed(BatchPlace place) => boundaries.CountBefore(place.Key.Partition, place.First);
            foreach (BatchPlace place in places.OrderBy(place => place.TimeMicros).ThenBy(Passed))
            {
                stop.ThrowIfCancellationRequested();
                if (!TryPrint(place, restored.EndOf(place.Key.Files, place.Key.Partition)))
                    return;
            }
        }
        if (_damaged.Count == 0)
            return;
        throw new ChorusException(
            ExitCodes.Corruption, MissingMessages.Code,
            $"{Plural.Are(_damaged.Count, "message file")} damaged or missing, such as "
                + $"{Path.Combine(archive.Files.Location, _damaged.First().FileName)}; "
                + "all intact messages were printed",
            "Copy those files from another Logger, and run this again");
    }

    private void FindBatches(ArchivedExtent extent, ulong from, List<BatchPlace> places)
    {
        ReadOnlyMemory<byte> rest = archive.Read(extent, ref _buffer);
        int fileBytes = rest.Length;
        ulong next = extent.Key.First;
        bool isDamaged = archive.IsDamaged(extent);
        while (!rest.IsEmpty)
        {
            var batch = new BatchFrame(rest.Span);
            if (!batch.IsValid(extent.Key, next))
            {
                isDamaged = true;
                int found = BatchFrame.Find(rest.Span, extent.Key, next);
                if (found < 0)
                    break;
                rest = rest[found..];
                next = new BatchFrame(rest.Span[..BatchFrame.HeaderBytes]).First;
                continue;
            }
            if (batch.End > from)
                places.Add(new BatchPlace(extent.Key, fileBytes - rest.Length, batch.Length, next, batch.TimeMicros));
            next = batch.End;
            rest = rest[batch.Length..];
        }
        if (isDamaged || next < extent.Content.End)
            _damaged.Add(extent.Key);
    }

    // Returns false if the reader has closed the output.
    private bool TryPrint(BatchPlace place, ulong from)
    {
        ExtentKey key = place.Key;
        int length = ExtentReader.Read(archive.Files, key, place.Position, _buffer.AsSpan(0, place.Bytes));
        ReadOnlyMemory<byte> frame = _buffer.AsMemory(0, length);
        var batch = new BatchFrame(frame.Span);
        // The limit of a running Logger may have removed the file since.
        if (!batch.IsValid(key, place.First))
        {
            _damaged.Add(key);
            return true;
        }
        long first = (long)batch.First;
        long timeMicros = batch.TimeMicros;
        bool isCompacted = archive.TopicOf(key.Files)?.Settings.Compact ?? false;
        ReadOnlyMemory<byte> plain = CompressedBatch.Expand(frame[BatchFrame.HeaderBytes..]);
        IEnumerable<StoredMessage> messages = TopicMessages.Parser.ParseFrom(plain.Span).Messages.Select(
            (message, at) => new StoredMessage(key.Files, key.Partition, first + at, timeMicros, message.ToByteArray())
            {
                IsCompacted = isCompacted,
            });
        _lines.Clear();
        _json.Add(_lines, archive.NameOf(key.Files), messages.Where(message => (ulong)message.Offset >= from));
        return terminal.TryPrint(_lines, _pipe);
    }

    private readonly record struct BatchPlace(ExtentKey Key, int Position, int Bytes, ulong First, long TimeMicros);
}
