using System.Text;
using System.Text.Json.Nodes;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Common.Reading;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;

namespace Chorus.Web;

/// <summary><c>GET /topics</c> and <c>GET /topic/NAME</c> at a Logger, without settings and consumers.</summary>
internal static class ArchiveRoutes
{
    /// <summary>Adds the routes.</summary>
    public static void Map(IEndpointRouteBuilder routes, LoggerView view, ArchivePages pages, DataGuard guard)
    {
        routes.MapGetAndHead("/topics", guard.Wrap(context => ListAsync(context, view, pages)));
        routes.MapGetAndHead("/topic/{topic}", guard.Wrap(context => DescribeAsync(context, pages)));
    }

    private static async Task ListAsync(HttpContext context, LoggerView view, ArchivePages pages)
    {
        string prefix = context.Request.Query["prefix"].FirstOrDefault() ?? "";
        DataGuard.Permit(context, Encoding.UTF8.GetBytes(prefix));
        TopicInfo[] topics = await pages.ListAsync(context.RequestAborted).ConfigureAwait(false);
        HashSet<string> ambiguous = view.AmbiguousNames();
        IEnumerable<JsonObject> listed = topics
            .Where(topic => topic.Name.StartsWith(prefix, StringComparison.Ordinal))
            .Select(topic => Summarize(topic, ambiguous.Contains(topic.Name)));
        await Json.AnswerAsync(context, new JsonArray([.. listed])).ConfigureAwait(false);
    }

    private static JsonObject Summarize(TopicInfo topic, bool isAmbiguous)
    {
        JsonObject json = TopicJson.Summarize(topic);
        if (isAmbiguous)
            json["ambiguous"] = true;
        return json;
    }

    private static async Task DescribeAsync(HttpContext context, ArchivePages pages)
    {
        string name = TopicRequest.TopicOf(context);
        TopicInfo topic = await pages.FindAsync(name, context.RequestAborted).ConfigureAwait(false)
            ?? throw TopicProblems.NoTopic(name);
        JsonObject json = TopicJson.Summarize(topic);
        json["partitions"] = TopicJson.PartitionsOf(topic);
        await Json.AnswerAsync(context, json).ConfigureAwait(false);
    }
}
