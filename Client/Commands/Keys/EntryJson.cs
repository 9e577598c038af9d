using System.Globalization;
using System.Text.Json;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>A key with its value and what belongs to it, as a line of JSON that can be imported again.</summary>
internal static class EntryJson
{
    private const string TimeForm = "yyyy-MM-ddTHH:mm:ss.fffZ";

    /// <summary>An entry as a server sends it.</summary>
    public static KvEntry MessageOf(KeyEntry entry) => new()
    {
        Key = Google.Protobuf.ByteString.CopyFrom(entry.Key.Span),
        Value = Google.Protobuf.ByteString.CopyFrom(entry.Value.Span),
        Version = entry.Version,
        Flags = entry.Flags,
        ExpiresMs = (ulong)(entry.Expires?.ToUnixTimeMilliseconds() ?? 0),
    };

    /// <summary>Writes the fields of its object.</summary>
    public static void WriteFields(Utf8JsonWriter json, KvEntry entry, KeyText text, bool withValue = true)
    {
        text.Add(json, "key", entry.Key.Span);
        if (withValue)
            text.Add(json, "value", entry.Value.Span);
        if (entry.Version > 0)
            json.WriteNumber("version"u8, entry.Version);
        if (entry.Flags > 0)
            json.WriteNumber("flags"u8, entry.Flags);
        if (ExpiryOf(entry) is { } expires)
            json.WriteString("expires"u8, expires);
    }

    /// <summary>The expiry of an entry as text; null if it has none.</summary>
    public static string? ExpiryOf(KvEntry entry) =>
        entry.ExpiresMs > 0 ? TextOf(DateTimeOffset.FromUnixTimeMilliseconds((long)entry.ExpiresMs)) : null;

    /// <summary>An expiry as text.</summary>
    public static string TextOf(DateTimeOffset time) =>
        time.UtcDateTime.ToString(TimeForm, CultureInfo.InvariantCulture);
}
