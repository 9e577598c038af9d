using System.Net.Sockets;
using System.Text;

namespace Chorus.Tests.Doors;

/// <summary>One replica with all front doors, for all tests of them, one after the other.</summary>
[CollectionDefinition(Collection)]
public sealed class DoorServers : ICollectionFixture<DoorServers>, IDisposable
{
    public const string Collection = "front doors";

    private readonly RunningServer _server;

    public DoorServers()
    {
        int[] ports = FreePorts.Take(2);
        (MemcachedPort, ClassroomPort) = (ports[0], ports[1]);
        _server = new RunningServer(
            "-memcached", $":{MemcachedPort}", "-memcached-flush", "-cs733", $":{ClassroomPort}");
        _server.AwaitAsync("readyz").Wait();
    }

    public int MemcachedPort { get; }

    public int ClassroomPort { get; }

    public string ClientAddress => _server.ClientAddress;

    public HttpClient Http => _server.Http;

    public TextLine Memcached() => new(MemcachedPort);

    public TextLine Classroom() => new(ClassroomPort);

    public void Dispose() => _server.Dispose();
}

/// <summary>A connection on which text is sent and awaited.</summary>
public sealed class TextLine : IDisposable
{
    private readonly TcpClient _client;
    private readonly NetworkStream _stream;

    public TextLine(int port)
    {
        _client = new TcpClient("127.0.0.1", port) { NoDelay = true, ReceiveTimeout = Waiting.PatienceMs };
        _stream = _client.GetStream();
    }

    public void Send(string text) => _stream.Write(Encoding.Latin1.GetBytes(text));

    /// <summary>Reads as much as is expected, and compares.</summary>
    public void Expect(string text)
    {
        byte[] answer = new byte[text.Length];
        int read = 0;
        // A shorter answer shows by what it is, not by a time-out.
        while (read < answer.Length && !IsOther(answer.AsSpan(0, read), text))
        {
            int some = _stream.Read(answer, read, answer.Length - read);
            if (some == 0)
                break;
            read += some;
        }
        Assert.Equal(text, Encoding.Latin1.GetString(answer, 0, read));
    }

    public void Ask(string request, string answer)
    {
        Send(request);
        Expect(answer);
    }

    /// <summary>A request whose answer ends with a line.</summary>
    public string Ask(string request)
    {
        Send(request);
        var line = new StringBuilder();
        for (int one = _stream.ReadByte(); one is not ('\n' or -1); one = _stream.ReadByte())
            line.Append((char)one);
        return line.ToString().TrimEnd('\r');
    }

    public void ExpectEnd()
    {
        try
        {
            Assert.Equal(-1, _stream.ReadByte());
        }
        catch (IOException error)
            when (error.InnerException is SocketException { SocketErrorCode: not SocketError.TimedOut })
        {
        }
    }

    public void Dispose() => _client.Dispose();

    private static bool IsOther(ReadOnlySpan<byte> answer, string text) =>
        !Encoding.Latin1.GetBytes(text).AsSpan().StartsWith(answer);
}
