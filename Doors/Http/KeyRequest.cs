using System.Globalization;
using System.Text;
using System.Web;
using Chorus.Common.Protocol;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Extensions.Primitives;

namespace Chorus.Doors;

/// <summary>Reads what a request for keys says.</summary>
internal static class KeyRequest
{
    /// <summary>Most bytes of a body.</summary>
    public const int BodyBytesMax = 5 << 20;

    private const string Path = "/key/";

    /// <summary>
    /// The key: what stands behind <c>/key/</c>, or in <c>?key=</c>. Taken from what was sent, and decoded once: the
    /// server's own decoding leaves <c>%2F</c> as it is.
    /// </summary>
    public static byte[] KeyOf(HttpContext context)
    {
        if (BytesOf(context, "key") is { Length: > 0 } named)
            return named;
        string target = context.Features.Get<IHttpRequestFeature>()!.RawTarget;
        int end = target.IndexOf('?', StringComparison.Ordinal);
        if (end >= 0)
            target = target[..end];
        int at = target.IndexOf(Path, StringComparison.Ordinal);
        byte[]? key = at < 0 ? null : Decode(target[(at + Path.Length)..]);
        return key is { Length: > 0 }
            ? key
            : throw new ProblemException(Problem.BadRequest(
                "the path names no key, or has a % without two hexadecimal digits behind it",
                "Write /key/KEY or /key?key=KEY"));
    }

    /// <summary>The bytes of a parameter, which need not be text; none where it is not given.</summary>
    public static byte[] BytesOf(HttpContext context, string name)
    {
        var query = new QueryStringEnumerable(context.Request.QueryString.Value);
        foreach (QueryStringEnumerable.EncodedNameValuePair pair in query)
        {
            if (pair.DecodeName().Span.Equals(name, StringComparison.OrdinalIgnoreCase))
                return HttpUtility.UrlDecodeToBytes(pair.EncodedValue.ToString());
        }
        return [];
    }

    /// <summary>Bytes as they stand in a parameter.</summary>
    public static string Escape(ReadOnlyMemory<byte> bytes) => string.Concat(bytes.ToArray().Select(
        one => Ascii.IsValid(one) ? Uri.EscapeDataString($"{(char)one}") : Uri.HexEscape((char)one)));

    /// <summary>The whole body.</summary>
    public static async Task<byte[]> BodyOfAsync(HttpContext context, BodyBudget budget)
    {
        RefuseLong(context.Request.ContentLength ?? 0);
        using var body = new MemoryStream();
        byte[] part = new byte[16 << 10];
        int read;
        while ((read = await context.Request.Body.ReadAsync(part, context.RequestAborted).ConfigureAwait(false)) > 0)
        {
            RefuseLong(body.Length + read);
            budget.Hold(context, body.Length + read);
            body.Write(part, 0, read);
        }
        return body.ToArray();
    }

    /// <summary>How a read is answered: <c>?consistency=</c>, or <c>?level=</c> as rqlite says it.</summary>
    public static ReadMode ReadsOf(HttpContext context)
    {
        string mode = context.Request.Query["consistency"].FirstOrDefault()
            ?? context.Request.Query["level"].FirstOrDefault() ?? "";
        return mode switch
        {
            "" => ReadMode.Server,
            "index" or "linearizable" or "strong" => ReadMode.Index,
            "lease" or "weak" => ReadMode.Lease,
            "stale" or "none" => ReadMode.Stale,
            _ => throw new ProblemException(Problem.BadRequest(
                $"there is no consistency '{mode}'", "Use index, lease or stale")),
        };
    }

    /// <summary>How long a value is to live: <c>?ttl=</c>, in seconds.</summary>
    public static TimeSpan? LifetimeOf(HttpContext context)
    {
        if (context.Request.Query["ttl"].FirstOrDefault() is not { } text)
            return null;
        bool isNumber = double.TryParse(
            text, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double seconds);
        return isNumber && seconds is > 0 and < 1e10
            ? TimeSpan.FromSeconds(seconds)
            : throw new ProblemException(Problem.BadRequest(
                $"ttl={text} is no number of seconds", "Write ?ttl=60, or ?ttl=0.5"));
    }

    /// <summary>The versions that a header of conditions names; null: there is none. A star is left out.</summary>
    /// <param name="tags">Such as <c>"12", W/"13"</c>: proxies make a tag weak, and mean the same.</param>
    /// <param name="isAny">Whether a star stands there.</param>
    public static List<ulong>? VersionsOf(StringValues tags, out bool isAny)
    {
        isAny = false;
        if (tags.Count == 0)
            return null;
        List<ulong> versions = [];
        foreach (string tag in tags.ToString().Split(',', StringSplitOptions.TrimEntries))
        {
            string text = tag.StartsWith("W/", StringComparison.Ordinal) ? tag[2..] : tag;
            if (text == "*")
                isAny = true;
            else if (ulong.TryParse(text.Trim('"'), NumberStyles.None, CultureInfo.InvariantCulture, out ulong version))
                versions.Add(version);
            else
                versions.Add(0);
        }
        return versions;
    }

    /// <summary>Whether a header of conditions names the value that is there.</summary>
    /// <param name="tags">The header.</param>
    /// <param name="version">Of the value; null: there is none.</param>
    public static bool Names(StringValues tags, ulong? version) =>
        version is { } present && VersionsOf(tags, out bool isAny) is { } named
        && (isAny || (present > 0 && named.Contains(present)));

    private static void RefuseLong(long length)
    {
        if (length > BodyBytesMax)
        {
            throw new ProblemException(new Problem(
                StatusCodes.Status413PayloadTooLarge, "too_large", "The body is too long",
                $"a request has at most {BodyBytesMax} bytes", "Split it"));
        }
    }

    private static byte[]? Decode(string text)
    {
        byte[] bytes = new byte[text.Length];
        int length = 0;
        for (int i = 0; i < text.Length; i++)
        {
            if (text[i] != '%')
                bytes[length++] = (byte)text[i];
            else if (i + 2 < text.Length && byte.TryParse(
                text.AsSpan(i + 1, 2), NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture, out byte one))
            {
                bytes[length++] = one;
                i += 2;
            }
            else
                return null;
        }
        return bytes[..length];
    }
}
