using System.Globalization;
using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>A key with its value and what belongs to it, as a line of JSON that can be imported again.</summary>
internal static class EntryJson
{
    private const string TimeForm = "yyyy-MM-ddTHH:mm:ss.fffZ";

    /// <summary>Makes it, with the value.</summary>
    public static JsonObject Of(KeyEntry entry, KeyText text) => Of(MessageOf(entry), text, withValue: true);

    /// <summary>An entry as a server sends it.</summary>
    public static KvEntry MessageOf(KeyEntry entry) => new()
    {
        Key = Google.Protobuf.ByteString.CopyFrom(entry.Key.Span),
        Value = Google.Protobuf.ByteString.CopyFrom(entry.Value.Span),
        Version = entry.Version,
        Flags = entry.Flags,
        ExpiresMs = (ulong)(entry.Expires?.ToUnixTimeMilliseconds() ?? 0),
    };

    /// <summary>Makes it.</summary>
    public static JsonObject Of(KvEntry entry, KeyText text, bool withValue)
    {
        JsonObject json = [];
        text.Add(json, "key", entry.Key.Span);
        if (withValue)
            text.Add(json, "value", entry.Value.Span);
        if (entry.Version > 0)
            json["version"] = entry.Version;
        if (entry.Flags > 0)
            json["flags"] = entry.Flags;
        if (entry.ExpiresMs > 0)
            json["expires"] = TextOf(DateTimeOffset.FromUnixTimeMilliseconds((long)entry.ExpiresMs));
        return json;
    }

    /// <summary>An expiry as text.</summary>
    public static string TextOf(DateTimeOffset time) =>
        time.UtcDateTime.ToString(TimeForm, CultureInfo.InvariantCulture);
}
