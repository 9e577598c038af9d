using System.CommandLine;
using System.CommandLine.Parsing;
using System.Globalization;
using System.Numerics;
using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;

namespace Chorus.Common.Hosting;

/// <summary>
/// Makes flags that are written <c>-id x</c>, <c>-id=x</c>, <c>--id x</c> or <c>--id=x</c>. What the command
/// line does not give comes from the environment (<c>CHORUS_ID</c>), and then from the default.
/// </summary>
internal static class Flag
{
    internal const string SecondsCure = "Write seconds, or a duration such as 500ms or 1h30m";

    private static readonly ConditionalWeakTable<Command, Func<string, string?>> VariablesOf = [];

    /// <summary>A flag with a text.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for the value in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="whenAbsent">The default.</param>
    public static FlagOption<string?> Text(string name, string valueName, string help, string? whenAbsent = null) =>
        Value<string?>(name, valueName, help, text => text, whenAbsent, whenAbsent);

    /// <summary>A flag that is on when it is given: <c>-inmem</c>, also <c>-inmem=false</c>.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    public static FlagOption<bool> Switch(string name, string help) => new(name)
    {
        Description = help,
        Arity = ArgumentArity.ZeroOrOne,
        CustomParser = result => Read(
            result, () => result.Tokens.Count == 0 || ParseSwitch("-" + name, result.Tokens[0].Value)),
        DefaultValueFactory = result => Read(
            result, () => FromVariable(result, VariableOf(name)) is { } text && ParseSwitch(VariableOf(name), text)),
    };

    /// <summary>A flag with a whole number within limits.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for the value in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="whenAbsent">The default.</param>
    /// <param name="min">Smallest value.</param>
    /// <param name="max">Largest value.</param>
    public static FlagOption<int> Integer(
        string name, string valueName, string help, int whenAbsent, int min, int max) => Value(
            name,
            valueName,
            help,
            text => ParseInteger(name, text, min, max),
            whenAbsent,
            whenAbsent.ToString(CultureInfo.InvariantCulture));

    /// <summary>Reads the value of such a flag.</summary>
    internal static int ParseInteger(string name, string text, int min, int max) =>
        int.TryParse(text, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out int number)
        && number >= min && number <= max
            ? number
            : throw ChorusException.Usage($"-{name}: '{text}' is not a number from {min} to {max}");

    /// <summary>A flag with a number within limits; also written as <c>1e6</c>.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for the value in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="whenAbsent">The default.</param>
    /// <param name="min">Smallest value.</param>
    /// <param name="max">Largest value.</param>
    public static FlagOption<T> Number<T>(string name, string valueName, string help, T whenAbsent, T min, T max)
        where T : struct, INumber<T> => Value(
            name,
            valueName,
            help,
            text => ParseNumber("-" + name, text, min, max),
            whenAbsent,
            string.Create(CultureInfo.InvariantCulture, $"{whenAbsent}"));

    /// <summary>A flag with a number of seconds within limits; also written as <c>1h30m</c>.</summary>
    internal static FlagOption<double> Seconds(string name, string help, double whenAbsent, double min, double max) =>
        Value(
            name, "SECONDS", help, text => Within(name, text, TimeText.Seconds(text), min, max, SecondsCure),
            whenAbsent, whenAbsent.ToString(CultureInfo.InvariantCulture));

    /// <summary>A flag with a whole number of milliseconds within limits; also written as <c>1.5s</c>.</summary>
    internal static FlagOption<int> Milliseconds(string name, string help, int whenAbsent, int min, int max) => Value(
        name, "MS", help,
        text => (int)Within(name, text, TimeText.Milliseconds(text), min, max, "Write whole milliseconds"),
        whenAbsent, whenAbsent.ToString(CultureInfo.InvariantCulture));

    /// <summary>Whether the command line or its variable gives a flag.</summary>
    internal static bool IsGiven<T>(this ParseResult parsed, FlagOption<T> flag) =>
        parsed.GetResult(flag) is { Implicit: false } || FromVariable(parsed.CommandResult, flag.Variable) is not null;

    /// <summary>Reads a switch. Its variable yields to the opposite switch on the command line.</summary>
    internal static bool IsOnUnless(this ParseResult parsed, FlagOption<bool> flag, FlagOption<bool> opposite) =>
        parsed.GetValue(flag) && (parsed.GetResult(flag) is { Implicit: false }
            || parsed.GetResult(opposite) is not { Implicit: false } || !parsed.GetValue(opposite));

