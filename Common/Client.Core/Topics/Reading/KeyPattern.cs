namespace Chorus.Common.Client;

/// <summary>
/// A pattern for the whole key of a message, in which <c>*</c> matches any bytes and <c>\</c> escapes. Immutable.
/// </summary>
internal sealed class KeyPattern
{
    // What stands before, between and after the stars. Only the first and the last can be empty.
    private readonly byte[][] _literals;

    private KeyPattern(byte[][] literals, int length)
    {
        _literals = literals;
        Length = length;
    }

    /// <summary>The number of bytes with which it was written.</summary>
    public int Length { get; }

    /// <summary>What all matching keys begin with.</summary>
    public byte[] Prefix => _literals[0];

    /// <summary>Whether it matches nothing but <see cref="Prefix"/> itself.</summary>
    public bool IsExact => _literals.Length == 1;

    /// <summary>Matches one key, in which no byte has a special meaning.</summary>
    public static KeyPattern Exactly(byte[] key) => new([key], key.Length);

    /// <summary>Matches the keys with a prefix, in which no byte has a special meaning.</summary>
    public static KeyPattern StartingWith(byte[] prefix) => new([prefix, []], prefix.Length);

    /// <exception cref="KeyFilterException">The text is not a pattern.</exception>
    public static KeyPattern Parse(byte[] text)
    {
        if (text.Length == 0)
            throw new KeyFilterException("a pattern is empty", "Write * for all messages that have a key");
        RefuseForeignWildcards(text);
        List<byte[]> literals = [];
        List<byte> literal = [];
        for (int i = 0; i < text.Length; i++)
        {
            if (text[i] == '*')
            {
                if (literal.Count > 0 || literals.Count == 0)
                    literals.Add([.. literal]);
                literal.Clear();
                continue;
            }
            if (text[i] == '\\')
                i++;
            if (i == text.Length)
                throw new KeyFilterException("a pattern ends with a lone backslash", "Write two to match a backslash");
            literal.Add(text[i]);
        }
        return new KeyPattern([.. literals, [.. literal]], text.Length);
    }

    public bool Matches(ReadOnlySpan<byte> key)
    {
        if (IsExact)
            return key.SequenceEqual(Prefix);
        byte[] suffix = _literals[^1];
        if (key.Length < Prefix.Length + suffix.Length || !key.StartsWith(Prefix) || !key.EndsWith(suffix))
            return false;
        // The first occurrence of a literal leaves the most room for the others, so no later one needs to be tried.
        ReadOnlySpan<byte> rest = key[Prefix.Length..^suffix.Length];
        for (int i = 1; i < _literals.Length - 1; i++)
        {
            int start = rest.IndexOf(_literals[i]);
            if (start < 0)
                return false;
            rest = rest[(start + _literals[i].Length)..];
        }
        return true;
    }

    /// <summary>Whether a key may match both. This is exact if one of them is a key or a prefix.</summary>
    public bool MayOverlap(KeyPattern other)
    {
        if (IsExact)
            return other.Matches(Prefix);
        if (other.IsExact)
            return Matches(other.Prefix);
        return Prefix.AsSpan().StartsWith(other.Prefix) || other.Prefix.AsSpan().StartsWith(Prefix);
    }

    // Taken literally, the wildcards of MQTT, AMQP and NATS would give a subscriber nothing, and no error either.
    private static void RefuseForeignWildcards(ReadOnlySpan<byte> text)
    {
        foreach (Range segment in text.SplitAny("/."u8))
        {
            if (text[segment] is not [var only] || !"#+> "u8.Contains(only))
                continue;
            string name = only == ' ' ? "a space, which is what + means in a URL," : $"'{(char)only}'";
            throw new KeyFilterException(
                $"{name} is not a wildcard in a pattern",
                "Write * for any bytes, as in eu/*/heat, or put a backslash before the character to match it");
        }
    }
}
