using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;
using Tomlyn.Syntax;

namespace Chorus.Common.Toml;

/// <summary>Says what is wrong with a text, where, and what to write instead.</summary>
internal sealed partial class TomlProblem(string file, string text)
{
    /// <summary>What helps who writes a path of Windows.</summary>
    public const string BackslashCure = "write \\\\ for a backslash, or put the string in single quotes";

    private const string Separators = " \t\r\n=,[]{}#\"'";
    private const int LengthMax = 200;

    /// <summary>Where something begins.</summary>
    public static TomlPosition At(SyntaxNode node) => At(node.Span.Start);

    /// <summary>An error at a place that Tomlyn has read.</summary>
    public TomlException At(SyntaxNode node, string problem) => new(file, At(node), problem);

    /// <summary>An error where arrays and tables are nested deeper than a limit.</summary>
    public TomlException TooDeep(int depthMax)
    {
        int at = 0;
        for (int depth = 0; at < text.Length - 1 && depth <= depthMax; at++)
            depth += text[at] is '[' or '{' ? 1 : text[at] is ']' or '}' ? -1 : 0;
        return new TomlException(file, PositionOf(at), $"arrays and tables are nested more than {depthMax} deep");
    }

    /// <summary>What Tomlyn has found, with advice for what people often write.</summary>
    public TomlException Of(DiagnosticMessage found)
    {
        int at = Math.Clamp(found.Span.Start.Offset, 0, text.Length);
        char next = at < text.Length ? text[at] : '\n';
        if (next is not (' ' or '\t' or '\r' or '\n') && Name(next) is { } name)
            return new TomlException(file, PositionOf(at), $"unexpected {name}; remove it, or write a plain space");
        string problem = Words(found.Message);
        (int from, int until) = (at, at);
        while (from > 0 && !Separators.Contains(text[from - 1]))
            from--;
        while (until < text.Length && !Separators.Contains(text[until]))
            until++;
        bool isKey = text.AsSpan(until).TrimStart(" \t") is ['=', ..];
        if (until > at && !isKey && IsValue(text.AsSpan(0, from)))
        {
            if (Has("greater than the maximum"))
            {
                return new TomlException(
                    file, PositionOf(from),
                    $"'{text[from..until]}' is outside the range {long.MinValue} to {long.MaxValue}");
            }
            return new TomlException(
                file, PositionOf(from),
                $"'{text[from..until]}' is not a value; a string needs quotation marks ({problem})");
        }
        if (Has("escape") || Has("scalar"))
            problem += $"; {BackslashCure}";
        else if (Has("End-Of-File") || Has("newline in a string"))
            problem += "; close the string with the quotation marks that it begins with";
        else if (next > '\x7f')
            problem += "; put the key in quotation marks";
        return new TomlException(file, PositionOf(at), problem);

        bool Has(string word) => problem.Contains(word, StringComparison.Ordinal);
    }

    // Whether a value is to begin behind a text, rather than a key or the name in a header.
    private static bool IsValue(ReadOnlySpan<char> before)
    {
        ReadOnlySpan<char> line = before[(before.LastIndexOf('\n') + 1)..].Trim();
        return before.TrimEnd() is [.., '=' or ',' or '['] && line is not ("[" or "[[");
    }

    private static TomlPosition At(TextPosition place) => new(place.Line + 1, place.Column + 1);

    private TomlPosition PositionOf(int offset)
    {
        ReadOnlySpan<char> before = text.AsSpan(0, offset);
        int column = 1;
        foreach (Rune _ in before[(before.LastIndexOf('\n') + 1)..].EnumerateRunes())
            column++;
        return new TomlPosition(1 + before.Count('\n'), column);
    }

    // A name for what looks like a space, or like nothing.
    private static string? Name(char c) => c switch
    {
        '\u00a0' => "no-break space (U+00A0)",
        _ when char.IsControl(c) => $"control character U+{(int)c:X4}",
        _ when char.IsWhiteSpace(c) || char.GetUnicodeCategory(c) == UnicodeCategory.Format =>
            $"invisible character U+{(int)c:X4}",
        _ => null,
    };

    private static string Words(string message)
    {
        string plain = TokenNames().Replace(message, "");
        if (plain.Length > LengthMax)
            plain = plain[..LengthMax] + "…";
        var words = new StringBuilder(plain.Length).Append(char.ToLowerInvariant(plain[0]));
        foreach (char c in plain.AsSpan(1))
            words.Append(c == ' ' ? " " : Name(c) ?? c.ToString());
        return words.ToString();
    }

    // As in "`]` (token: closebracket)".
    [GeneratedRegex(@" \(token: [^)]*\)")]
    private static partial Regex TokenNames();
}
