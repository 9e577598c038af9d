// A team chat. Browsers write through this application, and get new messages from a Logger. See examples/README.md.

using Chorus.Common.Client;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Routing;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using TeamChat;

WebApplicationBuilder builder =
    WebApplication.CreateBuilder(new WebApplicationOptions { Args = args, ContentRootPath = AppContext.BaseDirectory });
string keyring = builder.Configuration["keyring"] ?? "data/chat/app";
string[] loggers = (builder.Configuration["loggers"] ?? "https://localhost:18500").Split(',');
if (!Directory.Exists(keyring))
{
    Console.Error.WriteLine(
        $"There is no folder {Path.GetFullPath(keyring)}. Name another one with --keyring, or start the cluster:\n"
        + "    bin/Client cluster up -secure -origin http://localhost:5000 -dir data/chat");
    return 1;
}
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
builder.Services
    .AddChorusClient(ChorusClientOptions.FromKeyring(keyring) with { Timeout = TimeSpan.FromSeconds(30) })
    .AddSingleton<Rooms>()
    .AddSingleton(_ => new Tickets(Path.Combine(keyring, "signer.pem"), signer: "app"))
    .AddSingleton(new Presence(Presence.ClientFor(keyring), loggers, TimeProvider.System))
    .AddHostedService<PresenceAnnouncer>();

WebApplication app = builder.Build();
Rooms rooms = app.Services.GetRequiredService<Rooms>();
await rooms.CreateAsync();
app.UseFileServer();
app.MapGet("/session", async (User user) => new { loggers, Rooms.Owner, rooms = await rooms.OfAsync([user.Name]) });

RouteGroupBuilder inRoom = app.MapGroup("/rooms/{room}").AddEndpointFilter(async (call, next) =>
{
    string room = (string)call.HttpContext.GetRouteValue("room")!;
    User? user = await User.BindAsync(call.HttpContext);
    return user is not null && await rooms.IsMemberAsync(room, user.Name) ? await next(call) : Forbidden();
});

inRoom.MapGet("/ticket", (string room, User user, Tickets tickets) => tickets.Sign(user.Name, Rooms.PrefixOf(room)));

inRoom.MapGet("/messages", async (string room, string? before, CancellationToken cancellation) =>
{
    try
    {
        return Results.Ok(await rooms.ReadPageAsync(room, before, cancellation));
    }
    catch (Exception error) when (
        error is ArgumentException or TopicException { Error: TopicError.NoTopic or TopicError.WrongOffset })
    {
        return Results.BadRequest("before is not a cursor of this chat");
    }
});

inRoom.MapGet("/messages/{id:guid}", async (string room, Guid id) =>
    await rooms.FindAsync(room, id) is { } message ? Results.Ok(message) : Results.NotFound());

inRoom.MapPut("/messages/{id:guid}", async (string room, Guid id, User user, Draft draft) =>
{
    if (draft.Text is not { Length: > 0 and <= Rooms.TextLengthMax })
        return Results.BadRequest($"a message has 1 to {Rooms.TextLengthMax} characters");
    await rooms.PostAsync(room, new ChatMessage(id, user.Name, draft.Text));
    return Results.NoContent();
});

inRoom.MapDelete("/messages/{id:guid}", async (string room, Guid id, User user) =>
{
    if (await rooms.FindAsync(room, id) is not { } message || message.Author != user.Name)
        return Forbidden();
    await rooms.DeleteAsync(room, message);
    return Results.NoContent();
});

inRoom.MapGet("/members", async (string room, Presence presence) =>
{
    OnlineUsers online = presence.Online;
    string[] names = await rooms.MembersAsync(room);
    var members = names.Select(name => new { name, isOnline = online.Names.Contains(name) });
    return new { members, online.IsComplete };
});

inRoom.MapDelete("/members/{name}", async (string room, string name, User user) =>
{
    if (user.Name != Rooms.Owner)
        return Forbidden();
    await rooms.RemoveAsync(room, name);
    return Results.NoContent();
});

await app.RunAsync();
return 0;

static IResult Forbidden() => Results.StatusCode(StatusCodes.Status403Forbidden);

internal sealed record Draft(string? Text);

/// <summary>Here anybody can claim to be any user. A real application takes the user from its own session.</summary>
internal sealed record User(string Name)
{
    public static ValueTask<User?> BindAsync(HttpContext context) =>
        new(context.Request.Headers["X-User"] is [{ Length: > 0 and <= 64 } name] ? new User(name) : null);
}
