using System.CommandLine;
using System.Globalization;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Cluster;

/// <summary>
/// Reads flags without their environment variables. CHORUS_PORT, CHORUS_SERVERS and others configure servers and
/// loads, and must not change which cluster is started.
/// </summary>
internal static class ExplicitFlags
{
    /// <summary>The value on the command line; null if the flag is not there.</summary>
    public static string? Given(this ParseResult parsed, FlagOption<string?> flag) =>
        parsed.GetResult(flag) is not { Implicit: false } ? null
            : parsed.GetValue(flag) is { Length: > 0 } value ? value
            : throw ChorusException.Usage($"{flag.Name} needs a value: {flag.Name} {flag.HelpName}");

    public static int? Given(this ParseResult parsed, FlagOption<string?> flag, int min, int max) =>
        parsed.Given(flag) is { } text ? Integer(text, flag.Name, min, max) : null;

    public static int? GivenSeconds(this ParseResult parsed, FlagOption<string?> flag, int max) =>
        parsed.Given(flag) is { } text && TimeText.Duration(text)?.TotalSeconds is { } seconds && seconds <= max
            ? (int)Math.Ceiling(seconds)
            : parsed.Given(flag, 0, max);

    /// <summary>A path that holds in every working directory.</summary>
    public static string? FullPath(string? path, string folder) =>
        path is null ? null : Path.GetFullPath(path, folder);

    public static int Integer(string text, string name, int min, int max) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number)
            && number >= min && number <= max
            ? number
            : throw ChorusException.Usage($"{name} must be an integer from {min} to {max}, not '{text}'");
}
