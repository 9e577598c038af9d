using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Web;
using Microsoft.AspNetCore.Http;

namespace Chorus.Doors;

/// <summary><c>GET /topic/NAME/timers</c> and <c>DELETE /topic/NAME/timer/NAME</c>. A publish sets a timer.</summary>
internal sealed class TimerRoutes(TopicRequests requests, BodyBudget budget)
{
    private const int DefaultLimit = 100;

    /// <summary>The parameters of a publish that make it a timer.</summary>
    public static TimerFields FieldsOf(HttpContext context)
    {
        var fields = new TimerFields(name => context.Request.Query[name] switch
        {
            [] => null,
            [var text] => text,
            _ => throw JsonFields.Invalid($"{name} is given more than once"),
        });
        if (fields.AreGiven && context.Request.IsOn("batch"))
            throw new ProblemException(Problem.BadRequest("a timer has one message", "Send a request for each"));
        if (fields.AreGiven && context.Request.Headers.ContainsKey("Idempotency-Key"))
        {
            throw new ProblemException(Problem.BadRequest(
                "a timer cannot have an Idempotency-Key", "Name it with ?timer=NAME, so that a repeat replaces it"));
        }
        return fields;
    }

    public async Task ListAsync(HttpContext context)
    {
        string topic = TopicRequest.TopicOf(context);
        TopicRequest.AllowOnly(context, "prefix", "after", "limit", "shorten");
        int valueBytesMax = TopicRequest.ShortenOf(context) ?? int.MaxValue;
        var query = new TimerQuery
        {
            Prefix = context.Request.Query["prefix"].FirstOrDefault() ?? "",
            After = context.Request.Query["after"].FirstOrDefault() ?? "",
            Limit = (uint)(TopicRequest.IntegerOf(context, "limit", 1, TimerRules.ListedMax) ?? DefaultLimit),
        };
        TimerPage page = await requests.ListTimersAsync(topic, query, context.RequestAborted).ConfigureAwait(false)
            ?? throw TopicProblems.NoTopic(topic);
        var json = new JsonObject
        {
            ["timers"] = new JsonArray([.. page.Timers.Select(one => new TimerDescription(one).ToJson(valueBytesMax))]),
            ["more"] = page.HasMore,
        };
        await TopicRoutes.RespondAsync(context, budget, json).ConfigureAwait(false);
    }

    /// <summary>As for keys, this succeeds if there is no such timer. The response says whether there was.</summary>
    public async Task CancelAsync(HttpContext context)
    {
        TopicStep step = TimerRequests.CancelStep(TopicRequest.TopicOf(context), TopicRequest.NameOf(context, "timer"));
        if (context.Request.Query.Keys.Any(name => name != "_"))
            throw JsonFields.Invalid("this request has no parameters");
        if (TopicConditions.Of(context) is { MustExist: true } or { MustBeMissing: true })
            throw JsonFields.Invalid("a cancel can have neither If-Match nor If-None-Match");
        TopicResult[] results = await TopicRoutes.ApplyAsync(requests, step).ConfigureAwait(false);
        await TopicRoutes.RespondAsync(context, budget, TimerRequests.JsonOf(step, results[0])).ConfigureAwait(false);
    }
}
