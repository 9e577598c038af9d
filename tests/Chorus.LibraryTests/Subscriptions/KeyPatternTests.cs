using System.Text;
using System.Text.RegularExpressions;
using Chorus.Common.Client;
using Chorus.Tests.Properties;
using CsCheck;

namespace Chorus.Tests.Subscriptions;

public sealed class KeyPatternTests
{
    [Theory]
    [InlineData("eu/*/heat", "eu/de/berlin/heat", true)]
    [InlineData("eu/*/heat", "eu/heat", false)]
    [InlineData("eu", "eu/de", false)]
    [InlineData("*", "", true)]
    [InlineData(@"a\*", "a*", true)]
    [InlineData(@"a\*", "ab", false)]
    [InlineData(@"a\\*", @"a\b", true)]
    [InlineData(@"tag/\#", "tag/#", true)]
    [InlineData("c++/#1", "c++/#1", true)]
    public void A_pattern_covers_the_whole_key(string pattern, string key, bool matches) =>
        Assert.Equal(matches, Matches(pattern, key));

    [Fact]
    public void A_pattern_agrees_with_a_regular_expression() =>
        Gen.Select(Property.Text(6, "a", "b", "ab", "*"), Property.Text(8, "a", "b")).Holds(1_000, pair =>
        {
            (string pattern, string key) = pair;
            if (pattern.Length > 0)
                Assert.Equal(Regex.IsMatch(key, $"^{pattern.Replace("*", ".*")}$"), Matches(pattern, key));
        });

    // A matcher that backtracks would never end.
    [Fact]
    public void Many_stars_need_no_backtracking() =>
        Assert.False(Matches(string.Concat(Enumerable.Repeat("*a", 2_000)) + "*b*", new string('a', 100_000)));

    [Theory]
    [InlineData("eu/#", "not a wildcard")]
    [InlineData("eu/+/heat", "not a wildcard")]
    [InlineData("eu/ /heat", "+ means in a URL")]
    [InlineData("eu.>", "not a wildcard")]
    [InlineData(@"eu\", "backslash")]
    [InlineData("", "empty")]
    public void A_mistaken_pattern_is_refused_with_a_hint(string pattern, string hint) =>
        Assert.Contains(hint, Assert.Throws<KeyFilterException>(() => Matches(pattern, "")).Message);

    [Fact]
    public void Only_a_lone_key_may_exceed_the_limits()
    {
        string[] most = [.. Enumerable.Repeat(new string('k', 64), 64)];
        Assert.Equal(64, KeyFilter.Of(most, []).Patterns.Count);
        Assert.Single(KeyFilter.Of([new string('k', 10_000)], []).Patterns);
        Assert.Throws<KeyFilterException>(() => KeyFilter.Of([.. most, ""], []));
        Assert.Throws<KeyFilterException>(() => KeyFilter.Of([], [new string('k', 4_096) + "*"]));
    }

    private static bool Matches(string pattern, string key) =>
        KeyFilter.Of([], [pattern]).Matches(Encoding.UTF8.GetBytes(key));
}
