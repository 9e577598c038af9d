using System.Buffers.Binary;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Port;

/// <summary>
/// The frames of one request and its response. The port reads <see cref="Body"/> and writes <see cref="Response"/>
/// through the records of their kind; a handler sees only the <see cref="KafkaCall"/>.
/// </summary>
internal sealed class KafkaRequest : KafkaCall, IDisposable
{
    private readonly PooledBuffer _frame;

    /// <summary>Reads the header, and owns the frame from then on.</summary>
    /// <exception cref="InvalidDataException">The header is malformed, or the request is not served.</exception>
    public KafkaRequest(KafkaConnection connection, PooledBuffer frame)
        : base(connection)
    {
        _frame = frame;
        var header = new KafkaReader(frame.Written, isFlexible: false);
        (short key, Version, int correlation) = (header.Int16(), header.Int16(), header.Int32());
        ClientId = header.NullableString() ?? "";
        Handler = connection.Port.Find(key) ?? throw new InvalidDataException($"request type {key} is not supported");
        if (!Api.Has(Version) && Api != KafkaApi.ApiVersions)
            throw new InvalidDataException($"{Api.Name} is supported only in versions {Api.Oldest} to {Api.Newest}");
        bool isFlexible = Api.IsFlexible(Version);
        Body = new KafkaReader(header.Rest, isFlexible);
        Body.Tags();
        Response = new KafkaWriter(new PooledBuffer(connection.Port.Responses.Budget), isFlexible);
        Response.Int32(0).Int32(correlation);
        // A client reads this response before it knows which versions the server has.
        if (Api != KafkaApi.ApiVersions)
            Response.Tags();
    }

    public KafkaHandler Handler { get; }

    public override KafkaApi Api => Handler.Api;

    public short Version { get; }

    /// <summary>Bytes that are read from it are valid until the handler ends.</summary>
    public KafkaReader Body { get; }

    public KafkaWriter Response { get; }

    /// <summary>Makes the next response of the connection, if that request has begun already.</summary>
    public Task? NextResponse { get; set; }

    public override void ReleaseBody() => _frame.Dispose();

    /// <summary>Ends the response, and returns its frame.</summary>
    public ReadOnlyMemory<byte> Finish()
    {
        Memory<byte> frame = Response.Tags().Output.Written;
        BinaryPrimitives.WriteInt32BigEndian(frame.Span, frame.Length - sizeof(int));
        return frame;
    }

    public void Dispose()
    {
        _frame.Dispose();
        Response.Output.Dispose();
    }
}
