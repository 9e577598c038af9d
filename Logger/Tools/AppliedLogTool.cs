using System.Globalization;
using System.Text.Json;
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
        RecordTable? table = asTable ? new RecordTable(Count().Last.Index, null, context.Width) : null;
        using AppliedLogReader reader = AppliedLogReader.Open(path);
        using var printer = new RecordPrinter(context.Output, table, commit: null);
        while (Next(reader) && reader.Header.Index <= to)
        {
            if (reader.Header.Index >= from && filter.Accepts(reader.Header, reader.Payload))
                printer.Print(reader.Header, reader.Payload);
        }
    }

    /// <summary>Shows how many commands there are, and their rate by the leader's clock.</summary>
    public void Stat(bool asJson)
    {
        LogStatistics counted = Count();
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
            json.WriteEndObject();
        }
        context.Tell("");
    }

    /// <summary>Reads every record.</summary>
    /// <param name="json">Where the verdict goes; null: as text for people.</param>
    /// <returns>Whether all are as they were written.</returns>
    public bool Verify(Utf8JsonWriter? json)
    {
        LogCorruptionException? damage = null;
        LogStatistics counted = new();
        try
        {
            Count(counted);
        }
        catch (LogCorruptionException error)
        {
            damage = error;
        }
        if (json is null)
        {
            string verdict = damage is null ? "ok" : "DAMAGED";
            string text = $"{Path.GetFullPath(path)}: {verdict}\n  {Plural.Grouped(counted.Records, "command")}, "
                + $"{counted.First.Index} to {counted.Last.Index}, {ToolText.Bytes(counted.Bytes)}";
            context.Tell(damage is null ? text : $"{text}\n  {damage.Message}");
            return damage is null;
        }
        json.WriteStartObject();
        json.WriteString("file", Path.GetFullPath(path));
        json.WriteString("verdict", damage is null ? "ok" : "damaged");
        json.WriteNumber("records", counted.Records);
        json.WriteNumber("bytes", counted.Bytes);
        json.WriteNumber("first", counted.First.Index.Value);
        json.WriteNumber("last", counted.Last.Index.Value);
        if (damage is not null)
        {
            json.WriteNumber("offset", damage.Offset);
            json.WriteString("message", damage.Message);
        }
        json.WriteEndObject();
        return damage is null;
    }

    private LogStatistics Count()
    {
        LogStatistics counted = new();
        Count(counted);
        return counted;
    }

    private void Count(LogStatistics counted)
    {
        using AppliedLogReader reader = AppliedLogReader.Open(path);
        while (Next(reader))
            counted.Add(reader.Header);
    }

    private bool Next(AppliedLogReader reader)
    {
        ToolReading.CheckStop(reader.Header.Index, stop);
        return reader.Read();
    }
}
