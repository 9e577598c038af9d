using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Chorus.Common.Client;

namespace Chorus.Common.Hosting;

/// <summary>
/// A verified JSON Web Token (RFC 7519), with which an application lets a user read some keys of one topic.
/// </summary>
/// <remarks>
/// As RFC 8725 advises, the token chooses neither its algorithm nor a key of its own, and no claim is used before the
/// signature is verified. No error repeats a part of the token.
/// </remarks>
/// <param name="Signer">Who has signed it.</param>
/// <param name="Topic">The name of the topic.</param>
/// <param name="Keys">The messages that it opens.</param>
/// <param name="ValidUntil">Its expiry, with the allowance for clocks that differ.</param>
internal sealed record Ticket(TrustedSigner Signer, string Topic, KeyFilter Keys, DateTimeOffset ValidUntil)
{
    /// <summary>A single ticket cannot be revoked, so none may last long.</summary>
    public const int LifetimeSecondsMax = 86_400;

    /// <summary>The limit of <see cref="User"/>, in UTF-8.</summary>
    public const int UserBytesMax = 256;

    private const int SkewSeconds = 30;
    private const int SignatureBytes = 64;

    // Holds the longest keys, even if a library escapes all characters beyond ASCII.
    private const int CharsMax = 24 << 10;
    private const string Algorithm = "ES256";
    private const string Audience = "chorus";

    /// <summary>
    /// A hash of its signed part. Its whole text would not identify it, because the holder can change the signature's
    /// padding, white space and even its numbers, and keep it valid.
    /// </summary>
    public UInt128 Id { get; private init; }

    /// <summary>The claim <c>sub</c>; null if it names nobody.</summary>
    public string? User { get; private init; }

    /// <summary>Whether a text has the three parts of a signed token.</summary>
    public static bool HasForm(string text) => text.AsSpan().Count('.') == 2;

    /// <summary>Whether a text claims to be a ticket. This verifies nothing.</summary>
    public static bool IsClaimedBy(string text)
    {
        try
        {
            return HasForm(text) && ParseObject(text.Split('.')[1]) is var claims
                && IsForChorus(claims) && TextOf(claims, "topic") is not null;
        }
        catch (Exception error) when (IsMalformed(error))
        {
            return false;
        }
    }

    /// <summary>Verifies a ticket.</summary>
    /// <param name="text">The token in its compact form.</param>
    /// <param name="findSigner">Finds a trusted signer by its name.</param>
    /// <param name="now">The time.</param>
    /// <exception cref="TicketException">It is not valid.</exception>
    public static Ticket Verify(string text, Func<string, TrustedSigner?> findSigner, DateTimeOffset now)
    {
        if (text.Length > CharsMax)
            throw new TicketException($"the ticket has more than {CharsMax} characters", "Leave out other claims");
        if (!HasForm(text))
            throw Malformed();
        try
        {
            string[] parts = text.Split('.');
            TrustedSigner signer = SignerOf(ParseObject(parts[0]), findSigner);
            byte[] signed = Encoding.UTF8.GetBytes($"{parts[0]}.{parts[1]}");
            byte[] signature = Base64Url.DecodeFromChars(parts[2]);
            if (signature.Length != SignatureBytes)
            {
                throw new TicketException(
                    $"the signature of the ticket does not have {SignatureBytes} bytes",
                    "Encode it as IEEE P1363 instead of DER. In Node.js, set dsaEncoding to ieee-p1363");
            }
            if (!signer.HasSigned(signed, signature))
            {
                throw new TicketException(
                    "the signature of the ticket is wrong", "Sign it with the private key of the signer in its kid");
            }
            UInt128 id = BitConverter.ToUInt128(SHA256.HashData(signed));
            return Read(ParseObject(parts[1]), signer, now) with { Id = id };
        }
        catch (KeyFilterException error)
        {
            throw new TicketException($"the keys and prefixes of the ticket are not valid: {error.Cause}", error.Cure);
        }
        catch (Exception error) when (IsMalformed(error))
        {
            throw Malformed();
        }
    }

