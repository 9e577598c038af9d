using System.Buffers.Binary;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Chorus.Web;

namespace Chorus.Kafka.Port;

/// <summary>
/// One request and its response. The handler reads <see cref="Body"/> and writes <see cref="Response"/>, both without
/// the header and without the tagged fields at the end.
/// </summary>
internal sealed class KafkaRequest : IDisposable
{
    private readonly PooledBuffer _frame;

    /// <summary>Reads the header, and owns the frame from then on.</summary>
    /// <exception cref="InvalidDataException">The header is malformed, or the request is not served.</exception>
    public KafkaRequest(KafkaConnection connection, PooledBuffer frame)
    {
        (Connection, _frame) = (connection, frame);
        var header = new KafkaReader(frame.Written, isFlexible: false);
        (short key, Version, int correlation) = (header.Int16(), header.Int16(), header.Int32());
        ClientId = header.NullableString() ?? "";
        Handler = connection.Port.Find(key) ?? throw new InvalidDataException($"request type {key} is not supported");
        bool isKnown = Version >= Api.Oldest && Version <= Api.Newest;
        if (!isKnown && Api != KafkaApi.ApiVersions)
            throw new InvalidDataException($"{Api.Name} is supported only in versions {Api.Oldest} to {Api.Newest}");
        bool isFlexible = isKnown && Version >= Api.FlexibleFrom;
        Body = new KafkaReader(header.Rest, isFlexible);
        Body.Tags();
        Response = new KafkaWriter(new PooledBuffer(connection.Port.Budget), isFlexible).Int32(0).Int32(correlation);
        // A client reads this response before it knows which versions the server has.
        if (Api != KafkaApi.ApiVersions)
            Response.Tags();
    }

    public KafkaConnection Connection { get; }

    public KafkaHandler Handler { get; }

    public KafkaApi Api => Handler.Api;

    public short Version { get; }

    /// <summary>What the client calls itself; may be empty.</summary>
    public string ClientId { get; }

    /// <summary>Bytes that are read from it are valid until the handler ends.</summary>
    public KafkaReader Body { get; }

    public KafkaWriter Response { get; }

    /// <summary>Whether the response is sent.</summary>
    public bool HasResponse { get; set; } = true;

    /// <summary>Whether the connection is closed afterwards.</summary>
    public bool HangsUp { get; set; }

    /// <summary>Cancelled when the client has gone, its token is revoked, or the server stops.</summary>
    public CancellationToken Closed => Connection.Closed;

    /// <summary>The owner of the connection's token; null without <c>-auth</c>.</summary>
    public Principal? Caller => Connection.Caller;

    /// <summary>Whether an exception says that the store did not answer or refused.</summary>
    public static bool IsStoreFailure(Exception error) => error is ChorusClientException or ProblemException;

    /// <summary>Whether the caller has rights, and its prefixes cover a topic or group if one is named.</summary>
    public bool Has(Rights needed, string? name = null) => DenialOf(needed, name) is null;

    /// <summary>The same, and logs a refusal.</summary>
    public bool Allows(Rights needed, string? name = null) => Refuse(needed, name) is null;

    /// <summary>The same with the reason, for responses that carry one; null if it is allowed.</summary>
    public string? Refuse(Rights needed, string? name = null)
    {
        if (DenialOf(needed, name) is not { } denial)
            return null;
        Connection.LogRefusal($"Kafka {Api.Name}", denial.Message);
        return denial.Message;
    }

    /// <summary>
    /// Returns the error for a store that did not answer. A server that is cut off also hangs up, so that a load
    /// balancer chooses another one.
    /// </summary>
    public KafkaError Unreachable(KafkaError error = KafkaError.NotLeaderOrFollower)
    {
        HangsUp |= Connection.Port.Store.IsCutOff;
        return error;
    }

    /// <summary>Frees the memory of <see cref="Body"/> before the response is ready.</summary>
    public void ReleaseBody() => _frame.Dispose();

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

    private Denial? DenialOf(Rights needed, string? name) => Caller is not { } caller ? null
        : caller.Check(needed)
            ?? (name is null || caller.Covers(Encoding.UTF8.GetBytes(name)) ? null : caller.OutsidePrefixes);
}
