using System.CommandLine;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Past;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary><c>dump</c>: gives out the records of a folder.</summary>
internal sealed class DumpCommand(ToolContext context)
{
    private readonly Argument<string> _folder = ToolFlags.Folder("DIR");
    private readonly FlagOption<Moment?> _from = MomentFlag.Of(
        "from", "first index, or a time such as 2030-01-31T12:00:00Z, or 10m for ten minutes ago (default: the first "
            + "kept)");
    private readonly FlagOption<Moment?> _to =
        MomentFlag.Of("to", "last index, or the time before which it stops (default: the last)");
    private readonly FlagOption<RecordKind?> _kind = Flag.Value<RecordKind?>(
        "kind", "KIND", "only command, configuration, session or noop", ToolFlags.ParseKind, null, null);
    private readonly FlagOption<string?> _key = Flag.Text(
        "key", "PREFIX", "only commands on keys or topics with this prefix")
        .WithVariableIf(text => !Flag.IsNumber(text));

    /// <summary>Builds the command.</summary>
    public Command Create()
    {
        var command = new Command(
            "dump", "Prints records, one per line. Binary data is in base64. Writes of keys that were refused are "
                + "marked. So are entries that a replica does not know to be committed: a leader may still replace "
                + "them.")
        {
            _folder, _from, _to, _kind, _key, ToolFlags.StreamFormat,
        };
        command.SetAction(Run);
        return command.WithExamples(
            new("Logger dump data/log0 -from 1000 -to 1010", "eleven records"),
            new("Logger dump data/log0 -from 10m", "the last ten minutes"),
            new("Logger dump data/log0 -key user/ -o ndjson", "every command on keys that begin with user/"),
            new("Logger dump data/node0 -kind configuration", "how the membership of the cluster changed"));
    }

    private int Run(ParseResult parsed, CancellationToken stop)
    {
        (Moment? start, Moment? end) = (parsed.GetValue(_from), parsed.GetValue(_to));
        Moment.CheckOrder(start, end);
        var filter = new RecordFilter(parsed.GetValue(_kind), parsed.GetValue(_key));
        ToolFormat format = parsed.GetValue(ToolFlags.StreamFormat);
        bool asTable = format == ToolFormat.Table || (format == ToolFormat.Any && context.IsTerminal);
        LogIndex to = new(end?.Index ?? ulong.MaxValue - 1);
        if (AppliedLogReader.FindOne(parsed.GetValue(_folder)!) is { } file)
        {
            // Such a file has only commands, and no notes by which a time could be converted.
            filter.FromMicros = start == Moment.Now ? long.MaxValue : start?.TimeMicros ?? 0;
            filter.UntilMicros = end?.Time is null ? long.MaxValue : end.TimeMicros;
            new AppliedLogTool(context, file, stop).Dump(new LogIndex(start?.Index ?? 1), to, filter, asTable);
            return ExitCodes.Ok;
        }
        LogFolder folder = LogFolder.Open(parsed.GetValue(_folder)!);
        LogExtent extent = folder.Extent;
        LogIndex from = start is null ? extent.First : FindFirst(folder, start);
        CheckRange(folder, from, to);
        // A folder may be behind its cluster, so only an index that was meant as a time is refused.
        if (end?.Index is { } index && index > extent.Limit.Index.Value && Moment.UnixTimeHint(index) is not null)
            throw PastException.IndexAhead(index, extent.Limit.Index.Value);
        if (end?.Time is not null && FindFirst(folder, end) is var after && after <= extent.Limit.Index)
            to = new LogIndex(Math.Max(after.Value, from.Value) - 1);
        LogIndex last = LogIndex.Min(to, extent.Limit.Index);
        using var reader = new LogReader(folder.Storage);
        RecordTable? table = asTable ? new RecordTable(extent.Limit.Index, folder.Commit, context.Width) : null;
        using var printer = new RecordPrinter(context.Output, table, folder.Commit);
        using var outcomes = new OutcomeSearch(folder.Storage);
        var walk = new LogWalk(reader, extent, from, last.Next);
        PlacedNote? note = from > extent.First ? FolderMoments.NoteAt(folder, from.Previous) : null;
        while (walk.Read())
        {
            RecordHeader header = walk.Header;
            ToolReading.CheckStop(header.Index, stop);
            if (TimeNote.Read(header.Kind, walk.Payload) is { } next)
                note = new PlacedNote(header.Index.Value, header.TimeMicros, header.TimeMicros, next);
            // Users copy these times to commands, which go by the clocks.
            header = header with { TimeMicros = header.TimeMicros + ClockTimeline.AheadAt(note, header.TimeMicros) };
            if (filter.Accepts(header, walk.Payload))
                printer.Print(header, walk.Payload, OutcomeOf(walk, extent, outcomes));
        }
        ToolReading.CheckComplete(walk, folder);
        if (to > last)
            ToolReading.ThrowDamage(folder);
        if (start is { Index: null } && from > extent.Limit.Index)
            context.Error.WriteLine($"note: all records are older than {start}");
        return ExitCodes.Ok;
    }

