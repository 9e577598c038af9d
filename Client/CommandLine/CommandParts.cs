using System.CommandLine;
using Chorus.Common.Hosting;

namespace Chorus.Client.CommandLine;

/// <summary>Puts a command together.</summary>
internal static class CommandParts
{
    /// <summary>An argument that may be left out; its value is null then.</summary>
    public static Argument<string?> Optional(string name, string help) =>
        new(name) { Description = help, Arity = ArgumentArity.ZeroOrOne };

    /// <summary>Gives a command flags, in the order of its help.</summary>
    public static TCommand WithFlags<TCommand>(this TCommand command, params IEnumerable<Option> flags)
        where TCommand : Command
    {
        foreach (Option flag in flags)
            command.Options.Add(flag);
        return command;
    }

    /// <summary>Says what a command does.</summary>
    /// <param name="command">The command.</param>
    /// <param name="run">Returns the exit code. Its token is cancelled by Ctrl-C.</param>
    public static TCommand Does<TCommand>(
        this TCommand command, Func<ParseResult, CancellationToken, Task<int>> run)
        where TCommand : Command
    {
        command.SetAction(async (parsed, stop) =>
        {
            int exitCode = await run(parsed, stop).ConfigureAwait(false);
            // Whatever an interrupted command says: nobody should take it for its answer. A failed check stays one.
            return stop.IsCancellationRequested && exitCode != ExitCodes.CheckFailed
                ? ExitCodes.Interrupted : exitCode;
        });
        return command;
    }

    /// <summary>Gives a command other names.</summary>
    public static Command AlsoCalled(this Command command, params string[] names)
    {
        foreach (string name in names)
            command.Aliases.Add(name);
        return command;
    }

    /// <summary>Gives a flag another name; its variable keeps the first one.</summary>
    public static FlagOption<T> WithAlias<T>(this FlagOption<T> flag, string name)
    {
        flag.Aliases.Add("-" + name);
        flag.Aliases.Add("--" + name);
        return flag;
    }
}
