using System.Reflection;
using System.Text.Json.Serialization.Metadata;

namespace Chorus.Common.Client;

/// <summary>Tells a type that System.Text.Json can never read from a message that does not fit its type.</summary>
internal static class UnreadableTypes
{
    /// <summary>Whether reading a value has failed because of its type, so that good messages fail, too.</summary>
    /// <param name="serializer">Has failed.</param>
    /// <param name="error">What it has thrown.</param>
    public static bool AreCause<T>(IStateSerializer serializer, Exception? error)
    {
        if (serializer is not JsonStateSerializer json
            || error is not (InvalidOperationException or NotSupportedException))
            return false;
        try
        {
            return UnreadableParts(json.TypeInfoOf<T>(), []).Any(part => IsNamedBy(error, part));
        }
        catch (Exception invalid) when (invalid is InvalidOperationException or NotSupportedException)
        {
            // Such as two properties with one name.
            return true;
        }
    }

    // Only the text tells which type has failed. It has quotes around the name, or commas in a trimmed program.
    private static bool IsNamedBy(Exception error, Type type) =>
        error.GetBaseException().Message.Split(' ', '\'').Any(word => word.TrimEnd(',', '.') == type.ToString());

    private static IEnumerable<Type> UnreadableParts(JsonTypeInfo type, HashSet<Type> seen)
    {
        if (!seen.Add(type.Type))
            return [];
        if (type.Kind == JsonTypeInfoKind.Object && type.PolymorphismOptions is null && !CanCreate(type))
            return [type.Type];
        return PartsOf(type).SelectMany(part =>
            type.Options.TryGetTypeInfo(part, out JsonTypeInfo? info) ? UnreadableParts(info, seen) : []);
    }

    private static bool CanCreate(JsonTypeInfo type)
    {
        if (type.CreateObject is not null || type.Type.IsValueType)
            return true;
        int bound = type.Properties.Count(property => property.AssociatedParameter is { IsMemberInitializer: false });
        return !type.Type.IsAbstract && type.ConstructorAttributeProvider is ConstructorInfo constructor
            && constructor.GetParameters().Length <= bound;
    }

    private static IEnumerable<Type> PartsOf(JsonTypeInfo type)
    {
        if (type.ElementType is { } element)
            yield return element;
        foreach (JsonDerivedType derived in type.PolymorphismOptions?.DerivedTypes ?? [])
            yield return derived.DerivedType;
        foreach (JsonPropertyInfo property in type.Properties)
        {
            if (property.CustomConverter is null
                && (property.Set is not null || property.AssociatedParameter is not null))
                yield return property.PropertyType;
        }
    }
}
