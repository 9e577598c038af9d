using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Reading;
using Chorus.Simulation.World;

namespace Chorus.Simulation.Subscriptions;

/// <summary>The filter of a subscriber, and what it must match by a table that does not use the matcher.</summary>
internal sealed class Interest
{
    private static readonly string[] Named = ["all", "u/1", "u/1/a", "u/1/b", "u/10/a", "u/2/a", "u/2/b", "*", "other"];

    private static readonly Rule[] Literals =
    [
        new("all", "all"), new("u/1", "u/1"), new("u/2/a", "u/2/a"), new(@"\*", "*"), new("nobody"),
        new("u/1/*", "u/1/a", "u/1/b"), new("u/1*", "u/1", "u/1/a", "u/1/b", "u/10/a"), new("u/2/*", "u/2/a", "u/2/b"),
    ];

    private static readonly Rule[] Patterns =
        [.. Literals, new("*", Named), new("*/b", "u/1/b", "u/2/b"), new("u/*/a", "u/1/a", "u/10/a", "u/2/a")];

    private readonly Rule[]? _ticket;
    private readonly Rule[]? _wanted;
    private readonly string? _part;

    public Interest(SeededRandom random)
    {
        Rule[] Some(Rule[] rules) => [.. Enumerable.Range(0, 1 + random.Next(3)).Select(_ => random.Pick(rules))];

        _ticket = random.Chance(0.5) ? Some(Literals) : null;
        _wanted = random.Chance(0.7) ? Some(Patterns) : null;
        _part = random.Chance(0.1) || (_ticket ?? _wanted) is null ? Values[0] : null;
        Filter = new(FilterOf(_ticket), FilterOf(_wanted), _part is null ? null : Encoding.UTF8.GetBytes(_part));
    }

    /// <summary>The keys that are published.</summary>
    public static string?[] Keys { get; } = [.. Named, null];

    public static string[] Values { get; } = ["URGENT", "ROUTINE"];

    public MessageFilter Filter { get; }

    public bool MaySee(ModelMessage message) => Allows(_ticket, message);

    public bool Wants(ModelMessage message) =>
        MaySee(message) && Allows(_wanted, message) && (_part is null || message.Value == _part);

    private static bool Allows(Rule[]? rules, ModelMessage message) =>
        rules is null || (message.Key is { } key && rules.Any(rule => rule.Keys.Contains(key)));

    private static KeyFilter? FilterOf(Rule[]? rules) =>
        rules is null ? null : KeyFilter.Of([], rules.Select(rule => rule.Pattern));

    private sealed record Rule(string Pattern, params string[] Keys);
}
