using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Chorus.Common.Messaging;
using Chorus.Web;
using Google.Protobuf;

namespace Chorus.Doors;

/// <summary>An object in the body of a request. Unknown fields are refused, and null counts as absent.</summary>
internal readonly struct JsonFields
{
    private readonly JsonElement _json;

    /// <summary>Checks that it is an object with no other fields than these.</summary>
    public JsonFields(JsonElement json, params string[] known)
    {
        if (json.ValueKind != JsonValueKind.Object
            || !json.EnumerateObject().All(field => known.Contains(field.Name)))
            throw Invalid($"expected a JSON object with only these fields: {string.Join(", ", known)}");
        _json = json;
    }

    public JsonElement? this[string name] =>
        _json.TryGetProperty(name, out JsonElement value) && value.ValueKind != JsonValueKind.Null ? value : null;

    /// <summary>Parses a body; an empty one counts as an empty object.</summary>
    public static JsonElement Parse(byte[] body) => TryParse(body) ?? throw Invalid("the body must be JSON in UTF-8");

    /// <summary>The same; null if it is not JSON.</summary>
    public static JsonElement? TryParse(ReadOnlySpan<byte> body)
    {
        try
        {
            body = UserText.ToUtf8(body);
            // A document finds an invalid string only when it is read.
            for (var reader = new Utf8JsonReader(body); body.Length > 0 && reader.Read();)
            {
                if (reader.ValueIsEscaped)
                    _ = reader.GetString();
            }
            if (Utf8.IsValid(body))
                return JsonElement.Parse(body.Length > 0 ? body : "{}"u8);
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException or DecoderFallbackException)
        {
        }
        return null;
    }

    public static ProblemException Invalid(string detail) =>
        new(Problem.BadRequest(detail, "/openapi.json describes the body"));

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

    /// <summary>The text of <c>NAME</c>, or the bytes of <c>NAME_base64</c>.</summary>
    public ByteString? Bytes(string name) => (Text(name), this[name + "_base64"]) switch
    {
        (null, null) => null,
        ({ } text, null) => ByteString.CopyFromUtf8(text),
        (null, { ValueKind: JsonValueKind.String } encoded) when encoded.TryGetBytesFromBase64(out byte[]? bytes) =>
            UnsafeByteOperations.UnsafeWrap(bytes),
        _ => throw Invalid($"{name}_base64 must be a string in base 64, and excludes {name}"),
    };
}
