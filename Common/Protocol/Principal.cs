using System.Text;

namespace Chorus.Common.Protocol;

/// <summary>An authenticated caller: the owner of a CURVE key or of a token. Immutable.</summary>
internal sealed class Principal
{
    private const Rights OnConsumedTopics = Rights.Status | Rights.Read | Rights.Consume;
    private const Rights WithinPrefixes = OnConsumedTopics | Rights.Write;

    private readonly Rights _rights;
    private readonly byte[][] _prefixes;
    private readonly byte[][] _consumed;
    private readonly string _limit;
    private readonly bool _hasToken;

    /// <summary>Creates one.</summary>
    /// <param name="name">The owner.</param>
    /// <param name="role">The name of its role.</param>
    /// <param name="prefixes">The keys that it may use; none: all. A limit excludes the log and administration.</param>
    /// <param name="hasToken">Whether it came with a token and not with a CURVE key.</param>
    /// <param name="consumed">See <see cref="Consumed"/>.</param>
    public Principal(
        string name, string role, IReadOnlyList<string> prefixes, bool hasToken, IReadOnlyList<string>? consumed = null)
    {
        (Name, Role, Prefixes, _hasToken) = (name, role, prefixes, hasToken);
        Description = $"the {(hasToken ? "token" : "CURVE key")} of {name}";
        _prefixes = [.. prefixes.Select(Encoding.UTF8.GetBytes)];
        Consumed = consumed ?? [];
        _consumed = [.. Consumed.Select(Encoding.UTF8.GetBytes)];
        _limit = Quote(prefixes);
        if (Consumed.Count > 0)
            _limit += $", and to consuming topics that begin with {Quote(Consumed)}";
        _rights = prefixes.Count == 0 ? RightsOf(role) : RightsOf(role) & WithinPrefixes;
    }

    /// <summary>The owner.</summary>
    public string Name { get; }

    /// <summary>The name of its role.</summary>
    public string Role { get; }

    /// <summary>The keys that it may use; none: all.</summary>
    public IReadOnlyList<string> Prefixes { get; }

    /// <summary>The prefixes of further topics, on which it has only the rights of the role <c>consumer</c>.</summary>
    public IReadOnlyList<string> Consumed { get; }

    /// <summary>For messages: "the token of alice".</summary>
    public string Description { get; }

    /// <summary>Whether it has a prefix limit.</summary>
    public bool IsLimited => _prefixes.Length > 0;

    /// <summary>The refusal of a key, or of a listing or watch, that the prefixes do not cover.</summary>
    public Denial OutsidePrefixes => new(
        $"{Description} is limited to keys that begin with {_limit}",
        "Use only keys, topics and Kafka groups with such names; a listing or a watch must name such a prefix");

    /// <summary>Whether it has all of these rights.</summary>
    public bool Has(Rights needed) => (_rights & needed) == needed;

    /// <summary>Whether it may use a key, and every key that begins with it.</summary>
    public bool Covers(ReadOnlySpan<byte> key) => !IsLimited || StartsWithAny(key, _prefixes);

    /// <summary>Whether it may list the topics that begin with a prefix.</summary>
    public bool CoversTopicListing(ReadOnlySpan<byte> prefix) => Covers(prefix) || StartsWithAny(prefix, _consumed);

    /// <summary>Whether its prefixes allow these rights on a topic. <see cref="Check"/> tests its role.</summary>
    public bool CoversTopic(ReadOnlySpan<byte> name, Rights needed) => !IsLimited || IsTopicUnder(name, _prefixes)
        || ((needed & ~OnConsumedTopics) == Rights.None && IsTopicUnder(name, _consumed));

    /// <summary>The same with the reason; null if they do.</summary>
    public Denial? CheckTopic(ReadOnlySpan<byte> name, Rights needed)
    {
        if (CoversTopic(name, needed))
            return null;
        if (!IsTopicUnder(name, _consumed))
            return OutsidePrefixes;
        // This avoids ConsumerRights.DenialText, at which a worker stops: the effects of other jobs may be allowed.
        return Check(needed) ?? new Denial(
            $"{Description} may consume topics that begin with {Quote(Consumed)}, but not publish to or manage them",
            $"Write to topics that begin with {Quote(Prefixes)}, or ask a writer of that topic");
    }

    /// <summary>Why it may not do what needs these rights; null if it may.</summary>
    public Denial? Check(Rights needed)
    {
        if (Has(needed))
            return null;
        Rights missing = needed & ~RightsOf(Role);
        if (missing == Rights.None)
        {
            return new Denial(
                $"{Description} is limited to keys that begin with {_limit}, which excludes the log and administration",
                $"Use a {(_hasToken ? "token" : "CURVE key")} without a prefix limit");
        }
        if (missing.HasFlag(Rights.Member))
            return new Denial("only the members of the cluster may send this request", "");
        string role = missing.HasFlag(Rights.Administer) ? "client"
            : missing.HasFlag(Rights.Write) ? "writer"
            : missing.HasFlag(Rights.Consume) ? "consumer" : "reader";
        return new Denial(
            Has(Rights.Write) ? $"{Description} may read and write, but not administer the cluster"
                : Has(Rights.Consume)
                    ? $"{Description} {ConsumerRights.DenialText}, and publish to its default dead-letter topic"
                : Has(Rights.Read) ? $"{Description} may only read"
                : $"{Description} may only see status and metrics",
            _hasToken
                ? $"Use a token with the role {role}: Client access token NAME -role {role}"
                : $"Trust it as a {role} on all servers: Client access trust FILE -role {role}");
    }

    private static string Quote(IEnumerable<string> prefixes) =>
        string.Join(" or ", prefixes.Select(prefix => $"'{prefix}'"));

    private static bool StartsWithAny(ReadOnlySpan<byte> name, byte[][] prefixes)
    {
        foreach (byte[] prefix in prefixes)
        {
            if (name.StartsWith(prefix))
                return true;
        }
        return false;
    }

    // The default dead-letter topics of a topic go with it, although their names begin with a brace.
    private static bool IsTopicUnder(ReadOnlySpan<byte> name, byte[][] prefixes) => StartsWithAny(name, prefixes)
        || (JobRules.TryFindSourceOfDeadLetters(name, out ReadOnlySpan<byte> topic) && StartsWithAny(topic, prefixes));

    private static Rights RightsOf(string role) => role switch
    {
        "member" => Rights.Unlisted,
        "client" => Rights.Status | Rights.Log | Rights.Consume | Rights.Write | Rights.Administer,
        "writer" => Rights.Status | Rights.Log | Rights.Consume | Rights.Write,
        "consumer" => Rights.Status | Rights.Log | Rights.Consume,
        "reader" or "observer" => Rights.Status | Rights.Log,
        "monitor" => Rights.Status,
        _ => Rights.None,
    };
}

/// <summary>Why a caller may not do something, and what to do about it.</summary>
internal sealed record Denial(string Message, string Cure)
{
    /// <summary>Its code at the client port. Released clients know the default for what their role excludes.</summary>
    public Code Code { get; init; } = Code.BadRequest;
}