    /// <summary>Signs a ticket, as an application does with its own library.</summary>
    public static string Sign(
        ECDsa key, string signer, string topic, IEnumerable<string> keys, IEnumerable<string> prefixes,
        DateTimeOffset expiry, string? user = null)
    {
        var header = new JsonObject { ["alg"] = Algorithm, ["kid"] = signer };
        var claims = new JsonObject
        {
            ["aud"] = Audience,
            ["exp"] = expiry.ToUnixTimeSeconds(),
            ["topic"] = topic,
            ["keys"] = new JsonArray([.. keys.Select(text => (JsonNode)text)]),
            ["prefixes"] = new JsonArray([.. prefixes.Select(text => (JsonNode)text)]),
        };
        if (user is not null)
            claims["sub"] = user;
        string signed = $"{Encode(header)}.{Encode(claims)}";
        byte[] signature = key.SignData(Encoding.UTF8.GetBytes(signed), HashAlgorithmName.SHA256);
        return $"{signed}.{Base64Url.EncodeToString(signature)}";
    }

    private static TrustedSigner SignerOf(JsonElement header, Func<string, TrustedSigner?> findSigner)
    {
        if (TextOf(header, "alg") != Algorithm)
            throw new TicketException($"the alg of the ticket is not {Algorithm}", "Sign it with that algorithm");
        if (header.TryGetProperty("crit", out _))
            throw new TicketException("the ticket demands an extension with crit", "Leave that out of its header");
        if (TextOf(header, "kid") is not { } name)
            throw new TicketException("the header of the ticket has no kid", "Set it to the name of the signer");
        return findSigner(name) ?? throw new TicketException(
            "the kid of the ticket names a signer that is unknown or revoked",
            "Create one with Client access signer, and give its file to every server");
    }

    private static Ticket Read(JsonElement claims, TrustedSigner signer, DateTimeOffset now)
    {
        if (!IsForChorus(claims))
            throw new TicketException($"the aud of the ticket is not {Audience}", $"Set that claim to {Audience}");
        DateTimeOffset validUntil = CheckTimes(claims, now);
        if (TextOf(claims, "topic") is not { } topic)
            throw new TicketException("the ticket has no topic", "Set that claim to the name of one topic");
        if (!signer.Covers(topic))
        {
            throw new TicketException(
                "the topic of the ticket is outside the prefixes of its signer", "Client access list shows them");
        }
        if (!claims.TryGetProperty("keys", out _) && !claims.TryGetProperty("prefixes", out _))
            throw new TicketException("the ticket opens no key", "Add the claim keys or prefixes, as an array");
        byte[][] prefixes = ListOf(claims, "prefixes");
        // It usually comes from a variable that was not set.
        if (prefixes.Any(prefix => prefix.Length == 0))
            throw new TicketException("the ticket has an empty prefix", "Name the keys of one user, as in user/7/");
        var keys = new KeyFilter(
            ListOf(claims, "keys").Select(KeyPattern.Exactly).Concat(prefixes.Select(KeyPattern.StartingWith)));
        return new Ticket(signer, topic, keys, validUntil) { User = UserOf(claims) };
    }

    // Earlier releases did not read this claim, so no value of it may make a ticket invalid.
    private static string? UserOf(JsonElement claims)
    {
        if (!claims.TryGetProperty("sub", out JsonElement sub))
            return null;
        try
        {
            string? user = sub.ValueKind switch
            {
                JsonValueKind.String => sub.GetString(),
                JsonValueKind.Number when !sub.GetRawText().AsSpan().ContainsAny(".eE") => sub.GetRawText(),
                _ => null,
            };
            return Encoding.UTF8.GetByteCount(user ?? "") is > 0 and <= UserBytesMax ? user : null;
        }
        catch (Exception error) when (IsMalformed(error))
        {
            return null;
        }
    }

