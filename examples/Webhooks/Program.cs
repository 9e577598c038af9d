// A service that sends webhooks for many customers. README.md shows how to run it.
using Chorus.Common.Client;
using Chorus.Examples.Webhooks;

WebApplicationBuilder builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
builder.Services.AddSingleton(TimeProvider.System).AddSingleton(_ => new HttpClient(
    new SocketsHttpHandler { AllowAutoRedirect = false, PooledConnectionLifetime = TimeSpan.FromMinutes(5) }));
builder.Services.AddChorusClient(builder.Configuration["servers"] ?? "127.0.0.1:11000,127.0.0.1:11001,127.0.0.1:11002")
    .AddChorusConsumer<string, Sender>(Sender.Events, Sender.Queue, new()
    {
        Shared = true,
        OrderByKey = true,
        Concurrency = 64,
        Timeout = TimeSpan.FromSeconds(10),
        RetryFor = TimeSpan.FromHours(24),
    });
WebApplication app = builder.Build();
TopicClient events = app.Services.GetRequiredService<ITopics>().Topic(Sender.Events);
WorkQueue queue = events.Queue(Sender.Queue);
await events.CreateAsync();

app.MapPost("/customers/{customer}/events", async (string customer, HttpRequest request) =>
{
    using var body = new StreamReader(request.Body);
    PublishResult place = await events.PublishAsync(await body.ReadToEndAsync(), new() { Key = customer });
    return new { Id = place.Offset };
});
app.MapPost("/customers/{customer}/pause", (string customer) => queue.PauseKeyAsync(customer));
app.MapPost("/customers/{customer}/resume", (string customer) => queue.ResumeKeyAsync(customer));
app.MapPost("/customers/{customer}/purge", (string customer) => queue.PurgeKeyAsync(customer));

app.MapGet("/queue", () => queue.DescribeAsync());
app.MapGet("/failed", () => queue.ListJobsAsync(JobStatus.Dead).Select(job => new { Id = job.Offset, job.Error }));
app.MapPost("/failed/{id}/redeliver", async (uint id) =>
{
    try
    {
        await queue.ReplayAsync(id);
        return Results.Accepted();
    }
    catch (TopicException error) when (error.Error == TopicError.NoJob)
    {
        return Results.NotFound($"event {id} has not failed");
    }
});

// Stands in for the customers' endpoints.
app.MapPost("/receiver/{customer}", async (string customer, HttpRequest request) =>
{
    using var body = new StreamReader(request.Body);
    Console.WriteLine($"{customer} got {await body.ReadToEndAsync()}");
});

await app.RunAsync();
