using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Text;

namespace Chorus.SystemTest;

/// <summary>Memcached's text protocol over TLS, at any replica.</summary>
internal sealed class Memcached(Cluster cluster, Random random) : IProtocol
{
    private TcpClient? _connection;
    private StreamReader? _reader;

    public string Name => "memcached";

    public bool HasTransactions => false;

    public bool HasExpiry => true;

    public async Task<Outcome> WriteAsync(Write write)
    {
        int seconds = (int)(write.Lifetime?.TotalSeconds ?? 0);
        string? answer = await AskAsync(write.Value is null
            ? $"delete {write.Keys[0]}\r\n"
            : $"set {write.Keys[0]} 0 {seconds} {write.Value.Length}\r\n{write.Value}\r\n");
        return answer is "STORED" or "DELETED" ? Outcome.Acknowledged : FailureOf(write.Keys[0], answer);
    }

    public async Task<(Outcome, long)> IncrementAsync(string key)
    {
        string? answer = await AskAsync($"incr {key} 1\r\n");
        return long.TryParse(answer, out long sum) ? (Outcome.Acknowledged, sum) : (FailureOf(key, answer), 0);
    }

    public async Task<Values?> ReadAsync(string[] keys)
    {
        string? answer = await AskAsync($"get {keys[0]}\r\n");
        if (answer == "END")
            return new Values([null]);
        if (answer is null || answer.StartsWith("SERVER_ERROR", StringComparison.Ordinal))
        {
            Dispose();
            return null;
        }
        return await AskAsync("") is { } value && await AskAsync("") == "END" ? new Values(value) : null;
    }

    public void Dispose()
    {
        _reader?.Dispose();
        _connection?.Dispose();
        _connection = null;
    }

    private static Outcome FailureOf(string key, string? answer) =>
        answer is null || answer.StartsWith("SERVER_ERROR outcome unknown", StringComparison.Ordinal) ? Outcome.Unknown
        : answer.StartsWith("SERVER_ERROR", StringComparison.Ordinal) ? Outcome.Refused
        : throw new ViolationException($"memcached answers a write of {key} with {answer}");

    // Sends a request and returns the next line; null if the connection breaks or is silent.
    private async Task<string?> AskAsync(string request)
    {
        using var timeout = new CancellationTokenSource(Web.Timeout);
        try
        {
            if (_connection is null)
            {
                _connection = new TcpClient { NoDelay = true };
                await _connection.ConnectAsync(
                    IPEndPoint.Parse(cluster.Nodes[random.Next(cluster.Nodes.Length)].Memcached), timeout.Token);
                var stream = new SslStream(_connection.GetStream());
                await stream.AuthenticateAsClientAsync(PortAccess.Tls, timeout.Token);
                _reader = new StreamReader(stream);
                if (PortAccess.Token is { } token)
                {
                    string? response = await AskAsync($"set auth 0 0 {token.Length + 2}\r\nw {token}\r\n");
                    Run.Expect(response is null or "STORED", $"memcached answers a token with {response}");
                    if (response is null)
                        return null;
                }
            }
            await _reader!.BaseStream.WriteAsync(Encoding.UTF8.GetBytes(request), timeout.Token);
            if (await _reader.ReadLineAsync(timeout.Token) is { } line)
                return line;
        }
        catch (Exception error) when (error is IOException or SocketException or OperationCanceledException
            or AuthenticationException)
        {
            // The next request connects again.
        }
        Dispose();
        return null;
    }
}