    /// <summary>Reads the value of a flag with a number.</summary>
    /// <param name="flag">Its name, for the error.</param>
    /// <param name="text">Also <c>1e6</c>.</param>
    /// <param name="min">Smallest value.</param>
    /// <param name="max">Largest value.</param>
    /// <exception cref="ChorusException">It is none, or out of range.</exception>
    public static T ParseNumber<T>(string flag, string text, T min, T max)
        where T : struct, INumber<T> =>
        T.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out T number)
            && number >= min && number <= max
            ? number
            : throw ChorusException.Usage(string.Create(
                CultureInfo.InvariantCulture, $"{flag}: '{text}' is not a number from {min} to {max}"));

    /// <summary>A flag with the path of a file or a folder, which an empty text is not.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for the value in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    public static FlagOption<string?> Path(string name, string valueName, string help) => Value<string?>(
        name,
        valueName,
        help,
        text => text.Length > 0 ? text : throw ChorusException.Usage($"-{name} is missing: its value is empty"),
        null,
        null);

    /// <summary>A flag with several values, with commas between them.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for the values in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="parse">Reads one value; throws <see cref="ChorusException"/> where it makes no
    /// sense.</param>
    /// <param name="whenAbsent">The default as one would write it; null: no value.</param>
    public static FlagOption<IReadOnlyList<T>> CommaList<T>(
        string name, string valueName, string help, Func<string, T> parse, string? whenAbsent = null)
    {
        IReadOnlyList<T> ParseAll(string text) => [.. Split(text).Select(parse)];
        return Value(name, valueName, help, ParseAll, whenAbsent is null ? [] : ParseAll(whenAbsent), whenAbsent);
    }

    /// <summary>A flag with several endpoints, with commas between them.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    public static FlagOption<IReadOnlyList<HostEndpoint>> Endpoints(string name, string help) =>
        CommaList(name, "HOST:PORT,...", help, text => HostEndpoint.Parse(text, "-" + name));

    /// <summary>A flag with a value of any type.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for the value in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="parse">Reads the value; throws <see cref="ChorusException"/> where it makes no
    /// sense.</param>
    /// <param name="whenAbsent">The default.</param>
    /// <param name="defaultText">The default in words, for the help; null: none.</param>
    /// <param name="variable">Its variable, if the usual one means something else to another server.</param>
    public static FlagOption<T> Value<T>(
        string name, string valueName, string help, Func<string, T> parse, T whenAbsent, string? defaultText,
        string? variable = null) =>
        new(name)
        {
            Variable = variable ??= VariableOf(name),
            Description = help,
            HelpName = valueName,
            DefaultText = defaultText,
            Arity = ArgumentArity.ExactlyOne,
            CustomParser = result => Read(result, () => parse(result.Tokens[0].Value)),
            DefaultValueFactory = result => Read(
                result, () => FromVariable(result, variable) is { } text ? parse(text) : whenAbsent, variable),
        };

    /// <summary>
    /// A flag that may be given many times; its variable holds values with commas between them.
    /// </summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="valueName">Stands for one value in the help, in capitals.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="parse">Reads one value; throws <see cref="ChorusException"/> where it makes no
    /// sense.</param>
    public static FlagOption<IReadOnlyList<T>> List<T>(
        string name, string valueName, string help, Func<string, T> parse) =>
        new(name)
        {
            Description = help,
            HelpName = valueName,
            Arity = ArgumentArity.OneOrMore,
            AllowMultipleArgumentsPerToken = false,
            CustomParser = result => Read<IReadOnlyList<T>>(
                result, () => [.. result.Tokens.Select(token => parse(token.Value))]),
            DefaultValueFactory = result => Read<IReadOnlyList<T>>(
                result, () => [.. Split(FromVariable(result, VariableOf(name))).Select(parse)], VariableOf(name)),
        };

    /// <summary>A flag with an endpoint: <c>:port</c> or <c>host:port</c>.</summary>
    /// <param name="name">Without hyphens.</param>
    /// <param name="help">One sentence, lower case, without a full stop.</param>
    /// <param name="whenAbsent">The default as one would write it; null: none.</param>
    public static FlagOption<HostEndpoint?> Endpoint(string name, string help, string? whenAbsent = null) =>
        Value<HostEndpoint?>(
            name,
            "HOST:PORT",
            help,
            text => HostEndpoint.Parse(text, "-" + name),
            whenAbsent is null ? null : HostEndpoint.Parse(whenAbsent, "-" + name),
            whenAbsent);

    /// <summary>How a process writes its log: <c>-logformat</c>.</summary>
    public static FlagOption<LogForm> LogFormat() => Value(
        "logformat", "text|json", "format of the log, on standard error and in files",
        text => text switch
        {
            "text" => LogForm.Text,
            "json" => LogForm.Json,
            _ => throw ChorusException.Usage($"-logformat: unknown format '{text}'", "Use text or json"),
        },
        LogForm.Text, "text");

    /// <summary>Says that a command cannot do without a flag, or its variable.</summary>
    public static FlagOption<T> AsRequired<T>(this FlagOption<T> flag)
    {
        flag.Required = true;
        return flag;
    }

    /// <summary>Ignores the flag's variable, which means something else to another command or program.</summary>
    internal static FlagOption<T> WithoutVariable<T>(this FlagOption<T> flag) => flag.WithVariableIf(_ => false);

    /// <summary>Shares the flag's variable with a flag of another meaning, whose values have another form.</summary>
    /// <param name="flag">The flag.</param>
    /// <param name="isOwn">Whether a value is meant for this flag.</param>
    internal static FlagOption<T> WithVariableIf<T>(this FlagOption<T> flag, Func<string, bool> isOwn)
    {
        flag.VariableFilter = (text, _) => isOwn(text);
        return flag;
    }

    /// <summary>Ignores the flag's variable when the command line has a flag that asks for something else.</summary>
    internal static FlagOption<T> WithVariableUnlessGiven<T>(this FlagOption<T> flag, params string[] others)
    {
        flag.VariableFilter = (_, command) => !command.Children.OfType<OptionResult>()
            .Any(given => !given.Implicit && others.Contains(given.Option.Name));
        return flag;
    }

    /// <summary>Whether a value is a number, by which <see cref="WithVariableIf"/> can tell meanings apart.</summary>
    internal static bool IsNumber(string text) =>
        double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out _);

    /// <summary>Environment variable of a flag.</summary>
    /// <param name="name">Without hyphens.</param>
    public static string VariableOf(string name) =>
        "CHORUS_" + name.ToUpperInvariant().Replace('-', '_');

    /// <summary>Has the flags of a program look up their variables elsewhere than in the environment.</summary>
    internal static void SetVariables(RootCommand root, Func<string, string?> variable) =>
        VariablesOf.AddOrUpdate(root, variable);

    /// <summary>What the environment says; null where it says nothing.</summary>
    /// <param name="at">Any part of what was parsed.</param>
    /// <param name="variable">Name of the variable.</param>
    internal static string? FromVariable(SymbolResult at, string variable)
    {
        var option = at.Parent as OptionResult;
        while (at.Parent is { } parent)
            at = parent;
        string? text = at is CommandResult root && VariablesOf.TryGetValue(root.Command, out var lookUp)
            ? lookUp(variable)
            : Environment.GetEnvironmentVariable(variable);
        if (text is not { Length: > 0 })
            return null;
        return option is { Option: IFlag flag, Parent: CommandResult command } && !flag.TakesVariable(text, command)
            ? null
            : text;
    }

    private static double Within(string name, string text, double? number, double min, double max, string cure) =>
        number >= min && number <= max ? number.Value : throw ChorusException.Usage(
            string.Create(CultureInfo.InvariantCulture, $"-{name}: '{text}' is not a number from {min} to {max}"),
            number is null ? cure : "");

    private static string[] Split(string? list) => list?.Split(',', StringSplitOptions.TrimEntries) ?? [];

    /// <summary>Reads the value of a flag that is on or off.</summary>
    /// <exception cref="ChorusException">It is neither.</exception>
    internal static bool ParseSwitch(string name, string text) => text.ToLowerInvariant() switch
    {
        "true" or "1" or "on" or "yes" => true,
        "false" or "0" or "off" or "no" => false,
        _ => throw ChorusException.Usage($"{name}: '{text}' is neither true nor false"),
    };

    private static T Read<T>(ArgumentResult result, Func<T> read, string? variable = null)
    {
        try
        {
            return read();
        }
        catch (ChorusException error)
        {
            string origin = variable is null ? "" : $" The value comes from the variable {variable}.";
            result.AddError(CommandErrors.Sentences(error) + origin);
            return default!;
        }
    }
}

/// <summary>A flag as System.CommandLine knows it, with what the help says about it.</summary>
/// <typeparam name="T">Type of its value.</typeparam>
internal sealed class FlagOption<T> : Option<T>, IFlag
{
    internal FlagOption(string name)
        : base("-" + name, "--" + name) => Variable = Flag.VariableOf(name);

    /// <summary>Environment variable that stands in where the flag is not given.</summary>
    public string Variable { get; init; }

    /// <summary>The default in words; null: none.</summary>
    public string? DefaultText { get; init; }

    /// <summary>Whether a value of the variable applies to a command line; null: always.</summary>
    internal Func<string, CommandResult, bool>? VariableFilter { get; set; }

    bool IFlag.TakesVariable(string text, CommandResult command) => VariableFilter?.Invoke(text, command) ?? true;
}

/// <summary>What the help says about a flag beside its description, whatever the type of its value.</summary>
internal interface IFlag
{
    /// <summary>Environment variable that stands in where the flag is not given.</summary>
    string Variable { get; }

    /// <summary>The default in words; null: none.</summary>
    string? DefaultText { get; }

    /// <summary>Whether a value of the variable applies to a command line.</summary>
    bool TakesVariable(string text, CommandResult command);
}
