using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>Prints the changes of a range that has ended, for <c>watch -to</c>: one write for each page.</summary>
internal sealed class HistoryPrinter(Answer answer, KeyText text)
{
    private const string CsvHead =
        "index,time,writer,operation,key,key_hex,value,value_hex,version,expires,transaction";

    private (long Micros, string Text) _time = (-1, "");

    /// <summary>Prints changes until they end, or until a number of them and the rest of their transaction.</summary>
    public async Task PrintAsync(PastChanges changes, double count, CancellationToken stop)
    {
        var csv = new CsvRows(answer.Lines);
        if (answer.IsCsv)
            csv.AddHead(CsvHead);
        answer.Flush();
        while (changes.HasMore && count > 0)
        {
            int limit = (int)Math.Min(Math.Ceiling(count), PastReader.WholePages);
            List<PastChange> page = await changes.NextAsync(limit, false, stop).ConfigureAwait(false);
            count -= page.Count;
            try
            {
                page.ForEach(answer.IsJson ? AddJson : answer.IsCsv ? change => AddRow(csv, change) : AddLine);
            }
            finally
            {
                answer.Flush();
            }
        }
    }

    // Neighbours often share their time.
    private string TimeOf(PastChange change)
    {
        if (change.ClocksMicros != _time.Micros)
            _time = (change.ClocksMicros, TimeText.Of(change.ClocksMicros));
        return _time.Text;
    }

    private void AddLine(PastChange change)
    {
        string writer = KeyText.Printable(change.Writer ?? "-");
        string head = $"{change.Index} {TimeOf(change)} {writer} {change.Kind} "
            + answer.Field(text, change.Change.Key.Span);
        answer.Lines.Add(change.HasValue ? $"{head} {answer.Field(text, change.Value.Span)}" : head);
        answer.Lines.EndLine();
    }

    private void AddRow(CsvRows csv, PastChange change)
    {
        csv.Add(change.Index);
        csv.Add(TimeOf(change));
        csv.Add(change.Writer);
        csv.Add(change.Kind);
        csv.AddBytes(change.Change.Key.Span);
        if (change.HasValue)
            csv.AddBytes(change.Value.Span);
        else
            csv.AddNoBytes();
        csv.Add(change.Version?.Value);
        csv.Add(change.Expires is { } expires ? EntryJson.TextOf(expires) : null);
        csv.Add(change.Transaction);
        csv.EndRow();
    }

    private void AddJson(PastChange change)
    {
        Utf8JsonWriter json = answer.Lines.BeginObject();
        json.WriteNumber("index"u8, change.Index);
        json.WriteString("time"u8, TimeOf(change));
        if (change.Writer is { } writer)
            json.WriteString("writer"u8, writer);
        json.WriteString("operation"u8, change.Kind);
        text.Add(json, "key", change.Change.Key.Span);
        if (change.Version is { } version)
        {
            text.Add(json, "value", change.Value.Span);
            json.WriteNumber("version"u8, version.Value);
        }
        if (change.Expires is { } expires)
            json.WriteString("expires"u8, EntryJson.TextOf(expires));
        json.WriteString("transaction"u8, change.Transaction);
        answer.Lines.EndObject();
    }
}
