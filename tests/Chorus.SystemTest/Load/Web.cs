using System.Net;

namespace Chorus.SystemTest;

/// <summary>Requests by HTTPS that may meet a dead server.</summary>
internal static class Web
{
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(15);

    public static readonly HttpClient Client =
        new(new SocketsHttpHandler { UseProxy = false, SslOptions = PortAccess.Tls })
        {
            Timeout = Timeout,
            DefaultRequestHeaders = { Authorization = PortAccess.Token is { } token ? new("Bearer", token) : null },
        };

    /// <summary>The status is 0 where there was no connection, and 504 where there was no answer.</summary>
    public static async Task<(HttpStatusCode Status, string Body)> SendAsync(
        HttpMethod method, string url, string? body = null)
    {
        using var request = new HttpRequestMessage(method, url);
        // HttpClient repeats a request without a body on another connection, which would be a second write.
        if (method != HttpMethod.Get)
            request.Content = new StringContent(body ?? "");
        request.Headers.ConnectionClose = method != HttpMethod.Get;
        try
        {
            using HttpResponseMessage response = await Client.SendAsync(request);
            return (response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (HttpRequestException error) when (error.HttpRequestError == HttpRequestError.ConnectionError)
        {
            return (0, error.Message);
        }
        catch (Exception error) when (error is HttpRequestException or IOException or OperationCanceledException)
        {
            return (HttpStatusCode.GatewayTimeout, error.Message);
        }
    }

    /// <summary>Null if a GET succeeds, otherwise the answer.</summary>
    public static async Task<string?> ObstacleAsync(string url) =>
        await SendAsync(HttpMethod.Get, url) is var (status, body) && status != HttpStatusCode.OK ? body : null;
}
