using System.Buffers;
using System.Runtime.CompilerServices;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;

namespace Chorus.Common.Client;

/// <summary>
/// Renames the members of JSON from other languages to those of a type: <c>orderId</c>, <c>order_id</c> and
/// <c>order-id</c> all become <c>OrderId</c>. The serializer would drop them without a word.
/// </summary>
/// <remarks>
/// The serializer's own option ignores only case, refuses types with both <c>Id</c> and <c>ID</c>, and lets a similar
/// name override the exact one.
/// </remarks>
internal struct JsonNames
{
    private static readonly ConditionalWeakTable<JsonTypeInfo, Member[]> Members = [];

    private List<Rename>? _renames;
    private bool _isForeign;

    /// <summary>The JSON with the names of a type; the same bytes if it has them already.</summary>
    /// <param name="json">The value.</param>
    /// <param name="type">What it will be read as.</param>
    /// <param name="isForeign">Whether it is an object with members of which the type has none.</param>
    /// <exception cref="JsonException">It is not JSON.</exception>
    public static ReadOnlySpan<byte> Adapt(ReadOnlySpan<byte> json, JsonTypeInfo type, out bool isForeign)
    {
        var names = default(JsonNames);
        var reader = new Utf8JsonReader(json, new JsonReaderOptions
        {
            AllowTrailingCommas = true,
            CommentHandling = JsonCommentHandling.Skip,
            MaxDepth = type.Options.MaxDepth,
        });
        if (type.Kind != JsonTypeInfoKind.None && reader.Read())
            names.VisitValue(ref reader, type.Type, type.Options);
        isForeign = names._isForeign;
        if (names._renames is not { } renames)
            return json;
        var adapted = new ArrayBufferWriter<byte>(json.Length);
        int from = 0;
        foreach (Rename rename in renames.OrderBy(rename => rename.At))
        {
            adapted.Write(json[from..rename.At]);
            adapted.Write(rename.To.Encoded.EncodedUtf8Bytes);
            from = rename.At + rename.Length;
        }
        adapted.Write(json[from..]);
        return adapted.WrittenSpan;
    }

    private static Member[] MembersOf(JsonTypeInfo type) =>
    [
        .. (type.PolymorphismOptions?.DerivedTypes ?? [])
            .Select(derived => type.Options.GetTypeInfo(derived.DerivedType)).Prepend(type)
            .SelectMany(one => one.Properties).DistinctBy(member => member.Name)
            .Select(member => new Member(member)),
    ];

    // A leading underscore counts: a database's _id is not the id.
    private static bool AreAlike(ReadOnlySpan<byte> one, ReadOnlySpan<byte> other)
    {
        while (!one.IsEmpty && !other.IsEmpty && (one[0] == other[0] || Ascii.EqualsIgnoreCase(one[..1], other[..1])))
        {
            one = one[1..].TrimStart("_-"u8);
            other = other[1..].TrimStart("_-"u8);
        }
        return one.IsEmpty && other.IsEmpty;
    }

    private static int Find(ref Utf8JsonReader reader, Member[] members, out bool isExact)
    {
        int similar = -1;
        for (int i = 0; i < members.Length; i++)
        {
            if (isExact = reader.ValueTextEquals(members[i].Name))
                return i;
            if (similar < 0 && AreAlike(reader.ValueSpan, members[i].Name))
                similar = i;
        }
        isExact = false;
        return similar;
    }

    private void VisitValue(ref Utf8JsonReader reader, Type? declared, JsonSerializerOptions options)
    {
        JsonTokenType token = reader.TokenType;
        if (token is not (JsonTokenType.StartObject or JsonTokenType.StartArray) || declared is null
            || !options.TryGetTypeInfo(Nullable.GetUnderlyingType(declared) ?? declared, out JsonTypeInfo? type))
            reader.Skip();
        else if ((token, type.Kind) is (JsonTokenType.StartObject, JsonTypeInfoKind.Object))
            VisitObject(ref reader, type);
        else if ((token, type.Kind) is (JsonTokenType.StartObject, JsonTypeInfoKind.Dictionary)
            or (JsonTokenType.StartArray, JsonTypeInfoKind.Enumerable))
        {
            for (int depth = reader.CurrentDepth; reader.Read() && reader.CurrentDepth > depth;)
            {
                if (reader.TokenType != JsonTokenType.PropertyName)
                    VisitValue(ref reader, type.ElementType, options);
            }
        }
        else
            reader.Skip();
    }

    private void VisitObject(ref Utf8JsonReader reader, JsonTypeInfo type)
    {
        Member[] members = Members.GetValue(type, MembersOf);
        Span<bool> hasExact = stackalloc bool[members.Length];
        List<(int Member, Rename Rename)>? similar = null;
        bool isEmpty = true;
        // Such a type keeps foreign members, and writes them back under their own names.
        bool keepsOthers = Array.Exists(members, member => member.IsExtensionData);
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            isEmpty = false;
            int i = Find(ref reader, members, out bool isExact);
            if (isExact)
                hasExact[i] = true;
            else if (keepsOthers)
                i = -1;
            else if (i >= 0)
                (similar ??= []).Add((i, new((int)reader.TokenStartIndex + 1, reader.ValueSpan.Length, members[i])));
            reader.Read();
            VisitValue(ref reader, i < 0 ? null : members[i].Type, type.Options);
        }
        _isForeign = reader.CurrentDepth == 0 && !isEmpty && members.Length > 0 && similar is null
            && !hasExact.Contains(true) && type.PolymorphismOptions is null && !keepsOthers;
        for (int i = 0; i < similar?.Count; i++)
        {
            if (!hasExact[similar[i].Member])
                (_renames ??= []).Add(similar[i].Rename);
        }
    }

    private sealed class Member(JsonPropertyInfo property)
    {
        public byte[] Name { get; } = Encoding.UTF8.GetBytes(property.Name);

        public JsonEncodedText Encoded { get; } = JsonEncodedText.Encode(property.Name);

        /// <summary>Null if a converter of its own reads it.</summary>
        public Type? Type { get; } = property.CustomConverter is null ? property.PropertyType : null;

        public bool IsExtensionData { get; } = property.IsExtensionData;
    }

    private readonly record struct Rename(int At, int Length, Member To);
}
