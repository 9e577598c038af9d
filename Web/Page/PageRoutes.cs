using System.Reflection;
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;

namespace Chorus.Web;

/// <summary>The live page at <c>/</c>, and the events that it shows.</summary>
internal static partial class PageRoutes
{
    /// <summary>Most pages that are open at the same time.</summary>
    public const int StreamsMax = 2_000;

    private static readonly byte[] Page = Read();
    private static readonly string Policy = PolicyOf(Encoding.UTF8.GetString(Page));

    public static void Map(IEndpointRouteBuilder routes, ClusterWatch watch, CancellationToken stop)
    {
        int open = 0;
        routes.MapGetAndHead("/", AnswerPageAsync);
        routes.MapGetAndHead("/events", async context =>
        {
            if (Interlocked.Increment(ref open) > StreamsMax)
            {
                Interlocked.Decrement(ref open);
                context.Response.StatusCode = StatusCodes.Status503ServiceUnavailable;
                return;
            }
            try
            {
                await StreamAsync(context, watch, stop).ConfigureAwait(false);
            }
            finally
            {
                Interlocked.Decrement(ref open);
            }
        });
    }

    private static async Task AnswerPageAsync(HttpContext context)
    {
        context.Response.ContentType = "text/html; charset=utf-8";
        context.Response.Headers.CacheControl = "no-cache";
        context.Response.Headers.ContentSecurityPolicy = Policy;
        context.Response.Headers.XContentTypeOptions = "nosniff";
        await context.Response.BodyWriter.WriteAsync(Page).ConfigureAwait(false);
    }

    // Who reads slowly misses what came meanwhile, and holds up nobody. Who does not read at all is sent away by the
    // server, which wants to get rid of some bytes each second.
    private static async Task StreamAsync(HttpContext context, ClusterWatch watch, CancellationToken stop)
    {
        context.Response.ContentType = "text/event-stream";
        context.Response.Headers.CacheControl = "no-store";
        // Otherwise nginx holds the events back until its buffer is full.
        context.Response.Headers["X-Accel-Buffering"] = "no";
        using var end = CancellationTokenSource.CreateLinkedTokenSource(context.RequestAborted, stop);
        using IDisposable watching = watch.Enter();
        (PageMessage message, Task<PageMessage> next) = watch.Begin();
        bool isLimited = TokenGate.CallerOf(context) is { IsLimited: true };
        while (true)
        {
            await context.Response.BodyWriter
                .WriteAsync(isLimited ? message.WithoutTopics : message.Whole, end.Token).ConfigureAwait(false);
            message = await next.WaitAsync(end.Token).ConfigureAwait(false);
            next = watch.Next;
        }
    }

    private static byte[] Read()
    {
        using Stream page = Assembly.GetExecutingAssembly().GetManifestResourceStream("page.html")!;
        using var bytes = new MemoryStream();
        page.CopyTo(bytes);
        return bytes.ToArray();
    }

    // The browser runs the script of this page and no other, whatever names and texts it shows.
    private static string PolicyOf(string page)
    {
        string HashOf(Regex part) => "'sha256-" + Convert.ToBase64String(
            SHA256.HashData(Encoding.UTF8.GetBytes(part.Match(page).Groups[1].Value))) + "'";
        return $"default-src 'none'; script-src {HashOf(Script())}; style-src {HashOf(Style())}; connect-src 'self'; "
            + "img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    }

    [GeneratedRegex("<script>(.*?)</script>", RegexOptions.Singleline)]
    private static partial Regex Script();

    [GeneratedRegex("<style>(.*?)</style>", RegexOptions.Singleline)]
    private static partial Regex Style();
}
