using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Routing;

namespace Chorus.Web;

/// <summary>Tells clients that a publish may name a lane.</summary>
internal static class LanesHeader
{
    public const string Name = "X-Chorus-Lanes";

    /// <summary>Adds it to all responses: a client of 0.11.0 takes a 400 without it for a lack of lanes.</summary>
    public static void AddTo(IEndpointRouteBuilder routes) =>
        ((IApplicationBuilder)routes).Use(next => context =>
        {
            context.Response.Headers[Name] = "1";
            return next(context);
        });
}
