using System.Reflection;

namespace Chorus.Simulation.Mutation;

/// <summary>
/// The switches that the patches in <c>tests/Mutants</c> add to the product: the fields of the classes whose names end
/// in "Mutants". A build without those patches has none. They are static, so a process can do only one run at a time.
/// </summary>
internal static class MutantSwitches
{
    private static readonly Dictionary<string, FieldInfo> Fields = typeof(MutantSwitches).Assembly
        .GetReferencedAssemblies()
        .Where(assembly => assembly.Name!.StartsWith("Chorus.", StringComparison.Ordinal))
        .SelectMany(assembly => Assembly.Load(assembly).GetTypes())
        .Where(type => type.Name.EndsWith("Mutants", StringComparison.Ordinal))
        .SelectMany(type => type.GetFields(BindingFlags.Static | BindingFlags.Public))
        .ToDictionary(field => field.Name);

    public static IReadOnlyList<string> Names { get; } = [.. Fields.Keys.Order(StringComparer.Ordinal)];

    /// <summary>Turns these mutants on, and all others off.</summary>
    public static void Select(IReadOnlyCollection<string> mutants)
    {
        foreach ((string name, FieldInfo field) in Fields)
            field.SetValue(null, mutants.Contains(name));
    }
}
