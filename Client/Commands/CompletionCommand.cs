using System.CommandLine;
using Chorus.Client.CommandLine;
using Chorus.Common.Hosting;

namespace Chorus.Client.Commands;

/// <summary><c>completion</c>: what a shell runs so that it completes commands and flags.</summary>
internal static class CompletionCommand
{
    public static Command Create(CommandContext context, RootCommand root)
    {
        var shell = new Argument<string>("SHELL") { Description = "bash or zsh" };
        return new Command(
            "completion", "Prints a script that completes commands and flags in bash or zsh.")
        {
            shell,
        }
            .WithExamples(
                new("source <(Client completion bash)", "in ~/.bashrc"),
                new("source <(Client completion zsh)", "in ~/.zshrc, after compinit"))
            .Does((parsed, _) =>
            {
                context.Terminal.Out.Write(ScriptOf(parsed.GetRequiredValue(shell), root));
                context.Terminal.Out.Flush();
                return Task.FromResult(ExitCodes.Ok);
            });
    }

    // zsh runs functions of bash once it is told to.
    private static string ScriptOf(string shell, RootCommand root) => shell switch
    {
        "bash" => Bash(root),
        "zsh" => "autoload -U +X bashcompinit && bashcompinit\n" + Bash(root),
        _ => throw ChorusException.Usage($"unsupported shell '{shell}'", "Use bash or zsh."),
    };

    // Where the function offers nothing, the shell completes the names of files.
    private static string Bash(RootCommand root)
    {
        (string Path, Command Command)[] all = [.. Below("", root)];
        return $$"""
            _chorus_client() {
              local at= words= flags= i word=${COMP_WORDS[COMP_CWORD]} last=${COMP_WORDS[COMP_CWORD-1]}
              for ((i = 1; i < COMP_CWORD; i++)); do
                case "$at/${COMP_WORDS[i]}" in
                  {{string.Join('|', all.Skip(1).Select(one => one.Path))}}) at="$at/${COMP_WORDS[i]}" ;;
                esac
              done
              case "$at" in
            {{string.Join('\n', all.Select(one => CaseOf(one.Path, one.Command, root)))}}
              esac
              case "$word" in
                --*) words=${flags// -/ --} ;;
                -*) words=$flags ;;
              esac
              COMPREPLY=()
              [ -z "$words" ] || COMPREPLY=($(compgen -W "$words" -- "$word"))
            }
            complete -o default -F _chorus_client Client

            """;
    }

    private static string CaseOf(string path, Command command, RootCommand root)
    {
        Option[] flags = [.. command.Options.Union(root.Options.Where(flag => flag.Recursive))];
        string words = string.Join(' ', command.Subcommands.SelectMany(NamesOf));
        IEnumerable<string> values =
            from flag in flags
            where flag.Arity.MinimumNumberOfValues > 0
            group $"{flag.Name}|-{flag.Name}" by ChoicesOf(flag) into alike
            select $"{string.Join('|', alike)}) words='{alike.Key}' ;;";
        return $"""
                '{path}')
                  words='{words}{(command == root ? " help version" : "")}'
                  flags=' {string.Join(' ', flags.Select(flag => flag.Name))}'
                  case "$last" in {string.Join(' ', values)} esac ;;
            """;
    }

    // The help writes choices as table|json, and placeholders in capitals.
    private static string ChoicesOf(Option flag) =>
        flag.HelpName is { } name && name.All(letter => char.IsAsciiLetterLower(letter) || letter == '|')
            ? name.Replace('|', ' ')
            : "";

    private static IEnumerable<(string Path, Command Command)> Below(string path, Command command) =>
        command.Subcommands.SelectMany(sub => NamesOf(sub).SelectMany(name => Below($"{path}/{name}", sub)))
            .Prepend((path, command));

    private static IEnumerable<string> NamesOf(Command command) => command.Aliases.Prepend(command.Name).Distinct();
}
