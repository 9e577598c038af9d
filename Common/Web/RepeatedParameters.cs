using Chorus.Common.Protocol;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Chorus.Web;

/// <summary>Refuses a request with several values for a parameter of which its route would read only one.</summary>
internal static class RepeatedParameters
{
    private const int ShownCharsMax = 40;

    /// <summary>The middleware; it must follow routing.</summary>
    public static Task RunAsync(HttpContext context, RequestDelegate next)
    {
        HttpRequest request = context.Request;
        if (!request.QueryString.HasValue || context.RoutePattern() is not { } pattern)
            return next(context);
        string method = HttpMethods.GetCanonicalizedValue(request.Method);
        // The routes that an application has added follow its own rules.
        if (Permissions.OfRoute(method, pattern) == Rights.Unlisted)
            return next(context);
        foreach ((string name, StringValues values) in request.Query)
        {
            if (values.Count > 1 && !MayRepeat(method, pattern, name) && values.Any(value => value != values[0]))
            {
                return Problem.BadRequest(
                    $"{name[..Math.Min(name.Length, ShownCharsMax)]} is given more than once",
                    "This route takes one value for that parameter; send a request for each").AnswerAsync(context);
            }
        }
        return next(context);
    }

    private static bool MayRepeat(string method, string pattern, string name) =>
        (method, pattern, name.ToLowerInvariant()) is ("GET" or "HEAD", "/keys", "key")
            or ("GET" or "HEAD", TopicReadRoute.Pattern, "key" or "match")
            or ("GET" or "HEAD", SubscribersRoute.Pattern, "sub")
            or ("POST", TopicReadRoute.Pattern, "header")
            or (_, "/livez" or "/readyz", "exclude")
            // Browsers' libraries add it to bypass caches.
            or (_, _, "_");
}
