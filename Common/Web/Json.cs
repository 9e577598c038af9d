using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using Microsoft.AspNetCore.Http;

namespace Chorus.Web;

/// <summary>
/// JSON that people can read, and that a page can embed: letters stay as they are, and markup is escaped.
/// </summary>
/// <remarks>
/// No encoder of .NET does both, since those that escape markup also write each quotation mark as a number.
/// </remarks>
internal static class Json
{
    /// <summary>What is written with these must pass through <see cref="EscapeMarkup"/>.</summary>
    public static readonly JsonWriterOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private static readonly SearchValues<byte> Markup = SearchValues.Create("<>&"u8);

    public static Task AnswerAsync(HttpContext context, JsonNode node)
    {
        context.Response.ContentType = "application/json; charset=utf-8";
        context.Response.Headers.CacheControl = "no-store";
        return context.Response.WriteAsync(TextOf(node) + "\n");
    }

    /// <summary>One line, without a line break.</summary>
    public static string TextOf(JsonNode node) =>
        Encoding.UTF8.GetString(KeyJson.Make(json => node.WriteTo(json)).AsSpan(..^1));

    /// <summary>Copies JSON, or any piece of it. These characters can occur only within its strings.</summary>
    public static byte[] EscapeMarkup(ReadOnlySpan<byte> json)
    {
        const int EscapeBytes = 6;
        byte[] escaped = new byte[json.Length + (json.CountAny(Markup) * (EscapeBytes - 1))];
        Span<byte> rest = escaped;
        for (int at = json.IndexOfAny(Markup); at >= 0; at = json.IndexOfAny(Markup))
        {
            json[..at].CopyTo(rest);
            EscapeOf(json[at]).CopyTo(rest[at..]);
            json = json[(at + 1)..];
            rest = rest[(at + EscapeBytes)..];
        }
        json.CopyTo(rest);
        return escaped;
    }

    private static ReadOnlySpan<byte> EscapeOf(byte markup) => markup switch
    {
        (byte)'<' => @"\u003C"u8,
        (byte)'>' => @"\u003E"u8,
        _ => @"\u0026"u8,
    };
}
