using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Chorus.Common.Storage;
using Chorus.Kafka.Wire;

namespace Chorus.Tests.Kafka;

/// <summary>A connection for requests that clients do not send or that they hide, in versions without tags.</summary>
internal sealed class KafkaWire : IDisposable
{
    private readonly TcpClient _client = new() { ReceiveTimeout = Waiting.PatienceMs };

    public KafkaWire(string address) => _client.Connect(IPEndPoint.Parse(address));

    public string ClientId { get; set; } = "wire";

    public bool HasResponse => _client.Available > 0;

    public void Send(KafkaApi api, int version, Action<KafkaWriter> write) =>
        SendFrame(request => write(request.Int16(api.Key).Int16(version).Int32(0).String(ClientId)));

    /// <summary>Begins a request, and withholds the rest of it.</summary>
    public void SendOnlySize(int size) =>
        _client.GetStream().Write(BitConverter.GetBytes(IPAddress.HostToNetworkOrder(size)));

    /// <summary>The body of the next response.</summary>
    public KafkaReader Receive() => new(ReceiveFrame().AsMemory(sizeof(int)), isFlexible: false);

    public KafkaReader Ask(KafkaApi api, int version, Action<KafkaWriter> write)
    {
        Send(api, version, write);
        return Receive();
    }

    /// <summary>Asks in a version that may have tags, and returns the response behind its correlation id.</summary>
    public ReadOnlyMemory<byte> AskWithTags(KafkaApi api, short version, Action<KafkaWriter> write) =>
        Ask(api, version, header =>
        {
            var body = new KafkaWriter(header.Output, api.IsFlexible(version));
            write(body.Tags());
            body.Tags();
        }).Rest;

    /// <summary>Asks for the end of a topic's first partition, and returns the error.</summary>
    public KafkaError AskForEnd(string topic)
    {
        KafkaReader response = Ask(
            KafkaApi.ListOffsets, 1,
            request => request.Int32(-1).Length(1).String(topic).Length(1).Int32(0).Int64(-1));
        Assert.Equal((1, topic, 1, 0), (response.Int32(), response.String(), response.Int32(), response.Int32()));
        return (KafkaError)response.Int16();
    }

    /// <summary>Asks where an earlier epoch of a topic's first partition ends; null after an error.</summary>
    public long? AskForEndOfEpoch(string topic, int epoch)
    {
        KafkaReader response = Ask(
            KafkaApi.OffsetForLeaderEpoch, 2,
            request => request.Length(1).String(topic).Length(1).Int32(0).Int32(-1).Int32(epoch));
        Assert.Equal((0, 1, topic, 1), (response.Int32(), response.Int32(), response.String(), response.Int32()));
        if ((KafkaError)response.Int16() != KafkaError.None)
            return null;
        Assert.Equal(0, response.Int32());
        Assert.True(response.Int32() > epoch);
        return response.Int64();
    }

    /// <summary>Asks for up to 4 MiB of each of a topic's first partitions.</summary>
    public void SendFetch(string topic, long offset, int partitions = 1, int waitMs = 0) => Send(
        KafkaApi.Fetch, 4,
        request => request.Int32(-1).Int32(waitMs).Int32(1).Int32(50 << 20).Int8(0).Length(1).String(topic)
            .Array([.. Enumerable.Range(0, partitions)], index => request.Int32(index).Int64(offset).Int32(4 << 20)));

    /// <summary>The error of the first partition in the response to a fetch.</summary>
    public KafkaError ReceiveFetch()
    {
        KafkaReader response = Receive();
        // The throttle time, the number of topics, a name, the number of partitions and an index.
        _ = (response.Int32(), response.Int32(), response.String(), response.Int32(), response.Int32());
        return (KafkaError)response.Int16();
    }

    /// <summary>Sends a token as the oldest clients do, in a frame without a header.</summary>
    public void LogIn(string token)
    {
        Assert.Equal(0, Ask(KafkaApi.SaslHandshake, 0, request => request.String("PLAIN")).Int16());
        SendFrame(frame => Encoding.UTF8.GetBytes($"\0anyone\0{token}", frame.Output));
        Assert.Empty(ReceiveFrame());
    }

    /// <summary>Waits until the server has closed the connection.</summary>
    public void ExpectEnd() => Assert.Throws<EndOfStreamException>(ReceiveFrame);

    public void Dispose() => _client.Dispose();

    private void SendFrame(Action<KafkaWriter> write)
    {
        using var frame = new PooledBuffer(new MemoryBudget(0));
        var writer = new KafkaWriter(frame, isFlexible: false);
        writer.Bytes(0, () => write(writer));
        _client.GetStream().Write(frame.Written.Span);
    }

    private byte[] ReceiveFrame()
    {
        byte[] size = new byte[sizeof(int)];
        _client.GetStream().ReadExactly(size);
        byte[] frame = new byte[BinaryPrimitives.ReadInt32BigEndian(size)];
        _client.GetStream().ReadExactly(frame);
        return frame;
    }
}
