using System.Text.RegularExpressions;

namespace Chorus.Tests.House;

/// <summary>Writes what stands below a page's title: the link to the index, and the contents of a long page.</summary>
internal static partial class PageNavigation
{
    public const string IndexPage = "docs/README.md";

    private const int ShortPageWordsMax = 1500;

    /// <summary>The pages of the manual, without its index.</summary>
    public static IEnumerable<string> Pages =>
        Repository.Documents.Where(file => Repository.IsIn(file, "docs") && file != IndexPage);

    /// <summary>The text of a page with its navigation added or brought up to date.</summary>
    public static string Update(string page, string text)
    {
        Match head = HeadPattern().Match(text);
        Assert.True(head.Success, $"{page} needs a title, followed by an empty line.");
        string body = text[(head.Index + head.Length)..];
        string parents = string.Concat(Enumerable.Repeat("../", page.AsSpan().Count('/') - 1));
        string link = $"[Index of the manual]({parents}README.md)";
        return $"{text[..head.Index]}{head.Groups["title"].Value}\n\n{link}\n\n{Contents(body)}{body}";
    }

    // As code hosts make them: lower case, spaces to hyphens, everything else that is not a word character dropped.
    public static string Anchor(string heading) =>
        Regex.Replace(heading.ToLowerInvariant(), @"[^\w\- ]", "").Replace(' ', '-');

    private static string Contents(string body)
    {
        if (WordPattern().Count(body) <= ShortPageWordsMax)
            return "";
        string[] entries =
        [
            .. from Match section in SectionPattern().Matches(FencedBlockPattern().Replace(body, ""))
               let heading = section.Groups[1].Value
               select $"- [{heading}](#{Anchor(heading)})\n",
        ];
        return entries.Length == 0 ? "" : $"{string.Concat(entries)}\n";
    }

    // The title, and the link and the contents if the page has them already.
    [GeneratedRegex(@"(?m)^(?<title># .+)\n\n(\[Index of the manual\]\(.+\)\n\n((- \[.+\]\(#.+\)\n)+\n)?)?")]
    private static partial Regex HeadPattern();

    [GeneratedRegex("(?m)^## (.+)$")]
    private static partial Regex SectionPattern();

    [GeneratedRegex("(?ms)^```.*?^```")]
    private static partial Regex FencedBlockPattern();

    [GeneratedRegex(@"\S+")]
    private static partial Regex WordPattern();
}
