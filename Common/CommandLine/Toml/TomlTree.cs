using System.Text.RegularExpressions;
using Tomlyn;
using Tomlyn.Parsing;
using Tomlyn.Syntax;

namespace Chorus.Common.Toml;

/// <summary>
/// Makes tables with places of what Tomlyn reads, and refuses what it takes although TOML 1.0 does not know it.
/// </summary>
internal sealed partial class TomlTree(string file, string text)
{
    /// <summary>Deepest nesting of arrays and inline tables, so that no document can exhaust the stack.</summary>
    private const int DepthMax = 100;

    private readonly TomlProblem _problem = new(file, text);

    /// <summary>Reads everything.</summary>
    public TomlTable Read()
    {
        DocumentSyntax document;
        try
        {
            // Tomlyn throws at a text that ends within an escape.
            document = SyntaxParser.Parse(
                text + "\n", new TomlSerializerOptions { MaxDepth = DepthMax }, file, validate: true);
        }
        catch (Tomlyn.TomlException)
        {
            throw _problem.TooDeep(DepthMax);
        }
        if (document.Diagnostics.FirstOrDefault() is { } first)
            throw _problem.Of(first);
        var root = new TomlTable(new TomlPosition(1, 1));
        AddAll(root, document.KeyValues);
        foreach (TableSyntaxBase table in document.Tables)
            AddAll(Define(root, table), table.Items);
        return root;
    }

    private TomlTable Define(TomlTable table, TableSyntaxBase header)
    {
        (table, string name, TomlPosition position) = Find(table, header.Name!);
        if (header is TableSyntax)
        {
            table = Below(table, name, position);
            table.Position = position;
            return table;
        }
        var element = new TomlTable(position);
        var value = new TomlValue(TomlKind.Table, element, position);
        if (table.TryGet(name, out TomlEntry entry))
            entry.Value.AddElement(value);
        else
            table.Add(name, position, new TomlValue(TomlKind.Array, new List<TomlValue> { value }, position));
        return element;
    }

    private void AddAll(TomlTable table, IEnumerable<KeyValueSyntax> items)
    {
        foreach (KeyValueSyntax item in items)
        {
            (TomlTable into, string name, TomlPosition position) = Find(table, item.Key!);
            into.Add(name, position, Read(item.Value!));
        }
    }

    // The table in which the last part of a dotted key stands; those on the way are made.
    private (TomlTable Table, string Name, TomlPosition Position) Find(TomlTable table, KeySyntax key)
    {
        (string name, TomlPosition position) = (NameOf(key.Key!), TomlProblem.At(key.Key!));
        foreach (DottedKeyItemSyntax next in key.DotKeys)
        {
            table = Below(table, name, position);
            (name, position) = (NameOf(next.Key!), TomlProblem.At(next.Key!));
        }
        return (table, name, position);
    }

    private static TomlTable Below(TomlTable table, string name, TomlPosition position)
    {
        if (table.TryGet(name, out TomlEntry entry))
            return entry.Value.Kind == TomlKind.Array ? entry.Value.AsArray[^1].AsTable : entry.Value.AsTable;
        var inner = new TomlTable(position);
        table.Add(name, position, new TomlValue(TomlKind.Table, inner, position));
        return inner;
    }

    private string NameOf(BareKeyOrStringValueSyntax key) =>
        key is StringValueSyntax quoted ? TextOf(quoted) : ((BareKeySyntax)key).Key!.Text!;

    private TomlValue Read(ValueSyntax value)
    {
        TomlPosition at = TomlProblem.At(value);
        return value switch
        {
            StringValueSyntax one => new TomlValue(TomlKind.String, TextOf(one), at),
            IntegerValueSyntax one => new TomlValue(TomlKind.Integer, one.Value, at),
            FloatValueSyntax one => new TomlValue(TomlKind.Float, one.Value, at),
            BooleanValueSyntax one => new TomlValue(TomlKind.Boolean, one.Value, at),
            DateTimeValueSyntax one => TimeOf(one, at),
            ArraySyntax one => new TomlValue(TomlKind.Array, one.Items.Select(item => Read(item.Value!)).ToList(), at),
            InlineTableSyntax one => new TomlValue(TomlKind.Table, TableOf(one, at), at),
            _ => throw _problem.At(value, "a value of an unknown kind"),
        };
    }

    private string TextOf(StringValueSyntax value)
    {
        string raw = value.Token!.Text!;
        bool isShort = value.Token.TokenKind == TokenKind.String;
        if (isShort && raw.Contains('\n'))
            throw _problem.At(value, $"a single-line string must end on its line; {TomlProblem.BackslashCure}");
        return (isShort || value.Token.TokenKind == TokenKind.StringMulti) && NewEscape().IsMatch(raw)
            ? throw _problem.At(value, $"\\e and \\x are not escapes of TOML 1.0; {TomlProblem.BackslashCure}")
            : value.Value!;
    }

    private TomlValue TimeOf(DateTimeValueSyntax value, TomlPosition at)
    {
        DateTimeOffset time = value.Value.DateTime;
        if (value.Kind != SyntaxKind.LocalDate && !Seconds().IsMatch(value.Token!.Text!))
            throw _problem.At(value, $"'{value.Token.Text}' is not a time; write it with seconds, like 09:30:00");
        return value.Kind switch
        {
            SyntaxKind.LocalDate => new TomlValue(TomlKind.LocalDate, DateOnly.FromDateTime(time.DateTime), at),
            SyntaxKind.LocalTime => new TomlValue(TomlKind.LocalTime, TimeOnly.FromDateTime(time.DateTime), at),
            SyntaxKind.LocalDateTime => new TomlValue(TomlKind.LocalDateTime, time.DateTime, at),
            _ => new TomlValue(TomlKind.OffsetDateTime, time, at),
        };
    }

    private TomlTable TableOf(InlineTableSyntax value, TomlPosition at)
    {
        int line = value.OpenBrace!.Span.End.Line;
        foreach (InlineTableItemSyntax item in value.Items)
        {
            KeyValueSyntax pair = item.KeyValue!;
            Stay(pair, ref line);
            Stay(pair.Value!, ref line);
            if (item.Comma is { } comma)
                Stay(comma, ref line);
        }
        Stay(value.CloseBrace!, ref line);
        if (value.Items.LastOrDefault()?.Comma is { } last)
            throw _problem.At(last, "an inline table cannot have a trailing comma");
        var table = new TomlTable(at);
        AddAll(table, value.Items.Select(item => item.KeyValue!));
        return table;
    }

    private void Stay(SyntaxNode node, ref int line)
    {
        if (node.Span.Start.Line != line)
            throw _problem.At(node, "an inline table must be on one line");
        line = node is KeyValueSyntax ? line : node.Span.End.Line;
    }

    [GeneratedRegex(@"(?<!\\)(\\\\)*\\[ex]")]
    private static partial Regex NewEscape();

    [GeneratedRegex(@"\d\d:\d\d:\d\d")]
    private static partial Regex Seconds();
}
