using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Chorus.Common.Client;

/// <summary>JSON, by System.Text.Json.</summary>
/// <remarks>
/// A native or fully trimmed program has no reflection: it passes its types to <see cref="For"/>. Any other type but
/// <c>string</c>, <c>bool</c>, <c>int</c>, <c>long</c> and <c>double</c> throws <see cref="NotSupportedException"/>.
/// </remarks>
/// <param name="options">
/// Options of the serializer. Null: its defaults, plus the fields of tuples and other types without properties.
/// </param>
public sealed class JsonStateSerializer(JsonSerializerOptions? options = null) : IStateSerializer
{
    private readonly JsonSerializerOptions _options = options ?? WithFields(
        new JsonSerializerOptions(), CanReflect ? new DefaultJsonTypeInfoResolver() : PlainJson.Default);

    private JsonSerializerOptions? _checked;
    private JsonSerializerOptions? _lenient;

    /// <summary>True. The trimmer makes it false, unless ILLink.Substitutions.xml keeps it.</summary>
    [FeatureGuard(typeof(RequiresUnreferencedCodeAttribute))]
    [FeatureGuard(typeof(RequiresDynamicCodeAttribute))]
    internal static bool CanReflect { get; } = true; // before Default, which reads it

    /// <summary>With the default options.</summary>
    public static JsonStateSerializer Default { get; } = new();

    private bool KnowsAllTypes { get; init; } = CanReflect;

    private bool AdaptsNames { get; init; } = options is null;

    /// <summary>A serializer that needs no reflection, for a native or trimmed program.</summary>
    /// <param name="context">
    /// The source-generated types. Unless it sets options of its own, the bytes are those of <see cref="Default"/>.
    /// </param>
    public static JsonStateSerializer For(JsonSerializerContext context)
    {
        ArgumentNullException.ThrowIfNull(context);
        return new(WithFields(context.Options, JsonTypeInfoResolver.Combine(context, PlainJson.Default)))
        {
            KnowsAllTypes = false,
            AdaptsNames = true,
        };
    }

    /// <inheritdoc/>
    public byte[] Write<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, TypeOf<T>(_options));

    /// <inheritdoc/>
    /// <exception cref="JsonException">The bytes are not valid JSON for the type, or are <c>null</c>.</exception>
    public T Read<T>(ReadOnlySpan<byte> bytes) =>
        JsonSerializer.Deserialize(bytes, TypeOf<T>(_options)) ?? throw new JsonException(
            $"null is not a valid {typeof(T).Name}");

    /// <summary>
    /// Reads a key's value or a message, which another language may have written. State machines use
    /// <see cref="Read"/>, so that their old logs replay unchanged.
    /// </summary>
    internal T ReadValue<T>(ReadOnlySpan<byte> bytes, bool isStrict)
    {
        if (!AdaptsNames && !isStrict)
            return Read<T>(bytes);
        // A member with a similar name may mean something else: 0.3.0 has ignored it, and 0.4.0 has left it to the
        // extension data of a type that has some.
        ReadOnlySpan<Renaming> attempts =
            isStrict ? [Renaming.All] : [Renaming.All, Renaming.OnlyCase, Renaming.NotBesideExtensionData];
        foreach (Renaming renaming in attempts)
        {
            try
            {
                return ReadAdapted<T>(bytes, renaming, isStrict);
            }
            catch (Exception error) when (error is not OutOfMemoryException)
            {
                // The next attempt renames fewer members, and the last one reports the error.
            }
        }
        return isStrict ? ReadAdapted<T>(bytes, Renaming.NotBesideExtensionData, isStrict) : Read<T>(bytes);
    }

    /// <summary>The same bytes as <see cref="Write"/>, for a value that must arrive whole.</summary>
    /// <exception cref="ArgumentException">Reading the bytes would lose a part of the value.</exception>
    internal byte[] WriteWhole<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(
        value, TypeOf<T>(_checked ??= JsonLossCheck.AddTo(TypeOf<T>(_options).Options)));

    /// <summary>Throws now what a later use of a type without generated code would throw.</summary>
    internal void Require<T>()
    {
        if (!KnowsAllTypes)
            TypeOf<T>(_options);
    }

    /// <summary>How a type is read and written.</summary>
    internal JsonTypeInfo TypeInfoOf<T>() => TypeOf<T>(_options);

    private T ReadAdapted<T>(ReadOnlySpan<byte> bytes, Renaming renaming, bool isStrict)
    {
        JsonTypeInfo<T> type = TypeOf<T>(_options);
        // Like System.Text.Json with its options for the web, members accept numbers in quotes.
        if (AdaptsNames && type.Kind != JsonTypeInfoKind.None)
        {
            type = TypeOf<T>(_lenient ??= new JsonSerializerOptions(_options)
            {
                NumberHandling = _options.NumberHandling | JsonNumberHandling.AllowReadingFromString,
            });
        }
        ReadOnlySpan<byte> adapted = JsonNames.Adapt(bytes, type, renaming, out bool isForeign);
        if (isStrict && isForeign)
            throw new JsonException($"the object has none of the members of {typeof(T).Name}");
        return JsonSerializer.Deserialize(adapted, type)
            ?? throw new JsonException($"null is not a valid {typeof(T).Name}");
    }

    private static JsonTypeInfo<T> TypeOf<T>(JsonSerializerOptions options)
    {
        if (CanReflect && options.TypeInfoResolver is null)
            options.MakeReadOnly(populateMissingResolver: true);
        else if (options is { IsReadOnly: false, TypeInfoResolver: not null })
            options.MakeReadOnly();
        return options.TryGetTypeInfo(typeof(T), out JsonTypeInfo? type)
            ? (JsonTypeInfo<T>)type
            : throw new MissingJsonTypeException(typeof(T));
    }

    private static JsonSerializerOptions WithFields(JsonSerializerOptions given, IJsonTypeInfoResolver types) =>
        new(given)
        {
            IncludeFields = true,
            TypeInfoResolver = given.IncludeFields ? types : types.WithAddedModifier(DropFieldsBesideProperties),
        };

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

/// <summary>The program lacks the generated JSON code of a type. That is no fault of the bytes.</summary>
internal sealed class MissingJsonTypeException(Type type) : NotSupportedException(
    $"JSON for {type} is not compiled into this program: add it as [JsonSerializable] to a JsonSerializerContext, "
        + "and set Serializer to JsonStateSerializer.For(YourContext.Default).");

/// <summary>The types that need no context of the program, such as those of counters.</summary>
[JsonSourceGenerationOptions(GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(string))]
[JsonSerializable(typeof(bool?))]
[JsonSerializable(typeof(int?))]
[JsonSerializable(typeof(long?))]
[JsonSerializable(typeof(double?))]
internal sealed partial class PlainJson : JsonSerializerContext;
