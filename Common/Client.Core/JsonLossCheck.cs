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
    public static JsonSerializerOptions AddTo(JsonSerializerOptions plain) => new(plain)
    {
        TypeInfoResolver = (plain.TypeInfoResolver ?? new DefaultJsonTypeInfoResolver())
            .WithAddedModifier(type => Guard(type, plain)),
    };

    private static void Guard(JsonTypeInfo type, JsonSerializerOptions plain)
    {
        if (type.Kind != JsonTypeInfoKind.Object || Nullable.GetUnderlyingType(type.Type) is not null)
            return;
        (string Name, Func<object, object?> Get, string Cure)[] doubtful = [.. DoubtfulMembers(type)];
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
            object copy = JsonSerializer.Deserialize(
                JsonSerializer.SerializeToUtf8Bytes(value, type.Type, plain), type.Type, plain)!;
            foreach ((string name, Func<object, object?> get, string cure) in doubtful)
            {
                if (!AreEqual(get(value), get(copy), plain))
                    throw new ArgumentException($"JSON would lose the value of {type.Type.Name}.{name}. {cure}.");
            }
        };
    }

    private static IEnumerable<(string Name, Func<object, object?> Get, string Cure)> DoubtfulMembers(JsonTypeInfo type)
    {
        foreach (JsonPropertyInfo member in type.Properties)
        {
            if (member is { Get: { } get, Set: null, AssociatedParameter: null, AttributeProvider: MemberInfo source }
                && HoldsData(source))
                yield return (source.Name, get, "Give it a public setter, or a constructor parameter of the same name");
        }
        foreach (FieldInfo field in type.Type.GetFields(Public))
        {
            if (!field.IsDefined(typeof(JsonIgnoreAttribute)) && !type.Properties.Any(
                member => member.AttributeProvider is MemberInfo source && source.Name == field.Name))
                yield return (field.Name, field.GetValue, "Mark the field [JsonInclude], or [JsonIgnore] if unused");
        }
    }

    // A computed property has nothing to lose.
    private static bool HoldsData(MemberInfo member) =>
        member is FieldInfo or PropertyInfo { SetMethod: not null }
        || member.DeclaringType?.GetField($"<{member.Name}>k__BackingField", Hidden) is not null;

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

    private static bool AreEqual(object? one, object? other, JsonSerializerOptions plain) =>
        Equals(one, other) || JsonElement.DeepEquals(
            JsonSerializer.SerializeToElement(one, plain), JsonSerializer.SerializeToElement(other, plain));
}
