using System.Buffers;
using System.Text;
using System.Text.RegularExpressions;
using System.Text.Unicode;

namespace Chorus.Client.Commands;

/// <summary>Writes rows of RFC 4180 in which a spreadsheet finds no formula, and from which no byte is lost.</summary>
internal sealed partial class CsvRows(IBufferWriter<byte> output)
{
    // Text of only these bytes needs no care but its quotation marks.
    private static readonly SearchValues<byte> Plain = SearchValues.Create(
        [.. Enumerable.Range(' ', '~' - ' ' + 1).Select(code => (byte)code).Except("\"=+-@"u8.ToArray())]);

    private bool _isInRow;

    /// <summary>Writes a whole row of names.</summary>
    public void AddHead(string names)
    {
        Encoding.UTF8.GetBytes(names, output);
        EndRow();
    }

    /// <summary>A cell with a number; empty for null.</summary>
    public void Add(ulong? number)
    {
        Separate();
        if (number is { } value && value.TryFormat(output.GetSpan(20), out int length, default, null))
            output.Advance(length);
    }

    /// <summary>A cell with a name or a time; empty for null.</summary>
    public void Add(string? text)
    {
        Separate();
        if (text is not null)
            Quote(Defuse(text));
    }

    /// <summary>Two cells: bytes as text, and in hexadecimal if that text is not exact.</summary>
    public void AddBytes(ReadOnlySpan<byte> bytes)
    {
        Separate();
        if (!bytes.ContainsAnyExcept(Plain))
        {
            output.Write("\""u8);
            output.Write(bytes);
            output.Write("\","u8);
            return;
        }
        string? text = Utf8.IsValid(bytes) ? Encoding.UTF8.GetString(bytes) : null;
        string? shown = text is null || ControlCharacter().IsMatch(text) ? null : Defuse(text);
        if (shown is not null)
            Quote(shown);
        // The prefix keeps a spreadsheet from taking digits for a number.
        Add(shown is not null && shown == text ? null : "0x" + Convert.ToHexStringLower(bytes));
    }

    /// <summary>The two cells of <see cref="AddBytes"/>, for bytes that are absent.</summary>
    public void AddNoBytes()
    {
        Separate();
        Separate();
    }

    public void EndRow()
    {
        output.Write("\r\n"u8);
        _isInRow = false;
    }

    private static string Defuse(string text)
    {
        // Most cells are names, times and words, for which the expressions would cost more than all the rest.
        bool isHarmless = text is [var first, ..] && char.IsAsciiLetterOrDigit(first)
            && !text.AsSpan().ContainsAny(";\t\r\n");
        return isHarmless || NegativeNumber().IsMatch(text) ? text : FormulaStart().Replace(text, "$1'$2");
    }

    // A spreadsheet that expects another separator ignores the quotation marks, and begins a cell after that one.
    [GeneratedRegex("""(^|[;\t\r\n])([ "]*[-=+@\uFF1D\uFF0B\uFF0D\uFF20])""")]
    private static partial Regex FormulaStart();

    [GeneratedRegex(@"^-[0-9]+(\.[0-9]+)?\z")]
    private static partial Regex NegativeNumber();

    [GeneratedRegex(@"[\p{Cc}-[\t\r\n]]")]
    private static partial Regex ControlCharacter();

    private void Separate()
    {
        if (_isInRow)
            output.Write(","u8);
        _isInRow = true;
    }

    private void Quote(string text)
    {
        output.Write("\""u8);
        Encoding.UTF8.GetBytes(text.Replace("\"", "\"\"", StringComparison.Ordinal), output);
        output.Write("\""u8);
    }
}
