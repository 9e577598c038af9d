using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Chorus.Common.Client;

/// <summary>JSON, by System.Text.Json.</summary>
/// <param name="options">
/// Options of the serializer. Null: its defaults, plus the fields of tuples and other types without properties.
/// </param>
public sealed class JsonStateSerializer(JsonSerializerOptions? options = null) : IStateSerializer
{
    private readonly JsonSerializerOptions _options = options ?? new JsonSerializerOptions
    {
        IncludeFields = true,
        TypeInfoResolver = new DefaultJsonTypeInfoResolver { Modifiers = { DropFieldsBesideProperties } },
    };

    private JsonSerializerOptions? _checked;

    /// <summary>With the default options.</summary>
    public static JsonStateSerializer Default { get; } = new();

    /// <inheritdoc/>
    public byte[] Write<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, _options);

    /// <inheritdoc/>
    /// <exception cref="JsonException">The bytes are not valid JSON for the type, or are <c>null</c>.</exception>
    public T Read<T>(ReadOnlySpan<byte> bytes) =>
        JsonSerializer.Deserialize<T>(bytes, _options) ?? throw new JsonException(
            $"null is not a valid {typeof(T).Name}");

    /// <summary>The same bytes as <see cref="Write"/>, for a value that must arrive whole.</summary>
    /// <exception cref="ArgumentException">Reading the bytes would lose a part of the value.</exception>
    internal byte[] WriteWhole<T>(T value) =>
        JsonSerializer.SerializeToUtf8Bytes(value, _checked ??= JsonLossCheck.AddTo(_options));

    // Such types keep the bytes they had in 0.2.0, because replicas of both versions compare their answers.
    private static void DropFieldsBesideProperties(JsonTypeInfo type)
    {
        JsonPropertyInfo[] fields =
        [
            .. type.Properties.Where(member => member.AttributeProvider is FieldInfo field
                && !field.IsDefined(typeof(JsonIncludeAttribute), inherit: false)),
        ];
        if (fields.Length == type.Properties.Count)
            return;
        foreach (JsonPropertyInfo field in fields)
            type.Properties.Remove(field);
    }
}
