using System.Text.Json;
using Chorus.Common.Client;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Mvc;
using Microsoft.Extensions.DependencyInjection;

namespace Chorus.Examples.ChatRoom;

/// <summary>The chat in a browser: one page, and its lines as server-sent events.</summary>
internal static class Page
{
    public static async Task ServeAsync(Rooms rooms, int port, CancellationToken stop)
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(new WebApplicationOptions());
        builder.WebHost.UseKestrelCore().UseUrls($"http://127.0.0.1:{port}");
        builder.Services.AddRoutingCore();
        await using WebApplication web = builder.Build();
        web.Use(RefuseOtherSites);
        web.MapGet("/", () => Results.Stream(
            typeof(Page).Assembly.GetManifestResourceStream("page.html")!, "text/html; charset=utf-8"));
        web.MapGet("/lines", (string room, long? from, HttpContext http) =>
            SendLinesAsync(rooms, room, from ?? 0, http, stop));
        web.MapPost("/say", async ([FromBody] Saying saying, CancellationToken gone) =>
            await rooms.SayAsync(saying.Room, saying.Nick, saying.Text, gone) is { } error
                ? Results.Text(error, statusCode: StatusCodes.Status503ServiceUnavailable)
                : Results.NoContent());
        await web.StartAsync(stop);
        Console.WriteLine($"the same in a browser: http://127.0.0.1:{port}/");
        await Task.Delay(Timeout.Infinite, stop).ContinueWith(static _ => { }, TaskScheduler.Default);
    }

    // A browser that lost its connection sends the id of its last line, and misses nothing.
    private static async Task SendLinesAsync(
        Rooms rooms, string room, long from, HttpContext http, CancellationToken stop)
    {
        TopicPosition position = http.Request.Headers["Last-Event-ID"].ToString().Split('/') is [var topic, var next]
            && ulong.TryParse(topic, out ulong topicId) && uint.TryParse(next, out uint offset)
                ? TopicPosition.At(topicId, [offset])
                : TopicPosition.At(Math.Max(0, from));
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(stop, http.RequestAborted);
        http.Response.ContentType = "text/event-stream";
        http.Response.Headers.CacheControl = "no-store";
        await http.Response.Body.FlushAsync(ended.Token);
        await foreach (Line line in rooms.ListenAsync(room, position, ended.Token))
        {
            string json = JsonSerializer.Serialize(
                new { line.Index, line.Time, line.Nick, line.Text }, JsonSerializerOptions.Web);
            string id = line.TopicId == 0 ? "" : $"id: {line.TopicId}/{line.Index + 1}\n";
            await http.Response.WriteAsync($"{id}data: {json}\n\n", ended.Token);
        }
    }

    // Otherwise any page that the user visits could speak in the user's name.
    private static Task RefuseOtherSites(HttpContext http, RequestDelegate next)
    {
        bool isOwn = http.Request.Host.Host is "127.0.0.1" or "localhost"
            && http.Request.Headers["Sec-Fetch-Site"].ToString() is "" or "none" or "same-origin";
        if (isOwn)
            return next(http);
        http.Response.StatusCode = StatusCodes.Status403Forbidden;
        return Task.CompletedTask;
    }

    private sealed record Saying(string Room, string Nick, string Text);
}
