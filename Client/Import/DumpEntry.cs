using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.RegularExpressions;

namespace Chorus.Client.Import;

/// <summary>One JSON object of a dump. Its errors name line and field. A null field counts as missing.</summary>
internal sealed partial class DumpEntry(long line, bool isInArray)
{
    private readonly Dictionary<string, JsonElement> _fields = [];

    /// <summary>The line on which it begins.</summary>
    public long Line => line;

    public bool IsInArray => isInArray;

    public IEnumerable<string> Names => _fields.Keys;

    public void Add(JsonElement name, JsonElement value)
    {
        string text = TextOf(name) ?? throw Wrong("a field name is not UTF-8", "Save the file as UTF-8");
        if (!_fields.TryAdd(text, value))
            throw Wrong($"the field '{text}' appears twice", "Remove one of them");
    }

    public bool Has(string name) => Find(name) is not null;

    public bool IsTrue(string name) => Find(name)?.ValueKind == JsonValueKind.True;

    public byte[]? Text(string name) => StringOf(name) is { } text ? Encoding.UTF8.GetBytes(text) : null;

    public byte[]? Hex(string name) =>
        Decode(name, Convert.FromHexString, "hexadecimal", "Write two digits 0-9, a-f for each byte");

    public byte[]? Base64(string name, string cure = "Encode it, with padding") =>
        Decode(name, Convert.FromBase64String, "base64", cure);

    public uint Flags(string name) => Find(name) switch
    {
        null => 0,
        // Spreadsheets and data frames write 7 as 7.0 or "7".
        { } field when uint.TryParse(
            field.ValueKind == JsonValueKind.String ? StringOf(name) : field.GetRawText(), NumberStyles.Float,
            CultureInfo.InvariantCulture, out uint flags) => flags,
        _ => throw Wrong($"'{name}' must be an integer from 0 to {uint.MaxValue}", "Change or remove the field"),
    };

    /// <summary>A number of seconds. Other stores write 0 or -1 for a key that does not expire.</summary>
    public TimeSpan? Lifetime(string name)
    {
        if (Find(name) is not { } field)
            return null;
        string text = field.ValueKind == JsonValueKind.String ? StringOf(name)! : field.GetRawText();
        return double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out double seconds)
            && seconds is -1 or (>= 0 and < 1e10)
            ? seconds > 0 ? TimeSpan.FromSeconds(Math.Max(seconds, 0.001)) : null
            : throw Wrong($"'{name}' must be a number of seconds", $"Write \"{name}\":60");
    }

    /// <summary>A time in the order of ISO 8601; UTC if it has no offset.</summary>
    public DateTimeOffset? Time(string name)
    {
        if (Find(name) is not { } field)
            return null;
        Match match = TimePattern().Match(field.ValueKind == JsonValueKind.String ? StringOf(name)! : "");
        string Part(string group, string absent) => match.Groups[group] is { Success: true } part ? part.Value : absent;
        string text = $"{Part("date", "")} {Part("clock", "00:00")}:{Part("seconds", "00")}.{Part("fraction", "0")} "
            + $"{Part("hours", "+00")}:{Part("minutes", "00")}";
        return DateTimeOffset.TryParseExact(
            text, "yyyy-MM-dd HH:mm:ss.FFFFFFF zzz", CultureInfo.InvariantCulture, DateTimeStyles.None,
            out DateTimeOffset time)
            ? time
            : throw Wrong($"'{name}' must be a time with year, month and day", "Write it as \"2030-01-31T12:00:00Z\"");
    }

    public DumpException Wrong(string cause, string cure) => new(line, cause, cure);

    private JsonElement? Find(string name) =>
        _fields.TryGetValue(name, out JsonElement value) && value.ValueKind != JsonValueKind.Null ? value : null;

    private string? StringOf(string name) => Find(name) switch
    {
        null => null,
        { ValueKind: JsonValueKind.String } value => TextOf(value) ?? throw Wrong(
            $"'{name}' is not UTF-8", "Save the file as UTF-8, or write binary data as key_hex or value_hex"),
        _ => throw Wrong($"'{name}' must be a string", "Put it in double quotes; jq does that with 'tostring'"),
    };

    private byte[]? Decode(string name, Func<string, byte[]> decode, string encoding, string cure)
    {
        try
        {
            return StringOf(name) is { } text ? decode(text) : null;
        }
        catch (FormatException)
        {
            throw Wrong($"'{name}' is not {encoding}", cure);
        }
    }

    private static string? TextOf(JsonElement value)
    {
        try
        {
            return value.GetString();
        }
        catch (InvalidOperationException)
        {
            return null;
        }
    }

    [GeneratedRegex(
        """
        ^(?<date>\d{4}-\d\d-\d\d)
        (?:[T\ ](?<clock>\d\d:\d\d)(?::(?<seconds>\d\d)(?:[.,](?:(?<fraction>\d{1,7})\d*)?)?)?
          \ ?(?:Z|(?<hours>[+-]\d\d)(?::?(?<minutes>\d\d))?)?(?:\ ?UTC)?)?\z
        """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.IgnoreCase | RegexOptions.CultureInvariant)]
    private static partial Regex TimePattern();
}