    private static DateTimeOffset CheckTimes(JsonElement claims, DateTimeOffset now)
    {
        const string CheckClocks = "check the clocks of the signer and of this server";
        double nowSeconds = now.ToUnixTimeMilliseconds() / 1e3;
        double expiry = SecondsOf(claims, "exp")
            ?? throw new TicketException("the ticket has no exp", "Set it to the expiry, in seconds since 1970");
        if (expiry + SkewSeconds <= nowSeconds)
            throw TicketException.Expired();
        if (expiry - SkewSeconds > nowSeconds + LifetimeSecondsMax)
        {
            throw new TicketException(
                "the exp of the ticket is more than a day ahead",
                $"Choose an earlier time, in seconds and not milliseconds, or {CheckClocks}");
        }
        if (SecondsOf(claims, "nbf") - SkewSeconds > nowSeconds)
            throw new TicketException("the ticket is not valid yet", $"Wait for its nbf, or {CheckClocks}");
        return now.AddSeconds(expiry + SkewSeconds - nowSeconds);
    }

    private static bool IsForChorus(JsonElement claims)
    {
        static bool IsOurs(JsonElement name) => name.ValueKind == JsonValueKind.String && name.ValueEquals(Audience);

        return claims.TryGetProperty("aud", out JsonElement audience)
            && (audience.ValueKind == JsonValueKind.Array ? audience.EnumerateArray().Any(IsOurs) : IsOurs(audience));
    }

    private static string? TextOf(JsonElement json, string name) =>
        json.TryGetProperty(name, out JsonElement value) && value.ValueKind == JsonValueKind.String
            ? value.GetString()
            : null;

    private static double? SecondsOf(JsonElement claims, string name)
    {
        if (!claims.TryGetProperty(name, out JsonElement value))
            return null;
        return value.ValueKind == JsonValueKind.Number
            ? value.GetDouble()
            : throw new TicketException($"the {name} of the ticket is not a number", "Write seconds since 1970");
    }

    private static byte[][] ListOf(JsonElement claims, string name)
    {
        // Go writes null for a list that is empty.
        if (!claims.TryGetProperty(name, out JsonElement list) || list.ValueKind == JsonValueKind.Null)
            return [];
        // The libraries of .NET write a claim with a single value as a string.
        if (list.ValueKind == JsonValueKind.String)
            return [Encoding.UTF8.GetBytes(list.GetString()!)];
        if (list.ValueKind != JsonValueKind.Array
            || list.EnumerateArray().Any(item => item.ValueKind != JsonValueKind.String))
        {
            throw new TicketException(
                $"the {name} of the ticket are not an array of strings", "Write each entry as a string");
        }
        return [.. list.EnumerateArray().Select(item => Encoding.UTF8.GetBytes(item.GetString()!))];
    }

    // With a repeated claim, the signer and this server might each believe another one.
    private static JsonElement ParseObject(string part)
    {
        var options = new JsonDocumentOptions { AllowDuplicateProperties = false };
        using var json = JsonDocument.Parse(Base64Url.DecodeFromChars(part), options);
        JsonElement root = json.RootElement;
        return root.ValueKind == JsonValueKind.Object ? root.Clone() : throw new JsonException();
    }

    private static string Encode(JsonObject json) =>
        Base64Url.EncodeToString(Encoding.UTF8.GetBytes(json.ToJsonString()));

    // The last is what the JSON reader throws for a string that is not Unicode.
    private static bool IsMalformed(Exception error) =>
        error is FormatException or JsonException or InvalidOperationException;

    private static TicketException Malformed() => new(
        "the ticket is not a well-formed JSON Web Token",
        "Send it unchanged. An ordinary token belongs in the header Authorization");
}

/// <summary>A ticket is not valid.</summary>
internal sealed class TicketException(string cause, string cure) : Exception(cause)
{
    public string Cure => cure;

    /// <summary>Whether it was valid before, which is routine.</summary>
    public bool HasExpired { get; private init; }

    public static TicketException Expired() => new(
        "the ticket has expired", "Get a new one, and continue with from= and the last id or cursor")
    {
        HasExpired = true,
    };
}
