using System.CommandLine;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Toml;

namespace Chorus.Common.Hosting;

/// <summary>
/// Entry of every executable: reads the flags, runs the command, turns whatever goes wrong into one line on
/// standard error and an exit code. Ctrl-C and SIGTERM ask the command to stop; the second one ends the
/// process.
/// </summary>
internal static class CommandHost
{
    private const string OutputFlag = "-o";

    /// <summary>
    /// Says what a command does; it may run as long as it likes and should watch the token.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="action">Returns the exit code; may throw anything.</param>
    public static void SetAction(this Command command, Func<ParseResult, CancellationToken, int> action) =>
        command.SetAction((parsed, stop) => Task.FromResult(action(parsed, stop)));

    /// <summary>Whether the flag <c>-o</c> of a command, or its variable, asks for JSON.</summary>
    public static bool WantsJson(ParseResult parsed)
    {
        Option? option = parsed.CommandResult.Command.Options.FirstOrDefault(option => option.Name == OutputFlag);
        if (option is null)
            return false;
        string? form = parsed.GetResult(option) is { Implicit: false } result
            ? result.Tokens.LastOrDefault()?.Value
            : Flag.FromVariable(parsed.RootCommandResult, Flag.VariableOf(OutputFlag.TrimStart('-')));
        return form is "json" or "ndjson";
    }

    /// <summary>Runs a command line.</summary>
    /// <param name="root">The commands and flags.</param>
    /// <param name="args">What the process was given.</param>
    /// <param name="asJson">Whether errors are to be JSON; null: never.</param>
    /// <param name="prepare">Gets a valid command line before its command runs.</param>
    /// <returns>The exit code: one of <see cref="ExitCodes"/>.</returns>
    public static int Run(
        RootCommand root, string[] args, Func<ParseResult, bool>? asJson = null, Action<ParseResult>? prepare = null)
    {
        StandardStreams.Prepare();
        return Run(root, ProcessArguments.Read(args), Console.Out, Console.Error, asJson, ownsProcess: true, prepare);
    }

    internal static int Run(
        RootCommand root, string[] args, TextWriter output, TextWriter error, Func<ParseResult, bool>? asJson = null,
        bool ownsProcess = false, Action<ParseResult>? prepare = null)
    {
        CommandHelp.Install(root, output);
        FlagOption<ZmqLibrary?> zmq = ZmqFlag.AddTo(root);
        KeyringFlags keys = KeyringFlags.AddTo(root);
        CommandWords words = CommandWords.Read(root, args);
        // A mistyped flag must not be read as its first letters, and a value may begin with an at sign.
        var parsed = root.Parse(
            words.Ordered, new ParserConfiguration { EnablePosixBundling = false, ResponseFileTokenReplacer = null });
        bool json = asJson is not null && asJson(parsed);
        using var signals = new StopSignals();
        if (ownsProcess)
            StopSignals.OfProcess = signals;
        try
        {
            if (parsed.Action is not { ClearsParseErrors: true })
            {
                Check(parsed, words.Error);
                if (parsed.GetValue(zmq) is { } library)
                    ZeroMq.Choose(library);
                keys.Apply(parsed);
                prepare?.Invoke(parsed);
            }
            int code = Invoke(parsed, signals.Token);
            return signals.IsInterrupted && code == ExitCodes.Ok ? ExitCodes.Interrupted : code;
        }
        catch (Exception exception)
        {
            ChorusException known = CommandErrors.Explain(exception);
            if (ownsProcess && JournalLine.IsWanted)
                error.Write(JournalLine.ErrorPrefix);
            CommandErrors.Write(error, known, json);
            if (known.Code == CommandErrors.UnexpectedCode && known.InnerException is { } cause)
                error.WriteLine(cause);
            return known.ExitCode;
        }
    }

    /// <summary>Whether every word that looks like a flag is a well-formed flag of these commands.</summary>
    internal static bool KnowsAllFlags(RootCommand root, string[] args)
    {
        var common = new RootCommand();
        ZmqFlag.AddTo(common);
        KeyringFlags.AddTo(common);
        return CommandWords.KnowsAllFlags(root, common, args);
    }

    private static int Invoke(ParseResult parsed, CancellationToken stop) => parsed.Action switch
    {
        AsynchronousCommandLineAction action => action.InvokeAsync(parsed, stop).GetAwaiter().GetResult(),
        SynchronousCommandLineAction action => action.Invoke(parsed),
        _ => throw ChorusException.Usage("no command given", HelpHint(parsed)),
    };

    private static void Check(ParseResult parsed, ChorusException? wrongValue)
    {
        if (wrongValue is not null)
            throw ChorusException.Usage(CommandErrors.Sentences(wrongValue), HelpHint(parsed));
        CheckArguments(parsed);
        if (parsed.Errors.Count > 0)
            throw Explain(parsed);
        CheckRequired(parsed);
        CheckText(parsed);
    }

    // System.CommandLine takes a flag that it does not know for an argument, where a command has any.
    private static void CheckArguments(ParseResult parsed)
    {
        HashSet<Token> unmarked = new(
            parsed.Tokens.TakeWhile(token => token.Type != TokenType.DoubleDash), ReferenceEqualityComparer.Instance);
        Token? flag = parsed.CommandResult.Children.OfType<ArgumentResult>().SelectMany(argument => argument.Tokens)
            .FirstOrDefault(token => CommandWords.IsFlag(token.Value) && unmarked.Contains(token));
        if (flag is not null)
            throw ExplainToken(parsed, parsed.CommandResult.Command, flag.Value);
    }

