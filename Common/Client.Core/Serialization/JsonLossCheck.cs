using System.Reflection;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;

namespace Chorus.Common.Client;

/// <summary>
/// Refuses values of which System.Text.Json would silently drop a part: a derived type that its base does not name, a
/// public field that is not written, or a member that is written but cannot be set.
/// </summary>
internal static class JsonLossCheck
{
    private const BindingFlags Public = BindingFlags.Instance | BindingFlags.Public;
    private const BindingFlags Hidden = BindingFlags.Instance | BindingFlags.NonPublic;

    /// <summary>Options that write the same bytes, or throw an <see cref="ArgumentException"/>.</summary>
    public static JsonSerializerOptions AddTo(JsonSerializerOptions plain) =>
        new(plain) { TypeInfoResolver = plain.TypeInfoResolver!.WithAddedModifier(type => Guard(type, plain)) };

    private static void Guard(JsonTypeInfo type, JsonSerializerOptions plain)
    {
        if (type.Kind != JsonTypeInfoKind.Object || Nullable.GetUnderlyingType(type.Type) is not null)
            return;
        Member[] doubtful = [.. DoubtfulMembers(type)];
        bool allowsDerived = AllowsDerived(type);
        Action<object>? own = type.OnSerializing;
        type.OnSerializing = value =>
        {
            own?.Invoke(value);
            if (value.GetType() != type.Type && !allowsDerived)
            {
                throw new ArgumentException(
                    $"JSON would turn a {value.GetType().Name} into a plain {type.Type.Name}. Add "
                        + $"[JsonDerivedType(typeof({value.GetType().Name}), \"name\")] to {type.Type.Name}.");
            }
            if (doubtful.Length == 0)
                return;
            // A constant, or a value that the constructor derives from the others, comes back by itself.
            JsonTypeInfo unguarded = plain.GetTypeInfo(type.Type);
            object copy = JsonSerializer.Deserialize(JsonSerializer.SerializeToUtf8Bytes(value, unguarded), unguarded)!;
            foreach ((string name, Type declared, Func<object, object?> get, string cure) in doubtful)
            {
                // A context knows only the declared types.
                Type compared = type.OriginatingResolver is JsonSerializerContext ? declared : typeof(object);
                if (!AreEqual(get(value), get(copy), compared, plain))
                    throw new ArgumentException($"JSON would lose the value of {type.Type.Name}.{name}. {cure}.");
            }
        };
    }

    private static IEnumerable<Member> DoubtfulMembers(JsonTypeInfo type)
    {
        foreach (JsonPropertyInfo member in type.Properties)
        {
            if (member is { Get: { } get, Set: null, AssociatedParameter: null, AttributeProvider: MemberInfo source }
                && HoldsData(source))
            {
                yield return new(
                    source.Name, member.PropertyType, get,
                    "Give it a public setter, or a constructor parameter of the same name");
            }
        }
        foreach (FieldInfo field in PublicFields(type))
        {
            if (!field.IsDefined(typeof(JsonIgnoreAttribute)) && !type.Properties.Any(
                member => member.AttributeProvider is MemberInfo source && source.Name == field.Name))
            {
                yield return new(
                    field.Name, field.FieldType, field.GetValue,
                    "Mark the field [JsonInclude], or [JsonIgnore] if unused");
            }
        }
    }

    private static IEnumerable<FieldInfo> PublicFields(JsonTypeInfo type)
    {
        if (JsonStateSerializer.CanReflect && type.OriginatingResolver is not JsonSerializerContext)
            return type.Type.GetFields(Public);
        var withFields = new JsonSerializerOptions(type.Options) { IncludeFields = true };
        return type.OriginatingResolver?.GetTypeInfo(type.Type, withFields)?.Properties
            .Select(member => member.AttributeProvider).OfType<FieldInfo>() ?? [];
    }

    // A computed property has nothing to lose. Without reflection it cannot be told from one with a value.
    private static bool HoldsData(MemberInfo member)
    {
        // A statement of its own, which the trimmer recognizes.
        if (!JsonStateSerializer.CanReflect)
            return true;
        return member is FieldInfo or PropertyInfo { SetMethod: not null }
            || member.DeclaringType?.GetField($"<{member.Name}>k__BackingField", Hidden) is not null;
    }

    private static bool AllowsDerived(JsonTypeInfo type)
    {
        const JsonUnknownDerivedTypeHandling Fail = JsonUnknownDerivedTypeHandling.FailSerialization;
        for (Type? ancestor = type.Type; ancestor is not null; ancestor = ancestor.BaseType)
        {
            if (ancestor.GetCustomAttribute<JsonPolymorphicAttribute>() is { UnknownDerivedTypeHandling: not Fail })
                return true;
        }
        return type.PolymorphismOptions is { UnknownDerivedTypeHandling: not Fail };
    }

    private static bool AreEqual(object? one, object? other, Type type, JsonSerializerOptions plain) =>
        Equals(one, other) || (plain.TryGetTypeInfo(type, out JsonTypeInfo? known) && JsonElement.DeepEquals(
            JsonSerializer.SerializeToElement(one, known), JsonSerializer.SerializeToElement(other, known)));

    private sealed record Member(string Name, Type Declared, Func<object, object?> Get, string Cure);
}
