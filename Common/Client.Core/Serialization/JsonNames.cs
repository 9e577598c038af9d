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
    private Renaming _renaming;
    private bool _isForeign;

    /// <summary>The JSON with the names of a type; the same bytes if it has them already.</summary>
    /// <param name="json">The value.</param>
    /// <param name="type">What it will be read as.</param>
    /// <param name="renaming">Which names are changed.</param>
    /// <param name="isForeign">Whether it is an object with members of which the type has none.</param>
    /// <exception cref="JsonException">It is not JSON.</exception>
    public static ReadOnlySpan<byte> Adapt(
        ReadOnlySpan<byte> json, JsonTypeInfo type, Renaming renaming, out bool isForeign)
    {
        var names = new JsonNames { _renaming = renaming };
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

    // Ignored members come last, so that they take no name from a member that is read.
    private static Member[] MembersOf(JsonTypeInfo type) =>
    [
        .. type.Properties.OrderBy(member => member.Set is null && member.AssociatedParameter is null)
            .Select(member => new Member(member)),
    ];

    // A leading underscore counts: a database's _id is not the id.
    private static bool AreAlike(ReadOnlySpan<char> one, ReadOnlySpan<char> other)
    {
        while (!one.IsEmpty && !other.IsEmpty && char.ToUpperInvariant(one[0]) == char.ToUpperInvariant(other[0]))
        {
            one = one[1..].TrimStart("_-");
            other = other[1..].TrimStart("_-");
        }
        return one.IsEmpty && other.IsEmpty;
    }

    private static (int Member, Likeness Likeness) Find(ref Utf8JsonReader reader, Member[] members)
    {
        for (int i = 0; i < members.Length; i++)
        {
            if (reader.ValueTextEquals(members[i].Utf8Name))
                return (i, Likeness.Exact);
        }
        string name = reader.GetString()!;
        int found = Array.FindIndex(members, member => name.Equals(member.Name, StringComparison.OrdinalIgnoreCase));
        if (found >= 0)
            return (found, Likeness.OtherCase);
        found = Array.FindIndex(members, member => AreAlike(name, member.Name));
        return (found, found >= 0 ? Likeness.OtherSeparators : Likeness.None);
    }

    // Reads ahead in a copy of the reader, which stands at the start of an object.
    private static JsonTypeInfo ActualType(Utf8JsonReader reader, JsonTypeInfo declared)
    {
        if (declared.PolymorphismOptions is not { } polymorphism)
            return declared;
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            bool isDiscriminator = reader.ValueTextEquals(polymorphism.TypeDiscriminatorPropertyName);
            reader.Read();
            if (isDiscriminator && DerivedType(ref reader, polymorphism) is { } derived)
                return declared.Options.GetTypeInfo(derived);
            reader.Skip();
        }
        return declared;
    }

    private static Type? DerivedType(ref Utf8JsonReader reader, JsonPolymorphismOptions polymorphism)
    {
        object? discriminator = reader.TokenType switch
        {
            JsonTokenType.String => reader.GetString(),
            JsonTokenType.Number when reader.TryGetInt32(out int number) => number,
            _ => null,
        };
        return polymorphism.DerivedTypes
            .FirstOrDefault(derived => derived.TypeDiscriminator?.Equals(discriminator) == true).DerivedType;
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

    private void VisitObject(ref Utf8JsonReader reader, JsonTypeInfo declared)
    {
        Member[] members = Members.GetValue(ActualType(reader, declared), MembersOf);
        string? discriminator = declared.PolymorphismOptions?.TypeDiscriminatorPropertyName;
        // Such a type keeps foreign members, and writes them back under their own names.
        bool keepsOthers = Array.Exists(members, member => member.IsExtensionData);
        Likeness needed = NeededLikeness(keepsOthers);
        Span<Likeness> best = stackalloc Likeness[members.Length];
        List<(int Member, Likeness Likeness, Rename Rename)>? similar = null;
        bool isEmpty = true;
        bool hasMember = false;
        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            isEmpty = false;
            (int i, Likeness likeness) = Find(ref reader, members);
            bool isMember = likeness >= needed && !(discriminator is not null && reader.ValueTextEquals(discriminator));
            hasMember |= isMember;
            if (isMember && likeness > best[i])
                best[i] = likeness;
            if (isMember && likeness != Likeness.Exact)
            {
                var rename = new Rename((int)reader.TokenStartIndex + 1, reader.ValueSpan.Length, members[i]);
                (similar ??= []).Add((i, likeness, rename));
            }
            reader.Read();
            VisitValue(ref reader, isMember ? members[i].Type : null, declared.Options);
        }
        _isForeign = reader.CurrentDepth == 0 && !isEmpty && members.Length > 0 && discriminator is null
            && !keepsOthers && !hasMember;
        for (int i = 0; i < similar?.Count; i++)
        {
            if (similar[i].Likeness == best[similar[i].Member])
                (_renames ??= []).Add(similar[i].Rename);
        }
    }

    private readonly Likeness NeededLikeness(bool keepsOthers)
    {
        if (keepsOthers)
            return _renaming == Renaming.NotBesideExtensionData ? Likeness.Exact : Likeness.OtherCase;
        return _renaming == Renaming.OnlyCase ? Likeness.OtherCase : Likeness.OtherSeparators;
    }

    // Of several names for one member, the later kind wins.
    private enum Likeness
    {
        None,
        OtherSeparators,
        OtherCase,
        Exact,
    }

    private sealed class Member(JsonPropertyInfo property)
    {
        public string Name { get; } = property.Name;

        public byte[] Utf8Name { get; } = Encoding.UTF8.GetBytes(property.Name);

        public JsonEncodedText Encoded { get; } = JsonEncodedText.Encode(property.Name);

        /// <summary>Null if a converter of its own reads it.</summary>
        public Type? Type { get; } = property.CustomConverter is null ? property.PropertyType : null;

        public bool IsExtensionData { get; } = property.IsExtensionData;
    }

    private readonly record struct Rename(int At, int Length, Member To);
}

/// <summary>Which names <see cref="JsonNames"/> changes.</summary>
internal enum Renaming
{
    /// <summary>All similar ones; in a type with extension data, those in another case.</summary>
    All,

    /// <summary>Only those in another case.</summary>
    OnlyCase,

    /// <summary>All similar ones, but none in a type with extension data.</summary>
    NotBesideExtensionData,
}
