using System.CommandLine;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Commands;

/// <summary><c>-role</c>, <c>-prefix</c> and <c>-consume</c>.</summary>
internal sealed class GrantFlags
{
    private readonly FlagOption<KeyRole?> _role;
    private readonly FlagOption<IReadOnlyList<string>> _prefixes = Flag.List(
        "prefix", "TEXT",
        "allow only keys and topics with this prefix, and neither the log nor administration; may be repeated",
        text => text.Length > 0 ? text : throw ChorusException.Usage(
            "-prefix is empty", "Name a prefix, or leave the flag out to allow all keys"));
    private readonly FlagOption<IReadOnlyList<string>> _consumed = Flag.List(
        "consume", "TEXT", "with -prefix: also allow reading and consuming the topics with this prefix, but not "
            + "publishing to them; may be repeated",
        text => text.Length > 0 ? text : throw ChorusException.Usage(
            "-consume is empty", "Name a topic, or a prefix of topics")).WithoutVariable();

    /// <summary>Declares them.</summary>
    /// <param name="help">The help of <c>-role</c>.</param>
    public GrantFlags(string help)
    {
        _role = Flag.Value<KeyRole?>("role", "ROLE", help, ParseRole, null, null);
        // CHORUS_PREFIX is meant for the commands that read keys.
        _prefixes.DefaultValueFactory = _ => [];
    }

    /// <summary>The flags.</summary>
    public Option[] Options => [_role, _prefixes, _consumed];

    /// <summary>What they say; null without <c>-role</c>.</summary>
    /// <exception cref="ChorusException">The role is missing, or cannot be limited.</exception>
    public Grant? Read(ParseResult parsed)
    {
        IReadOnlyList<string> prefixes = parsed.GetValue(_prefixes) ?? [];
        IReadOnlyList<string> consumed = parsed.GetValue(_consumed) ?? [];
        CheckConsumed(consumed, prefixes);
        if (parsed.GetValue(_role) is not { } role)
        {
            return prefixes.Count == 0
                ? null
                : throw ChorusException.Usage("-prefix needs -role", "Add -role writer, consumer or reader");
        }
        var grant = new Grant(role, [.. prefixes.Distinct()]) { Consumed = [.. consumed.Distinct()] };
        if (consumed.Count > 0 && !grant.CanConsumeOthers)
        {
            throw ChorusException.Usage(
                $"-consume cannot be added to the role {grant.RoleName}", "Use -role writer or consumer");
        }
        return grant.IsValid ? grant : throw ChorusException.Usage(
            $"-prefix cannot limit the role {grant.RoleName}", "Use -role writer, consumer or reader");
    }

    // Rights only add up, so a topic that -prefix already covers would stay writable, against the operator's intent.
    private static void CheckConsumed(IReadOnlyList<string> consumed, IReadOnlyList<string> prefixes)
    {
        if (consumed.Count > 0 && prefixes.Count == 0)
        {
            throw ChorusException.Usage(
                "-consume needs -prefix", "Name the caller's own keys and topics, as in -role writer -prefix billing");
        }
        foreach (string topic in consumed)
        {
            if (topic.AsSpan().ContainsAny(",* "))
            {
                throw ChorusException.Usage(
                    $"-consume: no topic can begin with '{topic}'", "Repeat the flag for each prefix, without a *");
            }
            if (prefixes.FirstOrDefault(own => topic.StartsWith(own, StringComparison.Ordinal)) is { } wider)
            {
                throw ChorusException.Usage(
                    $"-consume {topic} restricts nothing, because -prefix {wider} already covers those topics",
                    "Choose a -prefix that does not cover them");
            }
        }
    }

    private static KeyRole? ParseRole(string text) => KeyFile.TryParseRole(text, out KeyRole role)
        ? role
        : throw ChorusException.Usage(
            $"-role: unknown role '{text}'", "Use member, observer, client, writer, consumer, reader or monitor");
}
