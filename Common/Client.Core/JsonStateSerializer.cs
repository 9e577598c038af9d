using System.Text.Json;

namespace Chorus.Common.Client;

/// <summary>JSON, by System.Text.Json.</summary>
/// <param name="options">Options of the serializer; null: its defaults.</param>
public sealed class JsonStateSerializer(JsonSerializerOptions? options = null) : IStateSerializer
{
    /// <summary>With the defaults of System.Text.Json.</summary>
    public static JsonStateSerializer Default { get; } = new();

    /// <inheritdoc/>
    public byte[] Write<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, options);

    /// <inheritdoc/>
    /// <exception cref="JsonException">The bytes are no such value, or <c>null</c>.</exception>
    public T Read<T>(ReadOnlySpan<byte> bytes) =>
        JsonSerializer.Deserialize<T>(bytes, options) ?? throw new JsonException($"null is no {typeof(T).Name}");
}
