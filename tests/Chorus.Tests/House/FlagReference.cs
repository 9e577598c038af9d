using System.CommandLine;
using System.Text;
using System.Text.RegularExpressions;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
using Chorus.DiskStorage;
using Chorus.Kvstore;
using Chorus.Logger.Tools;
using Chorus.Recovery;

namespace Chorus.Tests.House;

/// <summary>Turns the help of every program and command into one page of Markdown.</summary>
internal static partial class FlagReference
{
    // A flag that this many commands describe in the same words is listed once.
    private const int SharedMin = 10;

    // A command that repeats this many flags of an earlier one refers to that.
    private const int RepeatedMin = 3;

    public static readonly (string Name, string Manual, Func<RootCommand> Create)[] Programs =
    [
        ("Kvstore", "kvstore.md", () => KvstoreCommand.Create((_, _) => 0)),
        ("DiskStorage", "diskstorage.md", () => DiskStorageCommand.Create((_, _) => 0)),
        ("Logger", "logger.md", () =>
            Chorus.Logger.LoggerProgram.Create(new ToolContext { Output = Stream.Null }, (_, _) => 0)),
        ("Recovery", "recovery.md", () => RecoveryCommand.Create((_, _) => 0)),
        ("Client", "client.md", () => Chorus.Client.ClientProgram.Create(new(Terminal.OfProcess(), null!))),
    ];

    public static string Text()
    {
        Help[] all =
        [
            .. from program in Programs
               from entry in Commands([], program.Create())
               select Read(program.Name, program.Create(), entry.Path, entry.Command),
        ];
        Row[] shared =
        [
            .. from row in all.SelectMany(help => help.Flags)
               group row by row into same
               where same.Count() >= SharedMin
               select same.Key,
        ];
        var page = new StringBuilder("# Commands and flags\n\n");
        page.Append("[Flags and variables](client.md#flags-and-variables) explains the syntax.\n\n");
        Row[] universal = [.. shared.Where(row => all.All(help => help.Flags.Contains(row)))];
        page.Append("## Shared flags\n\nEvery program and command takes these: ").Append(Names(universal));
        page.Append(". The other flags in this table are named under each command that takes them.\n\n");
        AppendTable(page, "flag", shared);
        List<(string Name, Row[] Rows)> listed = [];
        foreach (Help help in all)
        {
            (string Name, Row[] Rows) repeated = listed
                .Select(earlier => (earlier.Name, Rows: help.Flags.Intersect(earlier.Rows).ToArray()))
                .Where(earlier => earlier.Rows.Length >= RepeatedMin)
                .OrderByDescending(earlier => earlier.Rows.Length).FirstOrDefault(("", []));
            Append(page, help, shared, universal, repeated);
            listed.Add((help.Name, [.. help.Flags.Except(shared).Except(repeated.Rows)]));
        }
        return page.ToString();
    }

    // `keys` repeats the commands of `access`, and its help says so.
    public static IEnumerable<(string[] Path, Command Command)> Commands(string[] path, Command command) =>
        command.Subcommands.Where(sub => !sub.Hidden && path is not ["keys"])
            .SelectMany(sub => Commands([.. path, sub.Name], sub)).Prepend((path, command));

    private static Help Read(string program, RootCommand root, string[] path, Command command)
    {
        using var output = new StringWriter { NewLine = "\n" };
        Assert.Equal(0, CommandHost.Run(root, [.. path, "-help"], output, TextWriter.Null));
        string[] sections = output.ToString().TrimEnd().Split("\n\n");
        string Section(string title) =>
            sections.FirstOrDefault(text => text.StartsWith(title, StringComparison.Ordinal))?[title.Length..] ?? "";
        Row[] Rows(string title) =>
        [
            .. from Match row in RowPattern().Matches(Section(title))
               select new Row(row.Groups[1].Value, Regex.Replace(row.Groups[2].Value, @"\s+", " ")),
        ];
        FlagGroup[] groups =
        [
            .. from section in sections
               let title = section.Split(":\n")[0]
               where title.StartsWith("flags", StringComparison.Ordinal)
               select new FlagGroup(title, Rows($"{title}:\n")),
        ];
        Assert.True(Section("other flags:") == "", $"Give these a heading in ServerHelp: {Section("other flags:")}");
        Assert.True(Section("other commands:") == "", $"Give these a heading: {Section("other commands:")}");
        return new Help(
            string.Join(' ', [program, .. path]), command, program + Section($"usage: {root.Name}"),
            Rows("arguments:\n"), groups, Section("examples:\n"));
    }

    private static void Append(
        StringBuilder page, Help help, Row[] shared, Row[] universal, (string Name, Row[] Rows) repeated)
    {
        Row[] elsewhere = [.. shared, .. repeated.Rows];
        string? manual = Programs.FirstOrDefault(program => program.Name == help.Name).Manual;
        page.Append(manual is null ? "### " : "## ").Append(help.Name).Append("\n\n    ").Append(help.Usage);
        page.Append("\n\n").Append(Escape(help.Command.Description ?? ""));
        if (help.Command.Aliases.Count > 0)
            page.Append(" Also called `").AppendJoin("`, `", help.Command.Aliases).Append("`.");
        page.Append(manual is null ? "\n\n" : $" See the [manual]({manual}).\n\n");
        if (help.Groups.Length == 1)
        {
            AppendTable(page, "argument or flag", [.. help.Arguments, .. help.Flags.Except(elsewhere)]);
        }
        else
        {
            foreach (FlagGroup group in help.Groups)
                AppendTable(page, group.Title, [.. group.Rows.Except(elsewhere)]);
        }
        if (repeated.Rows.Length > 0)
        {
            page.Append("As for [").Append(repeated.Name).Append("](#").Append(PageNavigation.Anchor(repeated.Name));
            page.Append("): ").Append(Names(repeated.Rows)).Append(".\n\n");
        }
        Row[] sharedRows = [.. help.Flags.Intersect(shared).Except(universal)];
        if (sharedRows.Length > 0)
            page.Append("[Shared flags](#shared-flags): ").Append(Names(sharedRows)).Append(".\n\n");
        if (help.Examples.Length > 0)
            page.Append("```sh\n").Append(Regex.Replace(help.Examples, "(?m)^  ", "")).Append("\n```\n\n");
    }

    private static void AppendTable(StringBuilder page, string heading, Row[] rows)
    {
        if (rows.Length == 0)
            return;
        page.Append("| ").Append(heading).Append(" | meaning |\n|---|---|\n");
        page.AppendJoin('\n', rows.Select(row => $"| `{row.Name.Replace("|", @"\|")}` | {Escape(row.Text)} |"));
        page.Append("\n\n");
    }

    private static string Names(Row[] rows) => string.Join(", ", rows.Select(row => $"`{row.Name.Split(' ')[0]}`"));

    private static string Escape(string text) => Regex.Replace(text, @"[\\|<*\[]", @"\$0");

    // A name, then its text after two spaces or on the next line; further lines of the text are indented more.
    [GeneratedRegex(@"^  (\S.*?)(?: {2,}|\n +)(.*(?:\n {3,}.*)*)", RegexOptions.Multiline)]
    private static partial Regex RowPattern();

    private sealed record Row(string Name, string Text);

    private sealed record FlagGroup(string Title, Row[] Rows);

    private sealed record Help(
        string Name, Command Command, string Usage, Row[] Arguments, FlagGroup[] Groups, string Examples)
    {
        public IEnumerable<Row> Flags => Groups.SelectMany(group => group.Rows);
    }
}
