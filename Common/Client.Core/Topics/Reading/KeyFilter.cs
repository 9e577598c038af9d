using System.Text;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Keys and patterns, of which a message must fit one. A message without a key fits none. Immutable.</summary>
internal sealed class KeyFilter
{
    public const int CountMax = 64;
    public const int BytesMax = 4 << 10;

    private readonly KeyPattern[] _patterns;

    /// <exception cref="KeyFilterException">There are none or too many, or they are too long.</exception>
    public KeyFilter(IEnumerable<KeyPattern> patterns)
    {
        _patterns = [.. patterns.Take(CountMax + 1)];
        if (_patterns.Length == 0)
            throw new KeyFilterException("no key is named, so no message could match", "Name at least one");
        // Any key that can be published can also be asked for.
        bool isTooLong = _patterns is not [{ IsExact: true }] && _patterns.Sum(pattern => pattern.Length) > BytesMax;
        if (_patterns.Length > CountMax || isTooLong)
        {
            throw new KeyFilterException(
                $"there can be up to {CountMax} keys, prefixes and patterns, with {BytesMax} bytes together",
                "Give related keys a common prefix, and name that instead");
        }
    }

    public IReadOnlyList<KeyPattern> Patterns => _patterns;

    /// <summary>The filter for keys and patterns that are given as text.</summary>
    /// <exception cref="KeyFilterException">They are not valid.</exception>
    public static KeyFilter Of(IEnumerable<string> keys, IEnumerable<string> patterns) => new(
    [
        .. keys.Select(key => KeyPattern.Exactly(Encoding.UTF8.GetBytes(key))),
        .. patterns.Select(pattern => KeyPattern.Parse(Encoding.UTF8.GetBytes(pattern))),
    ]);

    public bool Matches(StoredMessage message) =>
        MessageBatch.TryGetKey(message.Bytes.Span, out ReadOnlySpan<byte> key, out _) && Matches(key);

    public bool Matches(ReadOnlySpan<byte> key)
    {
        foreach (KeyPattern pattern in _patterns)
        {
            if (pattern.Matches(key))
                return true;
        }
        return false;
    }
}

/// <summary>Keys or patterns are not valid.</summary>
internal sealed class KeyFilterException(string cause, string cure) : ArgumentException($"{cause}. {cure}")
{
    public string Cause => cause;

    public string Cure => cure;
}
