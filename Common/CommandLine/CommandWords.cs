using System.CommandLine;
using Chorus.Raft;

namespace Chorus.Common.Hosting;

/// <summary>
/// Prepares the words of a command line for System.CommandLine, which passes over flags that stand before a command
/// and takes a flag for the value of the one before it. Here a flag counts wherever it stands: the command comes first,
/// then its flags and arguments in the order in which they were written.
/// </summary>
internal sealed class CommandWords
{
    private const string EndOfFlags = "--";

    private readonly Dictionary<string, Option> _flags = [];
    private readonly List<string> _commands = [];
    private readonly List<string> _others = [];

    private CommandWords(RootCommand root, string[] args, Command? common = null)
    {
        AddFlags(root);
        if (common is not null)
            AddFlags(common);
        Command command = root;
        bool isBeforeArguments = true;
        int arguments = 0;
        int at = 0;
        for (; at < args.Length && args[at] != EndOfFlags; at++)
        {
            string word = args[at];
            if (IsFlag(word))
            {
                // Whether the word behind an unknown flag is its value, nobody knows: what follows stays as it is.
                if (ReadFlag(args, ref at) is not { } flag)
                    break;
                // The version is the program's, whatever stands around it.
                if (flag is VersionOption)
                    isBeforeArguments = false;
            }
            else if (isBeforeArguments
                && command.Subcommands.FirstOrDefault(sub => sub.Name == word || sub.Aliases.Contains(word)) is { } sub)
            {
                command = sub;
                _commands.Add(word);
            }
            else
            {
                isBeforeArguments = false;
                arguments++;
                if (arguments == command.Arguments.Count && command.Arguments[^1] is ProgramArgument)
                {
                    RefuseOwnFlags(FlagsOf(root, command), args[(at + 1)..]);
                    _others.Add(EndOfFlags);
                    break;
                }
                _others.Add(word);
            }
        }
        _others.AddRange(args[at..]);
    }

    /// <summary>The words as System.CommandLine is to read them.</summary>
    public string[] Ordered => [.. _commands, .. _others];

    /// <summary>What is wrong with a flag's value; null: nothing.</summary>
    public ChorusException? Error { get; private set; }

    /// <summary>Reads what the process was given.</summary>
    public static CommandWords Read(RootCommand root, string[] args) => new(root, args);

    /// <summary>Whether these commands have every flag that is named, so that no other one could matter.</summary>
    /// <param name="root">The commands.</param>
    /// <param name="common">Has the flags that are added to every program.</param>
    /// <param name="args">What the process was given.</param>
    public static bool KnowsAllFlags(RootCommand root, Command common, string[] args)
    {
        CommandWords words = new(root, args, common);
        return words.Error is null
            && Array.TrueForAll(args, word => !IsFlag(word) || words._flags.ContainsKey(words.NameOf(word)));
    }

    /// <summary>Whether a word is a flag, known or not: a hyphen before a digit is a sign.</summary>
    public static bool IsFlag(string word) => word is ['-', not (>= '0' and <= '9'), ..];

    private static Option[] FlagsOf(RootCommand root, Command command) =>
        [.. command.Options, .. root.Options.Where(flag => flag.Recursive)];

    // Without -- before a program's name, a flag after it that we also have could be meant for either of us.
    private void RefuseOwnFlags(Option[] ours, string[] programWords)
    {
        bool HasName(string name) => ours.Any(flag => flag.Name == name || flag.Aliases.Contains(name));
        if (programWords.Select(NameOf).FirstOrDefault(name => name == EndOfFlags || HasName(name)) is not { } shared)
            return;
        Error ??= ChorusException.Usage(
            $"it is not clear whether '{shared}' is meant for the program that is to be run",
            "Write -- before the program's name, and Client's own flags before the --");
    }

    private void AddFlags(Command command)
    {
        foreach (Option option in command.Options)
        {
            foreach (string name in option.Aliases.Append(option.Name))
            {
                Check.That(
                    !_flags.TryGetValue(name, out Option? other) || NeedsValue(other) == NeedsValue(option),
                    "a flag has a value with all commands of a program, or with none");
                _flags[name] = option;
            }
        }
        foreach (Command sub in command.Subcommands)
            AddFlags(sub);
    }

    // Returns the flag at this place, having passed its value; null: there is no such flag.
    private Option? ReadFlag(string[] args, ref int at)
    {
        string word = args[at];
        string name = NameOf(word);
        int end = name.Length < word.Length ? name.Length : -1;
        if (!_flags.TryGetValue(name, out Option? flag))
            return null;
        if (flag is FlagOption<bool> && !NeedsValue(flag))
        {
            _others.Add(end < 0 ? word : $"{name}={SwitchValue(name, word[(end + 1)..])}");
            if (end < 0 && at + 1 < args.Length && bool.TryParse(args[at + 1], out _))
                _others.Add(args[++at]);
            return flag;
        }
        _others.Add(word);
        if (!NeedsValue(flag) || end >= 0 || at + 1 == args.Length || args[at + 1] == EndOfFlags)
            return flag;
        string value = args[++at];
        if (_flags.ContainsKey(NameOf(value)))
        {
            Error ??= ChorusException.Usage(
                $"{flag.Name} needs a value: {flag.Name} {flag.HelpName}, and the next word is '{value}'",
                $"Write {flag.Name}={value} if that is the value");
        }
        _others.Add(value);
        return flag;
    }

    private string NameOf(string word) =>
        !_flags.ContainsKey(word) && word.AsSpan().IndexOfAny('=', ':') is >= 0 and var end ? word[..end] : word;

    // System.CommandLine knows true and false, and takes any other word for an argument.
    private string SwitchValue(string name, string text)
    {
        try
        {
            return Flag.ParseSwitch(name, text) ? "true" : "false";
        }
        catch (ChorusException error)
        {
            Error ??= error;
            return "true";
        }
    }

    private static bool NeedsValue(Option option) => option.Arity.MinimumNumberOfValues > 0;
}
