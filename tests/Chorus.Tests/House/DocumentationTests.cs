using System.Text.RegularExpressions;

namespace Chorus.Tests.House;

/// <summary>What the documents say exists, and what exists is in the documents.</summary>
public sealed partial class DocumentationTests
{
    private const string ClientConfiguration = "client-config.toml";

    private static readonly string Manual = string.Join(
        '\n',
        from file in Repository.Documents
        where file == "README.md" || Repository.IsIn(file, "docs")
        select Repository.Read(file));

    [Fact]
    public void Every_relative_link_leads_somewhere() => Repository.Expect(
        "Dead links.",
        from file in Repository.Documents
        from Match link in LinkPattern().Matches(Repository.Read(file))
        let target = link.Groups[1].Value.Split('#')[0]
        where target.Length > 0 && !target.Contains("://", StringComparison.Ordinal)
        let folder = Path.GetDirectoryName(file) ?? ""
        where !Repository.Exists(Path.Combine(folder, target))
        select $"{file}: {target}");

    [Fact]
    public void Every_anchor_is_a_heading() => Repository.Expect(
        "Links to headings that do not exist.",
        from file in Repository.Documents
        from Match link in LinkPattern().Matches(Repository.Read(file))
        let parts = link.Groups[1].Value.Split('#')
        where parts.Length == 2 && !parts[0].Contains("://", StringComparison.Ordinal)
        let target = parts[0].Length == 0 ? file : Path.Join(Path.GetDirectoryName(file), parts[0])
        where Repository.Exists(target) && !AnchorsOf(Path.Combine(Repository.Root, target)).Contains(parts[1])
        select $"{file}: {link.Groups[1].Value}");

    [Fact]
    public void Every_script_that_a_document_names_exists() => Repository.Expect(
        "Documents name scripts that do not exist.",
        from file in Repository.Documents
        from Match script in ScriptPattern().Matches(Repository.Read(file))
        where !Repository.Exists(script.Groups[1].Value)
        select $"{file}: {script.Groups[1].Value}");

    [Fact]
    public void Every_flag_of_the_executables_is_documented() => Repository.Expect(
        "Describe these flags in README.md or docs/.",
        from file in Repository.Sources
        where Repository.IsIn(file, "Kvstore", "DiskStorage", "Client", "Logger", "Recovery", "Common/CommandLine",
                "Common/Server/Hosting")
            && !Repository.IsIn(file, "Client/Report")
        from Match flag in FlagPattern().Matches(WithoutComments(file))
        let name = flag.Groups["flag"].Value.TrimStart('-')
        where !Regex.IsMatch(Manual, $@"(?<![\w-])--?{Regex.Escape(name)}(?![\w-])")
        select $"{file}: -{name}");

    [Fact]
    public void Every_key_of_the_client_configuration_is_documented() => Repository.Expect(
        $"Describe these keys of {ClientConfiguration} in README.md or docs/.",
        from line in Repository.Lines(ClientConfiguration)
        let key = KeyPattern().Match(line)
        where key.Success && !Manual.Contains($"`{key.Groups[1].Value}`", StringComparison.Ordinal)
        select key.Groups[1].Value);

    [Fact]
    public void Every_name_of_the_code_in_a_document_exists()
    {
        HashSet<string> known =
        [
            .. from file in Repository.Files
               where Path.GetExtension(file) is ".cs" or ".proto" || file == "monitoring/alerts.yml"
               from Match word in WordPattern().Matches(Repository.Read(file))
               select word.Value,
        ];
        Repository.Expect(
            "Documents name code that does not exist.",
            from file in Repository.Documents
            from Match name in CodeNamePattern().Matches(Repository.Read(file))
            from Capture part in name.Groups["part"].Captures
            where !known.Contains(part.Value)
            select $"{file}: {part.Value}");
    }

    [Fact]
    public void Every_page_of_the_design_is_listed() => Repository.Expect(
        "Add the page to the table in docs/design/README.md.",
        Repository.Documents.Where(file => Repository.IsIn(file, "docs/design")
            && !file.EndsWith("/README.md", StringComparison.Ordinal)
            && !Repository.Read("docs/design/README.md").Contains(
                $"({Path.GetFileName(file)})", StringComparison.Ordinal)));

    private static string WithoutComments(string file) =>
        string.Join('\n', Repository.Lines(file).Where(line => !line.TrimStart().StartsWith("//")));

    private static HashSet<string> AnchorsOf(string path) =>
        [.. from line in File.ReadLines(path) where line.StartsWith('#') select Anchor(line.TrimStart('#').Trim())];

    // As code hosts make them: lower case, spaces to hyphens, everything else that is not a word character dropped.
    private static string Anchor(string heading) =>
        Regex.Replace(heading.ToLowerInvariant(), @"[^\w\- ]", "").Replace(' ', '-');

    [GeneratedRegex(@"\w+")]
    private static partial Regex WordPattern();

    // `Type`, `Type.Member` and `Type.Method(arguments)`.
    [GeneratedRegex(@"`(?<part>[A-Z][a-z0-9]+([A-Z]\w*)?)(\.(?<part>\w+))*(\([^`]*\))?`")]
    private static partial Regex CodeNamePattern();

    [GeneratedRegex(@"\]\(<?([^)\s>]+)>?\)")]
    private static partial Regex LinkPattern();

    [GeneratedRegex(@"(?<![\w/])(?:\./)?((?:scripts|bench|examples)/[\w.-]*\w)")]
    private static partial Regex ScriptPattern();

    // As the code writes them: "-id" anywhere, and the declarations that name a flag without its hyphen.
    [GeneratedRegex("""
        "(?<flag>--?[a-z][a-z-]*)"
        | new\ Flag\(\s*"(?<flag>[a-z-]+)"
        | \bFlag\.\w+(<.*?>)?\(\s*"(?<flag>[a-z-]+)"
        | \("[\w.]+",\ "(?<flag>[a-z-]+)",\ SettingKind
        """, RegexOptions.IgnorePatternWhitespace)]
    private static partial Regex FlagPattern();

    [GeneratedRegex(@"^\s*#?\s*([A-Za-z_]+)\s*=")]
    private static partial Regex KeyPattern();
}
