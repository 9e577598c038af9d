using System.Net;
using System.Net.Http.Headers;
using System.Net.Sockets;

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
        HttpMethod method, string url, string? body = null, EntityTagHeaderValue? ifMatch = null)
    {
        using var request = new HttpRequestMessage(method, url);
        // HttpClient repeats a request without a body on another connection, which would be a second write.
        if (method != HttpMethod.Get)
            request.Content = new StringContent(body ?? "");
        if (ifMatch is not null)
            request.Headers.IfMatch.Add(ifMatch);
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
        catch (Exception error) when (IsConnectionFailure(error))
        {
            return (HttpStatusCode.GatewayTimeout, error.Message);
        }
    }

    /// <summary>
    /// Whether a request failed as it does at a dead server. HttpClient does not wrap the SocketException of a
    /// connection that is reset right after it was accepted.
    /// </summary>
    public static bool IsConnectionFailure(Exception error) =>
        error is HttpRequestException or SocketException or IOException or OperationCanceledException;

    /// <summary>Null if a GET succeeds, otherwise the answer.</summary>
    public static async Task<string?> ObstacleAsync(string url) =>
        await SendAsync(HttpMethod.Get, url) is var (status, body) && status != HttpStatusCode.OK ? body : null;
}
