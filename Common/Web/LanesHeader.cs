using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Routing;

namespace Chorus.Web;

/// <summary>Tells clients that a publish may name a lane, which servers before 0.10.0 refuse.</summary>
internal static class LanesHeader
{
    public const string Name = "X-Chorus-Lanes";

    /// <summary>Adds it to all responses: a client takes a 400 without it for the refusal of an older server.</summary>
    public static void AddTo(IEndpointRouteBuilder routes) =>
        ((IApplicationBuilder)routes).Use(next => context =>
        {
            context.Response.Headers[Name] = "1";
            return next(context);
        });
}
