using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Port;

/// <summary>What a handler knows beside its request: the caller, its rights and its connection.</summary>
internal abstract class KafkaCall(KafkaConnection connection)
{
    public KafkaConnection Connection => connection;

    public abstract KafkaApi Api { get; }

    public RequestPlace Place { get; } = connection.TakePlace();

    /// <summary>What the client calls itself; may be empty.</summary>
    public string ClientId { get; protected init; } = "";

    /// <summary>Whether the response is sent.</summary>
    public bool HasResponse { get; set; } = true;

    /// <summary>Whether the connection is closed afterwards.</summary>
    public bool HangsUp { get; set; }

    /// <summary>Cancelled when the client has gone, its token is revoked, or the server stops.</summary>
    public CancellationToken Closed => Connection.Closed;

    /// <summary>The owner of the connection's token; null without <c>-auth</c>.</summary>
    public Principal? Caller => Connection.Caller;

    /// <summary>Whether an exception says that the store did not answer or refused.</summary>
    public static bool IsStoreFailure(Exception error) => error is ChorusClientException;

    /// <summary>Whether the caller has rights, and its prefixes cover a resource if one is named.</summary>
    public bool Has(Rights needed, string? name = null, AclResource resource = AclResource.Topic) =>
        Caller?.Has(needed, ResourceOf(name, resource)) ?? true;

    /// <summary>The same, and logs a refusal.</summary>
    public bool Allows(Rights needed, string? name = null, AclResource resource = AclResource.Topic) =>
        Refuse(needed, name, resource) is null;

    /// <summary>The same with the reason, for responses that carry one; null if it is allowed.</summary>
    public string? Refuse(Rights needed, string? name = null, AclResource resource = AclResource.Topic)
    {
        if (Caller?.Check(needed, ResourceOf(name, resource)) is not { } denial)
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

    /// <summary>Frees the request's memory before the response is ready. Its byte fields become invalid.</summary>
    public abstract void ReleaseBody();

    private static Resource ResourceOf(string? name, AclResource type) => type switch
    {
        _ when name is null => default,
        AclResource.Topic => Resource.Topic(name),
        AclResource.Group => Resource.KafkaGroup(name),
        _ => Resource.Plain(name),
    };
}
