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
    /// <summary>The variable of a replica's <c>-logfolder</c>.</summary>
    public const string ReplicaLogFolder = "CHORUS_REPLICA_LOGFOLDER";

    private const string LoggerLogFolder = "CHORUS_LOGFOLDER";
    private const string Prefix = "CHORUS_";

    private static readonly string[] WithoutFlag = [FileLock.Variable];

    // Each belongs to one program of Chorus, and is close to a variable of another. A test keeps the list complete.
    private static readonly string[] OfOtherPrograms =
    [
        "CHORUS_BUCKET_BASE", "CHORUS_BUCKET_CACHE", "CHORUS_BUCKET_EVERY", "CHORUS_BUCKET_KEEP", "CHORUS_DEEP",
        "CHORUS_HJOIN", "CHORUS_HRECOV", "CHORUS_INSECURE", "CHORUS_LOGFORMAT", "CHORUS_LOGGER_ENV",
        "CHORUS_LOGGER_KEEP", "CHORUS_MS", "CHORUS_RECOV", "CHORUS_SEED", "CHORUS_SHARDS", "CHORUS_SHARED",
    ];

    /// <summary>The names of the variables of this process.</summary>
    public static IEnumerable<string> OfProcess => Environment.GetEnvironmentVariables().Keys.Cast<string>();

    /// <summary>A sentence for each such variable of this process.</summary>
    public static IReadOnlyList<string> Find(Command command) => Find(command, OfProcess);

    /// <summary>A sentence for each such variable among some names.</summary>
    public static IReadOnlyList<string> Find(Command command, IEnumerable<string> names)
    {
        IEnumerable<Option> inherited = RootOf(command).Options.Where(option => option.Recursive);
        string[] known = [.. VariablesOf(command.Options.Concat(inherited)), .. WithoutFlag];
        StringComparer comparer =
            OperatingSystem.IsWindows() ? StringComparer.OrdinalIgnoreCase : StringComparer.Ordinal;
        return
        [
            .. from name in names.Except([.. known, .. OfOtherPrograms], comparer).Order(StringComparer.Ordinal)
               where name.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase)
               let meant = MeantBy(name, known)
               where meant is not null
               select $"the variable {CommandErrors.Printable(name)} has no effect; did you mean {meant}?",
        ];
    }

    /// <summary>The variables of a command, and of all below it.</summary>
    public static IEnumerable<string> VariablesOf(Command command) =>
        VariablesOf(command.Options).Concat(command.Subcommands.SelectMany(VariablesOf));

    private static IEnumerable<string> VariablesOf(IEnumerable<Option> options) =>
        options.OfType<IFlag>().Select(flag => flag.Variable);

    private static Command RootOf(Command command) =>
        command.Parents.OfType<Command>().FirstOrDefault() is { } parent ? RootOf(parent) : command;

    private static string? MeantBy(string name, string[] known)
    {
        if (name == LoggerLogFolder && known.Contains(ReplicaLogFolder))
            return ReplicaLogFolder;
        return NearestName.Find(name[Prefix.Length..], known.Select(one => one[Prefix.Length..])) is { } nearest
            ? Prefix + nearest
            : null;
    }
}
