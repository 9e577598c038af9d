using System.Diagnostics.CodeAnalysis;
using System.Text;
using System.Text.Json;

namespace Chorus.Client.Commands;

/// <summary>
/// Splits a line into words. 'Single quotes' take everything as it stands; "double quotes" know \" \\ \n \r \t \0.
/// A JSON object or array is one word and keeps its quotes.
/// </summary>
internal static class WordReader
{
    private const string EscapeNames = "\"\\nrt0";
    private const string Escaped = "\"\\\n\r\t\0";

    /// <summary>Puts a word in double quotes, so that it is read as it is.</summary>
    public static string Quote(string word) => '"' + string.Concat(word.Select(c =>
        Escaped.IndexOf(c, StringComparison.Ordinal) is >= 0 and var at ? $"\\{EscapeNames[at]}" : $"{c}")) + '"';

    /// <summary>Reads a line.</summary>
    /// <param name="line">What the user typed.</param>
    /// <param name="words">The words.</param>
    /// <param name="error">What is wrong, when the result is false.</param>
    public static bool TryRead(string line, out List<string> words, [NotNullWhen(false)] out string? error) =>
        (error = Read(line, out words, out _)) is null;

    /// <summary>A note for a line such as <c>set a name="x"</c>, whose quotes may be meant as data.</summary>
    public static string? NoteOnInnerQuotes(string line) =>
        line.AsSpan().ContainsAny('"', '\'') && !line.TrimStart().StartsWith('#')
            && Read(line, out _, out string? joined) is null && joined is not null
            ? $"note: quotes inside a word were removed, leaving {KeyText.Printable(joined)}; to keep them, put the "
                + "whole word in quotes"
            : null;

    private static string? Read(string line, out List<string> words, out string? joined)
    {
        (words, joined) = ([], null);
        bool maySpanSpaces = true;
        int at = 0;
        while (true)
        {
            while (at < line.Length && char.IsWhiteSpace(line[at]))
                at++;
            if (at == line.Length)
                return null;
            int begin = at;
            StringBuilder word = new();
            if (line[at] is '{' or '[' && ReadBrackets(line, ref at, word, ref maySpanSpaces) is { } wrong)
                return wrong;
            bool hasInnerQuotes = false;
            while (at < line.Length && !char.IsWhiteSpace(line[at]))
            {
                char c = line[at++];
                if (c is not ('\'' or '"'))
                    word.Append(c);
                else if (ReadQuoted(line, ref at, c, word) is { } error)
                    return error;
                else
                    hasInnerQuotes |= line[begin] is not ('\'' or '"');
            }
            words.Add(word.ToString());
            joined ??= hasInnerQuotes ? words[^1] : null;
        }
    }

    // Takes the text up to the matching bracket as it stands. Only valid JSON may have spaces outside its strings.
    private static string? ReadBrackets(string line, ref int at, StringBuilder word, ref bool maySpanSpaces)
    {
        int end = EndOfBrackets(line, at, spansSpaces: false);
        if (end < 0 && maySpanSpaces)
        {
            end = EndOfBrackets(line, at, spansSpaces: true);
            // After one failure no further word is tried, so that the time stays linear.
            maySpanSpaces = end >= 0 && IsJson(line[at..end]);
            end = maySpanSpaces ? end : -1;
        }
        if (end >= 0)
        {
            word.Append(line, at, end - at);
            at = end;
            return null;
        }
        for (int i = at; i < line.Length && !char.IsWhiteSpace(line[i]); i++)
        {
            if (line[i] is '"' or '\'')
                return $"the text from column {at + 1} on is not valid JSON; to store it anyway, put it in quotes";
        }
        return null;
    }

    // The position after the bracket that closes the one at begin; -1 if there is none.
    private static int EndOfBrackets(string line, int begin, bool spansSpaces)
    {
        int depth = 0;
        char? quote = null;
        for (int at = begin; at < line.Length; at++)
        {
            char c = line[at];
            if (quote is not null)
            {
                if (c == quote)
                    quote = null;
                else if (c == '\\')
                    at++;
            }
            else if (c is '"' or '\'')
                quote = c;
            else if (c is '{' or '[')
                depth++;
            else if (c is '}' or ']' && --depth == 0)
                return at + 1;
            else if (!spansSpaces && char.IsWhiteSpace(c))
                break;
        }
        return -1;
    }

    private static bool IsJson(string text)
    {
        var json = new Utf8JsonReader(Encoding.UTF8.GetBytes(text), new JsonReaderOptions { MaxDepth = int.MaxValue });
        try
        {
            return json.Read() && json.TrySkip();
        }
        catch (JsonException)
        {
            return false;
        }
    }

    private static string? ReadQuoted(string line, ref int at, char quote, StringBuilder word)
    {
        int begin = at;
        while (at < line.Length)
        {
            char c = line[at++];
            if (c == quote)
                return null;
            if (c == '\\' && quote == '"' && at < line.Length)
            {
                c = line[at++];
                int escape = EscapeNames.IndexOf(c, StringComparison.Ordinal);
                if (escape < 0)
                    return $"'\\{c}' is not a valid escape in double quotes; use single quotes for literal text";
                c = Escaped[escape];
            }
            word.Append(c);
        }
        return $"the quote at column {begin} is not closed";
    }
}
