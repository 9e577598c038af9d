using System.Text.RegularExpressions;

namespace Chorus.Tests.House;

/// <summary>What the documents name exists.</summary>
public sealed partial class DocumentationTests
{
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
    public void Every_name_of_the_code_in_a_document_exists()
    {
        HashSet<string> known =
        [
            .. from file in Repository.Files
               where Path.GetExtension(file) is ".cs" or ".proto" or ".targets" || Repository.IsIn(file, "clients")
                   || file is "monitoring/alerts.yml" or "tests/Packages/test-packages"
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

    // The design notes have an index of their own.
    [Fact]
    public void Every_page_of_the_manual_is_in_its_index() => Repository.Expect(
        $"Give the page a row in {PageNavigation.IndexPage}.",
        from page in PageNavigation.Pages
        where !Repository.IsIn(page, "docs/design") || page == "docs/design/README.md"
        let cellEnd = $"]({page["docs/".Length..]}) |"
        where !Repository.Read(PageNavigation.IndexPage).Contains(cellEnd, StringComparison.Ordinal)
        select page);

    private static HashSet<string> AnchorsOf(string path) =>
    [
        .. from line in File.ReadLines(path)
           where line.StartsWith('#')
           select PageNavigation.Anchor(line.TrimStart('#').Trim()),
    ];

    [GeneratedRegex(@"\w+")]
    private static partial Regex WordPattern();

    // `Type`, `Type.Member` and `Type.Method(arguments)`.
    [GeneratedRegex(@"`(?<part>[A-Z][a-z0-9]+([A-Z]\w*)?)(\.(?<part>\w+))*(\([^`]*\))?`")]
    private static partial Regex CodeNamePattern();

    [GeneratedRegex(@"\]\(<?([^)\s>]+)>?\)")]
    private static partial Regex LinkPattern();

    [GeneratedRegex(@"(?<![\w/])(?:\./)?((?:scripts|bench|examples|tests/[A-Z][a-z]+)/[\w.-]*\w)")]
    private static partial Regex ScriptPattern();
}
