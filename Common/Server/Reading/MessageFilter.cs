using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>Which messages a reader gets. Each condition compares bytes, and null allows everything.</summary>
/// <param name="Permitted">The keys that its ticket allows.</param>
/// <param name="Wanted">The keys that it has asked for.</param>
/// <param name="Part">What the key, the value or one of the headers must contain, plainly or with JSON's escapes.
/// </param>
internal sealed record MessageFilter(KeyFilter? Permitted, KeyFilter? Wanted, byte[]? Part)
{
    /// <summary>Bounds the time of a comparison, which in the worst case is the product of the two lengths.</summary>
    public const int PartBytesMax = 256;

    /// <summary>Whether its ticket allows none of the keys that it has asked for.</summary>
    public bool IsForbidden => Permitted is not null && Wanted is not null
        && !Wanted.Patterns.Any(wanted => Permitted.Patterns.Any(wanted.MayOverlap));

    public bool Matches(StoredMessage message) => Matches(message, message.Field(TopicMessage.KeyFieldNumber));

    /// <summary>The same for a message whose key has been found before.</summary>
    /// <remarks>The ticket comes first, so that the time of a search says nothing about forbidden messages.</remarks>
    public bool Matches(in StoredMessage message, in ReadOnlyMemory<byte>? key) =>
        Allows(Permitted, key) && Allows(Wanted, key) && (Part is null || HasPart(message));

    /// <summary>The patterns under whose exact keys and literal prefixes all matching messages fall.</summary>
    public IReadOnlyList<KeyPattern> NarrowestPatterns()
    {
        if (Permitted is null || Wanted is null)
            return (Permitted ?? Wanted)?.Patterns ?? [KeyPattern.StartingWith([])];
        // A key fits a pattern of each filter only if the prefix of one continues that of the other.
        return [.. Within(Wanted, Permitted), .. Within(Permitted, Wanted)];
    }

    /// <summary>The hints for its fetches, which name no key outside its ticket; null if it needs all keys.</summary>
    /// <remarks>Hints cannot say that nothing matches, so the ticket's own keys stand in for an empty list.</remarks>
    public FetchHints? ToHints() =>
        KeyHints.Of(NarrowestPatterns() is { Count: > 0 } patterns ? patterns : Permitted!.Patterns);

    private static IEnumerable<KeyPattern> Within(KeyFilter inner, KeyFilter outer) =>
        inner.Patterns.Where(pattern => outer.Patterns.Any(other => other.IsExact
            ? pattern.IsExact && other.Matches(pattern.Prefix)
            : pattern.Prefix.AsSpan().StartsWith(other.Prefix)));

    private static bool Allows(KeyFilter? filter, in ReadOnlyMemory<byte>? key) =>
        filter is null || (key is { } bytes && filter.Matches(bytes.Span));

    private bool HasPart(StoredMessage stored)
    {
        // Most messages fail here, without being parsed. A hit may still lie in the bytes between the fields.
        if (stored.Bytes.Span.IndexOf(Part) < 0 && !stored.Bytes.Span.Contains((byte)'\\'))
            return false;
        TopicMessage message = TopicMessage.Parser.ParseFrom(stored.Bytes.Span);
        return Contains(message.Key.Span) || Contains(message.Value.Span)
            || message.Headers.Any(header => Contains(header.Name.Span) || Contains(header.Value.Span));
    }

    private bool Contains(ReadOnlySpan<byte> bytes) => bytes.IndexOf(Part) >= 0 || JsonEscapes.Hide(bytes, Part);
}
