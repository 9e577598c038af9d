using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Reads and edits the flags that the operator has given, and divides them among the servers.</summary>
internal static class FlagList
{
    /// <summary>Gives any flag to the Loggers, as in <c>-logger-keep</c>.</summary>
    public const string LoggerPrefix = "logger-";

    private static readonly string[] SharedSwitches = ["insecure", "chaos", "auth"];
    private static readonly string[] SharedValues =
        ["keyring", "zmq", "logformat", "tls-cert", "tls-key", "tls-client-ca", "http-origin"];
    private static readonly string[] OnlyOfLoggers =
        ["nice", "format", "flushpause", "upstream", "newrecord", "unattended"];

    public static bool Has(IReadOnlyList<string> flags, string name) => Named(flags, name).Any();

    /// <summary>Whether any server of this release has such a flag.</summary>
    public static bool IsKnown(string name) =>
        ServerHelp.OfReplica.Concat(ServerHelp.OfLogger).Any(group => group.Names.Contains($"-{Unprefixed(name)}"));

    /// <summary>Whether a switch is given and not turned off.</summary>
    public static bool IsOn(IReadOnlyList<string> flags, string name) => Named(flags, name).FirstOrDefault() switch
    {
        null => false,
        { Attached: { } value } => Flag.ParseSwitch($"-{name}", value),
        { Value: var next } => !bool.TryParse(next, out bool isOn) || isOn,
    };

    public static string? ValueOf(IReadOnlyList<string> flags, string name) => ValuesOf(flags, name).FirstOrDefault();

    /// <summary>All values of a flag that may be repeated.</summary>
    public static IEnumerable<string> ValuesOf(IReadOnlyList<string> flags, string name) =>
        Named(flags, name).Select(flag => flag.Value).OfType<string>();

    public static List<string> ForNodes(IReadOnlyList<string> flags) =>
        [.. Split(flags).Where(flag => !flag.IsForLoggers).SelectMany(flag => flag.Words)];

    /// <summary>The Loggers' own flags, and those that they share with the nodes unless they have their own.</summary>
    public static List<string> ForLoggers(IReadOnlyList<string> flags)
    {
        bool IsShared(string name) => !Has(flags, LoggerPrefix + name);
        return
        [
            .. SharedSwitches.Where(name => IsShared(name) && IsOn(flags, name)).Select(name => $"-{name}"),
            .. IsShared("auth") && Has(flags, "auth") && !IsOn(flags, "auth") ? ["-auth=false"] : (string[])[],
            .. SharedValues.Where(IsShared).SelectMany(name => ValuesOf(flags, name).Select(one => $"-{name}={one}")),
            .. Split(flags).Where(flag => flag.IsForLoggers).SelectMany(flag => flag.Joined(Unprefixed(flag.Name))),
        ];
    }

    public static List<string> Without(IReadOnlyList<string> flags, params IEnumerable<string> names) =>
        [.. Split(flags).Where(flag => !names.Select(Canonical).Contains(flag.Name)).SelectMany(flag => flag.Words)];

    /// <summary>Migrates the flags of a plan of 0.12.0 or earlier, whose servers could use libzmq.</summary>
    public static List<string> WithoutNativeDriver(IReadOnlyList<string> flags) =>
    [
        .. Split(flags).Where(flag => (Unprefixed(flag.Name), flag.Value) != ("zmq", "native"))
            .SelectMany(flag => flag.Words),
    ];

    /// <summary>The flags with some of them added, or given other values.</summary>
    public static List<string> With(IReadOnlyList<string> flags, IReadOnlyList<string> changes) =>
        [.. Without(flags, Split(changes).Select(flag => flag.Name)), .. changes];

    /// <summary>The flags that one list has and another lacks, without their values.</summary>
    public static string[] Dropped(IReadOnlyList<string> before, IReadOnlyList<string> after) =>
        [.. Split(before).Where(flag => !Has(after, flag.Name)).Select(flag => $"-{flag.Name}").Distinct()];

    private static IEnumerable<GivenFlag> Named(IReadOnlyList<string> flags, string name) =>
        Split(flags).Where(flag => flag.Name == Canonical(name));

    private static List<GivenFlag> Split(IReadOnlyList<string> words)
    {
        List<GivenFlag> flags = [];
        foreach (string word in words)
        {
            string[] parts = word.TrimStart('-').Split(['=', ':'], 2);
            bool isFlag = word.StartsWith('-') && char.IsLetter(parts[0].FirstOrDefault());
            if (isFlag || flags.Count == 0)
                flags.Add(new GivenFlag(Canonical(parts[0]), parts.ElementAtOrDefault(1), [word]));
            else
                flags[^1].Words.Add(word);
        }
        return flags;
    }

    private static bool IsOfBucket(string name) => name.Split('-')[0] == "bucket";

    private static bool IsOnlyOfLoggers(string name) => IsOfBucket(name) || OnlyOfLoggers.Contains(name);

    private static string Unprefixed(string name) =>
        name.StartsWith(LoggerPrefix, StringComparison.Ordinal) ? name[LoggerPrefix.Length..] : name;

    // -nice and -logger-nice are one flag, but -keep and -logger-keep are two.
    private static string Canonical(string name) => IsOnlyOfLoggers(Unprefixed(name)) ? Unprefixed(name) : name;

    private sealed record GivenFlag(string Name, string? Attached, List<string> Words)
    {
        public string? Value => Attached ?? Words.ElementAtOrDefault(1);

        public bool IsForLoggers => IsOnlyOfLoggers(Name) || Unprefixed(Name) != Name;

        // Stray words after the value stay, so that the server refuses them.
        public IEnumerable<string> Joined(string name) =>
            [Value is null ? $"-{name}" : $"-{name}={Value}", .. Words.Skip(Attached is null ? 2 : 1)];
    }
}
