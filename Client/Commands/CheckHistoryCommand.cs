using System.CommandLine;
using System.Text.Json.Nodes;
using Chorus.Client.CommandLine;
using Chorus.Client.Report;
using Chorus.Common.History;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>check-history</c>: whether some order explains what clients of any store were told.</summary>
internal static class CheckHistoryCommand
{
    public static Command Create(CommandContext context)
    {
        var file = new Argument<string>("FILE")
        {
            Description = "a JSON object a line, or the file of 'Client history'",
        };
        FlagOption<string?> notes = Flag.Path(
            "notes", "FILE", "what else happened meanwhile: lines of type info with time, until, op and value");
        FlagOption<string?> title = Flag.Text("title", "TEXT", "heading of the page (default: the name of FILE)");
        FlagOption<string?> page = Flag.Path(
            "out", "PAGE", "HTML page with the verdict (default: FILE.html, only if the history is not linearizable)");
        return new Command(
            "check-history", "Checks that the history of any key-value store is linearizable: that some order of "
                + "the operations explains all answers. FILE has a line for each call and each answer: process, "
                + "type (invoke, ok, fail, info), op (read, write, delete, cas, increment, append), key, value, "
                + "time. If no order does, a page shows the few operations that contradict each other. Exit code "
                + "4 then, 1 if the file is no history or cannot be decided.")
        {
            file,
        }
            .WithFlags([page, title, notes, context.Output])
            .WithExamples(
                new("Client check-history history.ndjson", "check it"),
                new("Client history -out h.txt && Client check-history h.txt", "record and check this cluster"))
            .Does((parsed, stop) => Task.Run(
                () =>
                {
                    string name = parsed.GetRequiredValue(file);
                    RecordedHistory history = Read(Path.Combine(context.Terminal.Folder, name), name);
                    if (parsed.GetValue(notes) is { } beside)
                    {
                        RecordedHistory more = Read(Path.Combine(context.Terminal.Folder, beside), beside);
                        history = history with { Notes = [.. history.Notes, .. more.Notes] };
                    }
                    string heading = parsed.GetValue(title) ?? $"History {Path.GetFileName(name)}";
                    return Run(
                        context, context.AnswerFor(parsed), history, heading, parsed.GetValue(page), name + ".html",
                        stop);
                },
                stop));
    }

    /// <summary>Reads a history of either form.</summary>
    public static RecordedHistory Read(string path, string shown)
    {
        try
        {
            using StreamReader text = new(path);
            // The first letter tells: JSON, or the title of the other form.
            return text.Peek() == ChorusHistoryFile.Title[0] ? ChorusHistoryFile.Read(text) : HistoryReader.Read(text);
        }
        catch (HistoryFormatException error)
        {
            throw ChorusException.Failed("no_history", $"{shown}: {error.Message}", error.Cure, error);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw ChorusException.Failed("no_file", error.Message, "Name a file that can be read.", error);
        }
    }

    /// <summary>Checks a history, prints the verdict and writes the page. Returns the exit code.</summary>
    public static int Run(
        CommandContext context, Answer answer, RecordedHistory history, string title, string? page, string defaultPage,
        CancellationToken stop)
    {
        IReadOnlyList<KeyVerdict> verdicts = LinearizabilityChecker.Check(history.Operations, stop);
        HistoryVerdict verdict = new(history.Operations, verdicts);
        if (page is not null || verdict.Bad.Count > 0)
        {
            page ??= defaultPage;
            File.WriteAllText(
                Path.Combine(context.Terminal.Folder, page), HistoryPage.Of(title, history, verdict));
        }
        string reasons = string.Concat(verdict.Bad.Select(
            key => $"key {HistoryPage.Named(key.Key)}: {HistoryPage.Reason(key)}\n"));
        answer.Tell(reasons + verdict.Summary, () => Node(verdict, page));
        if (verdict.Bad.Count > 0)
        {
            return answer.Fail(new ChorusException(
                ExitCodes.CheckFailed, "not_linearizable", $"{verdict.Bad.Count} keys are not linearizable",
                $"Open {page} in a browser."));
        }
        return verdict.Undecided == 0 ? ExitCodes.Ok : answer.Fail(ChorusException.Failed(
            "undecided", $"{verdict.Undecided} keys have too many possible orders",
            "Let fewer clients use the same key at the same time, or spread them over more keys."));
    }

    private static JsonObject Node(HistoryVerdict verdict, string? page) => new()
    {
        ["operations"] = verdict.Operations,
        ["keys"] = verdict.Keys,
        ["unknown"] = verdict.Unknown,
        ["refused"] = verdict.Refused,
        ["undecided"] = verdict.Undecided,
        ["linearizable"] = verdict.Bad.Count > 0 ? false : verdict.Undecided > 0 ? null : true,
        ["contradictions"] = new JsonArray([.. verdict.Bad.Select(key => new JsonObject
        {
            ["key"] = key.Key,
            ["reason"] = HistoryPage.Reason(key),
            ["operations"] = new JsonArray([.. key.Evidence.Select(
                operation => JsonValue.Create($"{operation.Process}: {operation}"))]),
        })]),
        ["page"] = page,
    };
}
