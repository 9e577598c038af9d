using System.Security.Cryptography.X509Certificates;
using System.Text.Json;

namespace TeamChat;

/// <param name="Names">Who has a page open.</param>
/// <param name="Problem">Why the list of some server is unknown; null if all have answered.</param>
internal sealed record OnlineUsers(IReadOnlySet<string> Names, string? Problem)
{
    public bool IsComplete => Problem is null;
}

/// <summary>Who is online. Each server knows only its own subscribers, so this unites their lists.</summary>
/// <param name="http">Has a token that may read the topic.</param>
/// <param name="servers">The URL of every server at which browsers read, and not that of a load balancer.</param>
/// <param name="time">The clock.</param>
internal sealed class Presence(HttpClient http, string[] servers, TimeProvider time)
{
    private static readonly TimeSpan KeepListsFor = TimeSpan.FromMinutes(1);

    private readonly KnownList?[] _lists = new KnownList?[servers.Length];

    public OnlineUsers Online { get; private set; } = new(new HashSet<string>(), "no server has been asked yet");

    /// <summary>A client with the token and the authority of an application's keyring.</summary>
    public static HttpClient ClientFor(string keyring)
    {
        var trust = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
        };
        trust.CustomTrustStore.ImportFromPemFile(Path.Combine(keyring, "ca.crt"));
        string token = File.ReadAllText(Path.Combine(keyring, "token")).Trim();
        var handler = new SocketsHttpHandler { UseProxy = false, SslOptions = { CertificateChainPolicy = trust } };
        return new HttpClient(handler)
        {
            Timeout = TimeSpan.FromSeconds(5),
            DefaultRequestHeaders = { Authorization = new("Bearer", token) },
        };
    }

    public async Task<OnlineUsers> RefreshAsync()
    {
        string?[] problems = await Task.WhenAll(servers.Select(AskAsync));
        HashSet<string> names =
        [
            .. _lists.OfType<KnownList>().Where(list => time.GetElapsedTime(list.ReceivedAt) < KeepListsFor)
                .SelectMany(list => list.Users),
        ];
        Online = new OnlineUsers(names, problems.FirstOrDefault(problem => problem is not null));
        return Online;
    }

    // A failure says nothing about the users, so the last list stays.
    private async Task<string?> AskAsync(string server, int index)
    {
        try
        {
            var url = new Uri(new Uri(server), $"topic/{Rooms.Topic}/subscribers");
            Listing? listing = await http.GetFromJsonAsync<Listing>(url);
            if (listing?.Subscribers is null)
                return $"{server} has sent no list";
            _lists[index] = new KnownList(listing.Subscribers, time.GetTimestamp());
            return null;
        }
        catch (Exception error) when (
            error is HttpRequestException or IOException or OperationCanceledException or JsonException)
        {
            return $"{server}: {error.Message}";
        }
    }

    private sealed record Listing(string[]? Subscribers);

    private sealed record KnownList(string[] Users, long ReceivedAt);
}
