using System.Collections;
using System.Reflection;

namespace Chorus.Testing;

/// <summary>
/// Searches a state for a sorted collection that compares strings by culture and holds some for which that matters.
/// Running the state machine in a second culture cannot show this where the process has no cultures, as in many tests.
/// </summary>
internal static class CultureOrderSearch
{
    /// <summary>Most objects that are looked at. The rest of a larger state is not searched.</summary>
    private const int ObjectsMax = 100_000;

    private const BindingFlags OwnFields =
        BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic | BindingFlags.DeclaredOnly;

    /// <summary>Describes the first such collection; null if there is none.</summary>
    public static string? Find(object state)
    {
        HashSet<object> seen = new(ReferenceEqualityComparer.Instance);
        Queue<(object? Value, string Field)> queue = new([(state, "")]);
        while (seen.Count < ObjectsMax && queue.TryDequeue(out (object? Value, string Field) next))
        {
            if (next.Value is null or string or Delegate || next.Value.GetType().IsPrimitive || !seen.Add(next.Value))
                continue;
            if (ComparesByCulture(next.Value) && Sensitive(KeysOf(next.Value)) is { } keys)
                return $"{next.Field} compares strings by the culture of the machine; it holds {keys}";
            foreach ((object?, string) part in PartsOf(next.Value, next.Field).Take(ObjectsMax))
                queue.Enqueue(part);
        }
        return null;
    }

    private static IEnumerable<(object? Value, string Field)> PartsOf(object value, string field)
    {
        Type type = value.GetType();
        bool isPair = type.IsGenericType && type.GetGenericTypeDefinition() == typeof(KeyValuePair<,>);
        if (value is IEnumerable items && (type.IsArray || IsCollection(type)))
        {
            return type.GetElementType() is { IsPrimitive: true }
                ? []
                : items.Cast<object?>().Select(one => (one, field));
        }
        List<(object?, string)> parts = [];
        // The fields of other library types lead to loggers and services, not to state.
        for (Type? at = type; at is not null && (isPair || !IsLibrary(at)); at = at.BaseType)
        {
            parts.AddRange(at.GetFields(OwnFields).Select(
                one => (one.GetValue(value), isPair ? field : $"{at.Name}.{one.Name}")));
        }
        return parts;
    }

    // Not structs: a default ImmutableArray cannot be enumerated.
    private static bool IsCollection(Type type) =>
        type.IsClass && type.Namespace?.StartsWith("System.Collections", StringComparison.Ordinal) == true;

    private static bool IsLibrary(Type type) => type.Namespace?.Split('.') is ["System" or "Microsoft", ..];

    private static bool ComparesByCulture(object value)
    {
        Type type = value.GetType();
        if (!IsCollection(type) || !type.Name.Contains("Sorted", StringComparison.Ordinal))
            return false;
        object? comparer = (type.GetProperty("Comparer") ?? type.GetProperty("KeyComparer"))?.GetValue(value);
        return ReferenceEquals(comparer, Comparer<string>.Default)
            || (comparer is StringComparer named
                && StringComparer.IsWellKnownCultureAwareComparer(named, out _, out _));
    }

    private static string[] KeysOf(object collection) =>
    [
        .. ((collection as IDictionary)?.Keys ?? (IEnumerable)collection).OfType<string>()
            .Order(StringComparer.Ordinal),
    ];

    // Cultures agree with the ordinal order only on ASCII that case and punctuation do not decide.
    private static string? Sensitive(string[] keys)
    {
        if (Array.Find(keys, key => key.Any(letter => letter is < ' ' or > '~')) is { } foreign)
            return $"'{foreign}'";
        for (int i = 1; i < keys.Length; i++)
        {
            if (string.CompareOrdinal(Fold(keys[i - 1]), Fold(keys[i])) >= 0)
                return $"'{keys[i - 1]}' and '{keys[i]}'";
        }
        return null;
    }

    private static string Fold(string key) =>
        string.Concat(key.Select(letter => char.IsAsciiLetterOrDigit(letter) ? char.ToLowerInvariant(letter) : ' '));
}
