using System.Text.Json;
using System.Text.Unicode;
using Chorus.Common.Messaging;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>An object that a user wrote. Unknown and repeated fields are refused, and null counts as absent.</summary>
internal readonly struct JsonFields
{
    private readonly JsonElement _json;

    /// <summary>Checks that it is an object with no other fields than these.</summary>
    public JsonFields(JsonElement json, params string[] known)
    {
        if (json.ValueKind != JsonValueKind.Object)
            throw NotOnly(known);
        Span<bool> isGiven = stackalloc bool[known.Length];
        foreach (JsonProperty field in json.EnumerateObject())
        {
            int place = Array.IndexOf(known, field.Name);
            if (place < 0)
                throw NotOnly(known);
            if (isGiven[place])
                throw Invalid($"the field {known[place]} is given more than once");
            isGiven[place] = true;
        }
        _json = json;
    }

    public JsonElement? this[string name] =>
        _json.TryGetProperty(name, out JsonElement value) && value.ValueKind != JsonValueKind.Null ? value : null;

    /// <summary>Parses a body; an empty one counts as an empty object.</summary>
    public static JsonElement Parse(ReadOnlySpan<byte> body) =>
        TryParse(body) ?? throw NotJson(body, "the body must be JSON in UTF-8");

    /// <summary>The same; null if it is not JSON.</summary>
    public static JsonElement? TryParse(ReadOnlySpan<byte> body)
    {
        try
        {
            body = UserText.WithoutMark(body);
            ReadEscapedStrings(body);
            if (Utf8.IsValid(body))
                return JsonElement.Parse(body.Length > 0 ? body : "{}"u8);
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
        }
        return null;
    }

    public static JsonFieldException Invalid(string detail) => new(detail);

    /// <summary>The error for what <see cref="TryParse"/> has refused, with a more exact cause if it has one.</summary>
    public static JsonFieldException NotJson(ReadOnlySpan<byte> body, string detail) => Invalid(HasLoneSurrogate(body)
        ? "a string has half of a surrogate pair, which is left when text is cut within an emoji. "
            + "Cut it between characters; in JavaScript, toWellFormed() repairs it"
        : detail);

    /// <summary>For fields without which a request reaches further. JavaScript writes NaN as null.</summary>
    public void RefuseNull(params ReadOnlySpan<string> names)
    {
        foreach (string name in names)
        {
            if (_json.TryGetProperty(name, out JsonElement value) && value.ValueKind == JsonValueKind.Null)
                throw Invalid($"{name} is null; give it a value, or leave it out");
        }
    }

    public long? Integer(string name, long least, long most) => this[name] switch
    {
        null => null,
        { ValueKind: JsonValueKind.Number } value
            when value.TryGetInt64(out long number) && number >= least && number <= most => number,
        _ => throw Invalid($"{name} must be an integer from {least} to {most}"),
    };

    public bool? Boolean(string name) => this[name] switch
    {
        null => null,
        { ValueKind: JsonValueKind.True or JsonValueKind.False } value => value.GetBoolean(),
        _ => throw Invalid($"{name} must be true or false"),
    };

    public string? Text(string name) => this[name] switch
    {
        null => null,
        { ValueKind: JsonValueKind.String } value => value.GetString(),
        _ => throw Invalid($"{name} must be a string"),
    };

    /// <summary>The text of <c>NAME</c>, or the bytes of <c>NAME_base64</c> or <c>NAME_hex</c>.</summary>
    /// <param name="name">The field.</param>
    /// <param name="isHex">Whether <c>NAME</c> itself is hexadecimal.</param>
    public ByteString? Bytes(string name, bool isHex = false) =>
        (Text(name), this[name + "_base64"], Text(name + "_hex")) switch
        {
            (null, null, null) => null,
            ({ } text, null, null) => isHex ? FromHex(name, text) : ByteString.CopyFromUtf8(text),
            (null, null, { } hex) => FromHex(name + "_hex", hex),
            (null, { ValueKind: JsonValueKind.String } encoded, null)
                when encoded.TryGetBytesFromBase64(out byte[]? bytes) => UnsafeByteOperations.UnsafeWrap(bytes),
            (_, null, _) => throw Invalid($"{name}_hex excludes {name}"),
            _ => throw Invalid($"{name}_base64 must be a string in base 64, and excludes {name}"),
        };

    private static JsonFieldException NotOnly(string[] known) =>
        Invalid($"expected a JSON object with only these fields: {string.Join(", ", known)}");

    // A document finds an invalid string only when it is read.
    private static void ReadEscapedStrings(ReadOnlySpan<byte> body)
    {
        for (var reader = new Utf8JsonReader(body); body.Length > 0 && reader.Read();)
        {
            if (reader.ValueIsEscaped)
                _ = reader.GetString();
        }
    }

    private static bool HasLoneSurrogate(ReadOnlySpan<byte> body)
    {
        try
        {
            ReadEscapedStrings(body);
            return false;
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            return error is InvalidOperationException && Utf8.IsValid(body);
        }
    }

    private static ByteString FromHex(string name, string text) =>
        text.Length % 2 == 0 && text.All(char.IsAsciiHexDigit)
            ? UnsafeByteOperations.UnsafeWrap(Convert.FromHexString(text))
            : throw Invalid($"{name} must have two hexadecimal digits for each byte");
}

/// <summary>The JSON that a user wrote is not what was expected.</summary>
internal sealed class JsonFieldException(string message) : FormatException(message);
