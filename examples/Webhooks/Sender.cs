using System.Net;
using System.Text;
using Chorus.Common.Client;

namespace Chorus.Examples.Webhooks;

/// <summary>Where a customer gets its events, and how many it takes in a second.</summary>
public sealed record Subscription(Uri Url, double PerSecond);

/// <summary>Delivers the events of each customer in order. The key of an event is its customer.</summary>
public sealed class Sender(IKeyValueStore store, HttpClient http, TimeProvider time) : IMessageHandler<string>
{
    // The tag keeps the topic and the keys in one slot, so this also works in a sharded store.
    public const string Events = "{hooks}/events";
    public const string Queue = "deliver";
    public const string Subscriptions = "{hooks}/customer/";

    private const string NextTimes = "{hooks}/next/";

    public async Task HandleAsync(
        ReceivedMessage<string> message, KeyValueTransaction effects, CancellationToken cancellation)
    {
        Subscription subscription = await store.GetAsync<Subscription>(Subscriptions + message.Key, cancellation)
            ?? throw new RejectMessageException($"customer {message.Key} has no endpoint");

        // The queue runs one job of a customer at a time, so this limit holds across all processes without a lock.
        var next = await store.GetVersionedAsync<DateTimeOffset>(NextTimes + message.Key, cancellation);
        DateTimeOffset now = time.GetUtcNow();
        if (next?.Value > now)
            throw new PostponeException(next.Value - now);

        using var request = new HttpRequestMessage(HttpMethod.Post, subscription.Url);
        request.Content = new StringContent(message.Value, Encoding.UTF8);
        // After a crash an event can arrive twice, and the receiver recognizes it by this.
        request.Headers.Add("Webhook-Id", $"{message.Offset}");
        using HttpResponseMessage response =
            await http.SendAsync(request, HttpCompletionOption.ResponseHeadersRead, cancellation);
        if (response.StatusCode == HttpStatusCode.Gone)
            throw new RejectMessageException("the endpoint is gone");
        response.EnsureSuccessStatusCode();

        effects.Set(NextTimes + message.Key, now + TimeSpan.FromSeconds(1 / subscription.PerSecond));
    }
}