    private static LogIndex FindFirst(LogFolder folder, Moment moment)
    {
        if (moment.Index is { } index)
            return new LogIndex(index);
        PastPage page = FolderMoments.Locate(folder, moment);
        ulong first = Math.Max(page.Index, folder.Extent.First.Value);
        return page.State == PastPage.Types.State.Read ? new LogIndex(page.Index + 1) : throw ChorusException.Failed(
            "not_kept", $"{folder.Location} begins with record {first}, which is not before {moment}",
            $"Use -from {first}, or another folder");
    }

    // The records before a damage are still printed, and the walk reports the damage when it gets there.
    private static LoggedOutcome OutcomeOf(in LogWalk walk, LogExtent extent, OutcomeSearch outcomes)
    {
        try
        {
            return outcomes.Find(extent, walk.Header, walk.Payload);
        }
        catch (LogCorruptionException)
        {
            return LoggedOutcome.Unknown;
        }
    }

    private static void CheckRange(LogFolder folder, LogIndex from, LogIndex to)
    {
        LogExtent extent = folder.Extent;
        if (to < from)
            throw ChorusException.Usage($"-from {from} is after -to {to}", "Swap them");
        if (from < extent.First)
            throw ChorusException.Failed(
                "not_kept",
                $"record {from} is no longer kept: {folder.Location} begins with record {extent.First}",
                $"Use -from {extent.First}, or another folder");
        if (from > extent.Limit.Index.Next)
            throw ChorusException.Failed(
                "not_there",
                $"record {from} is not there: {folder.Location} ends with record {extent.Limit.Index}",
                Moment.UnixTimeHint(from.Value) ?? "Use a smaller -from");
    }
}

/// <summary>Which records are wanted.</summary>
/// <param name="kind">Only this kind; null: all.</param>
/// <param name="keyPrefix">Only commands on keys that begin like this; null: all.</param>
internal sealed class RecordFilter(RecordKind? kind, string? keyPrefix)
{
    private readonly byte[]? _prefix = keyPrefix is null ? null : Encoding.UTF8.GetBytes(keyPrefix);

    public long FromMicros { get; set; } = long.MinValue;

    public long UntilMicros { get; set; } = long.MaxValue;

    public bool Accepts(in RecordHeader header, ReadOnlySpan<byte> content)
    {
        if (header.TimeMicros < FromMicros || header.TimeMicros >= UntilMicros)
            return false;
        if (kind is { } wanted && ToolFlags.NameOf(header.Kind) != ToolFlags.NameOf(wanted))
            return false;
        return _prefix is null
            || (CommandPayload.TryRead(header.Kind, content, out ReadOnlySpan<byte> payload)
                && KvCommandView.TryRead(payload, out _) && NamesPrefix(payload))
            || TopicStepText.Read(header.Kind, content)?.Any(
                step => step.Topic.StartsWith(keyPrefix!, StringComparison.Ordinal)) == true;
    }

    private bool NamesPrefix(ReadOnlySpan<byte> command)
    {
        for (var steps = new KvEditReader(command); steps.Read();)
        {
            if (steps.Step.Key.StartsWith(_prefix))
                return true;
        }
        return false;
    }
}
