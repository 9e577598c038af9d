using System.Buffers.Text;
using System.Globalization;
using System.Text;

namespace Chorus.Doors;

/// <summary>Key and flags of a meta command, checked.</summary>
internal sealed class MetaFlags
{
    private const int CountMax = 20;
    private const int OpaqueBytesMax = 32;

    // As in memcached, a command ignores the flags of other commands, and P and L, which proxies read.
    private const string Known = "bcfhklqstuvxCDEFIJLMNOPRT";

    private readonly List<(char Flag, string Token)> _all = [];
    private string _keyText = "";

    /// <summary>The key.</summary>
    public byte[] Key { get; private set; } = [];

    /// <summary>What is wrong with them; null: nothing.</summary>
    public string? Objection { get; private set; }

    /// <summary>Whether success, or a miss, is not to be told.</summary>
    public bool IsQuiet => Has('q');

    /// <summary>Reads them.</summary>
    /// <param name="words">The line; the key is its second word.</param>
    /// <param name="from">Place of the first flag.</param>
    /// <param name="refused">The flags that this command has in memcached, and not here.</param>
    public static MetaFlags Read(Words words, int from, string refused)
    {
        var flags = new MetaFlags();
        flags.Objection = flags.Take(words, from, refused);
        return flags;
    }

    /// <summary>Whether a flag was given.</summary>
    public bool Has(char flag) => _all.Exists(one => one.Flag == flag);

    /// <summary>The token of a flag; null where it was not given.</summary>
    public string? TokenOf(char flag) => Has(flag) ? _all.Find(one => one.Flag == flag).Token : null;

    /// <summary>The number of a flag.</summary>
    public ulong? NumberOf(char flag) =>
        TokenOf(flag) is { } token ? ulong.Parse(token, CultureInfo.InvariantCulture) : null;

    /// <summary>An expiry.</summary>
    public Exptime ExpiryOf(char flag) =>
        new(TokenOf(flag) is { } token ? long.Parse(token, CultureInfo.InvariantCulture) : 0);

    /// <summary>Whether a flag was given, and before another one: they take effect in their order.</summary>
    public bool HasBefore(char flag, char other) =>
        Has(flag) && _all.FindIndex(one => one.Flag == flag) < _all.FindIndex(one => one.Flag == other);

    /// <summary>What is sent back, in the order in which it was asked for.</summary>
    /// <param name="numberOf">What the command answers to a flag besides key and opaque; null: nothing.</param>
    public string Echo(Func<char, long?>? numberOf = null)
    {
        var text = new StringBuilder();
        foreach ((char flag, string token) in _all)
        {
            string? told = flag switch
            {
                'O' => token,
                'k' => Has('b') ? $"{_keyText} b" : _keyText,
                _ => numberOf?.Invoke(flag)?.ToString(CultureInfo.InvariantCulture),
            };
            if (told is not null)
                text.Append(' ').Append(flag).Append(told);
        }
        return text.ToString();
    }

    private static bool IsSound(char flag, string token) => flag switch
    {
        'T' or 'N' or 'R' => long.TryParse(token, NumberStyles.AllowLeadingSign, CultureInfo.InvariantCulture, out _),
        'C' or 'D' or 'J' => ulong.TryParse(token, NumberStyles.None, CultureInfo.InvariantCulture, out _),
        'F' => uint.TryParse(token, NumberStyles.None, CultureInfo.InvariantCulture, out _),
        _ => true,
    };

    private string? Take(Words words, int from, string refused)
    {
        if (words.Count - from > CountMax)
            return "options flags are too long";
        for (int i = from; i < words.Count; i++)
        {
            char flag = (char)words[i][0];
            string token = Encoding.Latin1.GetString(words[i][1..]);
            if (!Known.Contains(flag, StringComparison.Ordinal))
                return "invalid flag";
            if (refused.Contains(flag, StringComparison.Ordinal))
            {
                return flag == 'E'
                    ? "invalid flag E: Chorus chooses all versions. Leave it out"
                    : $"invalid flag {flag}: Chorus keeps no stale or win tokens. Leave it out, or lock with add";
            }
            if (Has(flag))
                return "duplicate flag";
            if (flag == 'O' && token.Length > OpaqueBytesMax)
                return "opaque token too long";
            if (!IsSound(flag, token))
                return "bad token in command line format";
            _all.Add((flag, token));
        }
        return TakeKey(words[1]);
    }

    private string? TakeKey(ReadOnlySpan<byte> word)
    {
        _keyText = Encoding.Latin1.GetString(word);
        if (!StorageCommands.IsKey(word))
            return "bad command line format";
        if (!Has('b'))
        {
            Key = word.ToArray();
            return null;
        }
        byte[] decoded = new byte[Base64.GetMaxDecodedFromUtf8Length(word.Length)];
        Base64.DecodeFromUtf8(word, decoded, out int consumed, out int written);
        Key = decoded[..written];
        return consumed == word.Length && written > 0 ? null : "error decoding key";
    }
}
