using System.Buffers.Binary;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;

namespace Chorus.SystemTest;

/// <summary>
/// A connection that fetches as Java's consumer does, which reads its socket only while the application polls.
/// librdkafka always reads.
/// </summary>
internal sealed class KafkaFetcher : IDisposable
{
    private const short Fetch = 1;
    private const short SaslHandshake = 17;
    private const short SaslAuthenticate = 36;

    private readonly TcpClient _socket = new() { ReceiveBufferSize = 64 << 10 };
    private Stream _stream = Stream.Null;

    public async Task ConnectAsync(Run run, string server)
    {
        await _socket.ConnectAsync(IPEndPoint.Parse(server), run.Stop);
        _stream = _socket.GetStream();
        if (run.HasPlainPorts)
            return;
        var secured = new SslStream(_stream);
        _stream = secured;
        await secured.AuthenticateAsClientAsync(PortAccess.Tls, run.Stop);
        if (PortAccess.Token is not { } token)
            return;
        await SendAsync(SaslHandshake, version: 1, Text("PLAIN"), run.Stop);
        await ReceiveAsync(run.Stop);
        byte[] login = Encoding.UTF8.GetBytes($"\0fetcher\0{token}");
        await SendAsync(SaslAuthenticate, version: 0, [.. Int32(login.Length), .. login], run.Stop);
        Run.Expect(await ReceiveAsync(run.Stop) is [0, 0, ..], "a fetcher cannot authenticate", Run.Failed);
    }

    /// <summary>The body of a fetch of all partitions from offset 0, with Java's default limits.</summary>
    public static byte[] RequestFor(string[] topics, int partitions)
    {
        const int ReplicaId = -1;
        const int WaitMsMax = 500;
        const int BytesMin = 1;
        const int BytesMax = 50 << 20;
        const int PartitionBytesMax = 1 << 20;
        const byte ReadUncommitted = 0;

        List<byte> body =
        [
            .. Int32(ReplicaId), .. Int32(WaitMsMax), .. Int32(BytesMin), .. Int32(BytesMax), ReadUncommitted,
            .. Int32(topics.Length),
        ];
        foreach (string topic in topics)
        {
            body.AddRange([.. Text(topic), .. Int32(partitions)]);
            for (int partition = 0; partition < partitions; partition++)
                body.AddRange([.. Int32(partition), .. new byte[sizeof(long)], .. Int32(PartitionBytesMax)]);
        }
        return [.. body];
    }

    public Task FetchAsync(byte[] request, CancellationToken cancellation) =>
        SendAsync(Fetch, version: 4, request, cancellation);

    /// <summary>Reads the next response, and returns what follows its correlation id.</summary>
    public async Task<byte[]> ReceiveAsync(CancellationToken cancellation)
    {
        byte[] size = new byte[sizeof(int)];
        await _stream.ReadExactlyAsync(size, cancellation);
        byte[] response = new byte[BinaryPrimitives.ReadInt32BigEndian(size)];
        await _stream.ReadExactlyAsync(response, cancellation);
        return response[sizeof(int)..];
    }

    public void Dispose()
    {
        _stream.Dispose();
        _socket.Dispose();
    }

    private static byte[] Int16(int value) => [(byte)(value >> 8), (byte)value];

    private static byte[] Int32(int value) => [.. Int16(value >> 16), .. Int16(value)];

    private static byte[] Text(string text) => [.. Int16(text.Length), .. Encoding.ASCII.GetBytes(text)];

    private async Task SendAsync(short key, short version, byte[] body, CancellationToken cancellation)
    {
        const int CorrelationId = 1;
        byte[] request = [.. Int16(key), .. Int16(version), .. Int32(CorrelationId), .. Text("fetcher"), .. body];
        await _stream.WriteAsync((byte[])[.. Int32(request.Length), .. request], cancellation);
    }
}
