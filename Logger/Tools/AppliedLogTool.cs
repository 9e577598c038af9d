using System.Globalization;
using System.Text.Json;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Logger.Tools;

/// <summary>The tools on a file that a replica wrote with <c>-logfolder</c>: commands, with gaps between.</summary>
internal sealed class AppliedLogTool(ToolContext context, string path, CancellationToken stop)
{
    /// <summary>Prints the records of a range.</summary>
    /// <param name="from">First index.</param>
    /// <param name="to">Last index.</param>
    /// <param name="filter">Which of them.</param>
    /// <param name="asTable">For people; otherwise one JSON object per line.</param>
    public void Dump(LogIndex from, LogIndex to, RecordFilter filter, bool asTable)
    {
        if (to < from)
            throw ChorusException.Usage($"-from {from} is after -to {to}", "Swap them");
        // The column of the indexes is as wide as the last one.
        RecordTable? table = asTable ? new RecordTable(Count().Counted.Last.Index, null, context.Width) : null;
        using AppliedLogReader reader = AppliedLogReader.Open(path);
        using var printer = new RecordPrinter(context.Output, table, commit: null);
        while (Next(reader) && reader.Header.Index <= to)
        {
            if (reader.Header.Index < from || !filter.Accepts(reader.Header, reader.Payload))
                continue;
            // This file has only commands, and none of the records that tell their outcomes.
            bool isConditional = OutcomeSearch.IsConditional(reader.Header.Kind, reader.Payload);
            printer.Print(reader.Header, reader.Payload, isConditional ? LoggedOutcome.Unknown : LoggedOutcome.None);
        }
        ThrowIfAny(reader.Coverage().Holes.Where(hole => hole.First <= to && hole.Last >= from));
    }

    /// <summary>Shows how many commands there are, and their rate by the leader's clock.</summary>
    public void Stat(bool asJson)
    {
        (LogStatistics counted, AppliedLogCoverage coverage) = Count();
        Show(counted, coverage, asJson);
        ThrowIfAny(coverage.Holes);
    }

    private static void ThrowIfAny(IEnumerable<AppliedLogHole> holes)
    {
        if (holes.Select(hole => hole.Sentence).ToArray() is not [_, ..] sentences)
            return;
        throw new ChorusException(
            ExitCodes.CheckFailed, "incomplete_log", $"the log is incomplete: {string.Join("; ", sentences)}",
            "Name the file of another replica, or the folder of a Logger");
    }

    private void Show(LogStatistics counted, AppliedLogCoverage coverage, bool asJson)
    {
        double perSecond = counted.Seconds > 0 ? Math.Round(counted.Records / counted.Seconds, 1) : 0;
        if (!asJson)
        {
            context.Tell(string.Create(
                CultureInfo.InvariantCulture,
                $"""
                file          {Path.GetFullPath(path)}
                commands      {ToolText.Number(counted.Records)}
                bytes         {ToolText.Number(counted.Bytes)} ({ToolText.Bytes(counted.Bytes)})
                indexes       {counted.First.Index} to {counted.Last.Index}
                rate          {perSecond:N1} commands/s over {counted.Seconds:N1} s
                payload       {counted.PayloadBytesMax} bytes at most
                """));
            foreach (string sentence in coverage.Sentences())
                context.Tell($"warning       {sentence}");
            return;
        }
        using (var json = new Utf8JsonWriter(context.Output, RecordJson.Options))
        {
            json.WriteStartObject();
            json.WriteString("file", Path.GetFullPath(path));
            json.WriteNumber("records", counted.Records);
            json.WriteNumber("bytes", counted.Bytes);
            json.WriteNumber("first", counted.First.Index.Value);
            json.WriteNumber("last", counted.Last.Index.Value);
            json.WriteNumber("payload_bytes_max", counted.PayloadBytesMax);
            json.WriteNumber("seconds", counted.Seconds);
            json.WriteNumber("records_per_second", perSecond);
            Write(json, coverage);
            json.WriteEndObject();
        }
        context.Tell("");
    }

    /// <summary>Reads every record.</summary>
    /// <param name="json">Where the verdict goes; null: as text for people.</param>
    /// <returns>Whether all are as they were written, and no hole is recorded.</returns>
    public bool Verify(Utf8JsonWriter? json)
    {
        LogCorruptionException? damage = null;
        LogStatistics counted = new();
        using AppliedLogReader reader = AppliedLogReader.Open(path);
        try
        {
            Count(reader, counted);
        }
        catch (LogCorruptionException error)
        {
            damage = error;
        }
        AppliedLogCoverage coverage = reader.Coverage();
        bool isWhole = damage is null && coverage.Holes.Count == 0;
        string fault = damage is null ? "incomplete" : "damaged";
        if (json is null)
        {
            string verdict = isWhole ? "ok" : fault.ToUpperInvariant();
            string text = $"{Path.GetFullPath(path)}: {verdict}\n  {Plural.Grouped(counted.Records, "command")}, "
                + $"{counted.First.Index} to {counted.Last.Index}, {ToolText.Bytes(counted.Bytes)}";
            context.Tell(damage is null ? text : $"{text}\n  {damage.Message}");
            foreach (string sentence in coverage.Sentences())
                context.Tell($"  {sentence}");
            return isWhole;
        }
        json.WriteStartObject();
        json.WriteString("file", Path.GetFullPath(path));
        json.WriteString("verdict", isWhole ? "ok" : fault);
        json.WriteNumber("records", counted.Records);
        json.WriteNumber("bytes", counted.Bytes);
        json.WriteNumber("first", counted.First.Index.Value);
        json.WriteNumber("last", counted.Last.Index.Value);
        Write(json, coverage);
        if (damage is not null)
        {
            json.WriteNumber("offset", damage.Offset);
            json.WriteString("message", damage.Message);
        }
        json.WriteEndObject();
        return isWhole;
    }

    private static void Write(Utf8JsonWriter json, AppliedLogCoverage coverage)
    {
        json.WritePropertyName("coverage");
        coverage.ToJson().WriteTo(json);
    }

    private (LogStatistics Counted, AppliedLogCoverage Coverage) Count()
    {
        LogStatistics counted = new();
        using AppliedLogReader reader = AppliedLogReader.Open(path);
        Count(reader, counted);
        return (counted, reader.Coverage());
    }

    private void Count(AppliedLogReader reader, LogStatistics counted)
    {
        while (Next(reader))
            counted.Add(reader.Header);
    }

    private bool Next(AppliedLogReader reader)
    {
        ToolReading.CheckStop(reader.Header.Index, stop);
        return reader.Read();
    }
}