    // Keys and values are arguments, and may be any bytes. On their way to a file's name, a node's or an address, bytes
    // that are no text would be replaced.
    private static void CheckText(ParseResult parsed)
    {
        foreach (OptionResult option in parsed.CommandResult.Children.OfType<OptionResult>())
        {
            if (option.Tokens.FirstOrDefault(token => !ByteText.IsText(token.Value)) is { } token)
            {
                throw ChorusException.Usage(
                    $"{option.Option.Name}: '{ByteText.Show(token.Value)}' is not valid UTF-8",
                    "Write it in UTF-8");
            }
        }
    }

    // System.CommandLine takes a flag with a default for given, even where that default is "nothing".
    private static void CheckRequired(ParseResult parsed)
    {
        foreach (Option option in parsed.CommandResult.Command.Options.Where(option => option.Required))
        {
            bool isGiven = parsed.GetResult(option) is { Implicit: false };
            if (!isGiven && option is IFlag flag && Flag.FromVariable(parsed.RootCommandResult, flag.Variable) is null)
            {
                throw ChorusException.Usage(
                    $"{option.Name} is missing: {option.Name} {option.HelpName}", HelpHint(parsed));
            }
        }
    }

    private static ChorusException Explain(ParseResult parsed)
    {
        // A required flag is missed only because of the typo in it: so the typo first.
        Command command = parsed.CommandResult.Command;
        if (parsed.UnmatchedTokens is [var token, ..])
            return ExplainToken(parsed, command, token);
        ParseError error = parsed.Errors[0];
        string message = error.SymbolResult switch
        {
            OptionResult { Tokens.Count: 0, Implicit: false } option => NeedsValue(option.Option),
            ArgumentResult { Tokens.Count: 0, Parent: OptionResult { Implicit: false } option } =>
                NeedsValue(option.Option),
            OptionResult { IdentifierTokenCount: > 1, Option.Arity.MaximumNumberOfValues: 1 } option =>
                $"{option.Option.Name} is given {option.IdentifierTokenCount} times",
            CommandResult when command.Action is null && command.Subcommands.Count > 0 =>
                $"a command is missing: {string.Join(", ", Names(command.Subcommands))}",
            _ => error.Message,
        };
        return ChorusException.Usage(message, HelpHint(parsed));
    }

    private static ChorusException ExplainToken(ParseResult parsed, Command command, string token)
    {
        bool isFlag = token.Length > 1 && token[0] == '-';
        string name = isFlag ? token.Split('=', ':')[0] : token;
        IEnumerable<string> known = isFlag ? FlagNames(parsed) : Names(command.Subcommands);
        // Hyphens do not count as letters in common.
        string? nearest = NearestName.Find(name.TrimStart('-'), known.Select(flag => flag.TrimStart('-')));
        string what = isFlag ? $"unknown flag '{name}'"
            : command.Subcommands.Count > 0 ? $"unknown command '{name}'"
            : $"unexpected argument '{name}'";
        if (!isFlag && nearest is null && RelatedCommands(command, name) is { Length: > 0 } related)
            return ChorusException.Usage($"{what}; did you mean {string.Join(" or ", related)}?", HelpHint(parsed));
        string message = nearest is null ? what : $"{what}; did you mean '{(isFlag ? "-" : "")}{nearest}'?";
        string hint = isFlag && MayBeData(parsed, token)
            ? $"Write -- before an argument that begins with a hyphen. {HelpHint(parsed)}"
            : HelpHint(parsed);
        return ChorusException.Usage(message, hint);
    }

    // Whether the command would be complete with this word as an argument that can begin with a hyphen. Names cannot.
    private static bool MayBeData(ParseResult parsed, string word) => parsed.UnmatchedTokens.Count == 0
        && parsed.CommandResult.Children.OfType<ArgumentResult>().Any(argument =>
            argument.Argument.Name is not ("TOPIC" or "NAME" or "ID")
            && argument.Tokens.Any(token => token.Value == word));

    private static string[] RelatedCommands(Command command, string name) =>
        CommandHelp.SuggestionFor(command, name) is { } suggested
            ? [$"'{suggested}'", .. NestedCommands(command, name)]
            : NestedCommands(command, name);

    private static string[] NestedCommands(Command command, string name) =>
    [
        .. from parent in command.Subcommands
           where parent.Subcommands.Any(child => child.Name == name || child.Aliases.Contains(name))
           select $"'{parent.Name} {name}'",
    ];

    private static string NeedsValue(Option option) =>
        $"{option.Name} needs a value: {option.Name} {option.HelpName}";

    // Of the commands above, a program's own flags mean something without a command only.
    private static IEnumerable<string> FlagNames(ParseResult parsed)
    {
        for (SymbolResult? at = parsed.CommandResult; at is not null; at = at.Parent)
        {
            bool isOwn = at == parsed.CommandResult;
            foreach (Option option in ((CommandResult)at).Command.Options)
            {
                if (!option.Hidden && (isOwn || option.Recursive))
                    yield return option.Name;
            }
        }
    }

    private static IEnumerable<string> Names(IEnumerable<Command> commands) =>
        commands.Where(command => !command.Hidden).Select(command => command.Name);

    private static string HelpHint(ParseResult parsed)
    {
        var path = new List<string>();
        for (SymbolResult? at = parsed.CommandResult; at is CommandResult command; at = at.Parent)
            path.Insert(0, command.Command.Name);
        return $"See {string.Join(' ', path)} -help";
    }
}
