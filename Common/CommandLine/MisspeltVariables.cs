using System.CommandLine;
using Chorus.Common.Log;
using Chorus.Common.Toml;

namespace Chorus.Common.Hosting;

/// <summary>
/// Finds variables of the environment that a program ignores, although they look like one of its own. That cannot be an
/// error, because programs share an environment.
/// </summary>
internal static class MisspeltVariables
{
    private const string Prefix = "CHORUS_";

    private static readonly string[] WithoutFlag = [FileLock.Variable];

    // Each belongs to one program of Chorus, and is close to a variable of another. A test keeps the list complete.
    private static readonly string[] OfOtherPrograms =
        ["CHORUS_DEEP", "CHORUS_HJOIN", "CHORUS_HRECOV", "CHORUS_MS", "CHORUS_RECOV", "CHORUS_SEED", "CHORUS_SHARED"];

    /// <summary>A sentence for each such variable of this process.</summary>
    public static IReadOnlyList<string> Find(Command command) =>
        Find(command, Environment.GetEnvironmentVariables().Keys.Cast<string>());

    /// <summary>A sentence for each such variable among some names.</summary>
    public static IReadOnlyList<string> Find(Command command, IEnumerable<string> names)
    {
        string[] known = [.. command.Options.OfType<IFlag>().Select(flag => flag.Variable), .. WithoutFlag];
        StringComparer comparer =
            OperatingSystem.IsWindows() ? StringComparer.OrdinalIgnoreCase : StringComparer.Ordinal;
        return
        [
            .. from name in names.Except([.. known, .. OfOtherPrograms], comparer).Order(StringComparer.Ordinal)
               where name.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase)
               let nearest = NearestName.Find(name[Prefix.Length..], known.Select(one => one[Prefix.Length..]))
               where nearest is not null
               select $"the variable {CommandErrors.Printable(name)} has no effect; did you mean {Prefix}{nearest}?",
        ];
    }
}
