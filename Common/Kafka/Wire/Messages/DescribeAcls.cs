namespace Chorus.Kafka.Wire;

/// <summary>What an access control list is about.</summary>
internal enum AclResource : sbyte
{
    Any = 1,
    Topic = 2,
    Group = 3,
    Cluster = 4,
    TransactionalId = 5,
}

/// <summary>How such a list names its resources.</summary>
internal enum AclPattern : sbyte
{
    Any = 1,

    /// <summary>In a filter: every list that applies to the name.</summary>
    Match = 2,
    Literal = 3,
    Prefixed = 4,
}

internal enum AclPermission : sbyte
{
    Any = 1,
    Allow = 3,
}

/// <summary>Asks for the access control lists. A filter that is null lets all pass.</summary>
internal sealed record DescribeAclsRequest(
    AclResource ResourceTypeFilter, string? ResourceNameFilter, AclPattern PatternTypeFilter, string? PrincipalFilter,
    string? HostFilter, sbyte Operation, AclPermission PermissionType)
{
    /// <summary>The other operations are the positions of the bits in <see cref="AclOperations"/>.</summary>
    public const sbyte AnyOperation = 1;

    public static DescribeAclsRequest Read(KafkaReader reader, short version) => new(
        ResourceTypeFilter: (AclResource)reader.Int8(),
        ResourceNameFilter: reader.NullableString(),
        PatternTypeFilter: (AclPattern)reader.Int8(),
        PrincipalFilter: reader.NullableString(),
        HostFilter: reader.NullableString(),
        Operation: reader.Int8(),
        PermissionType: (AclPermission)reader.Int8());
}

internal sealed record DescribeAclsResponse(
    KafkaError ErrorCode, string? ErrorMessage, DescribeAclsResponse.Resource[] Resources) : IKafkaResponse
{
    public void Write(KafkaWriter writer, short version) => writer
        .Throttle()
        .Error(ErrorCode)
        .String(ErrorMessage)
        .Structs(Resources, resource => writer
            .Int8((int)resource.ResourceType)
            .String(resource.ResourceName)
            .Int8((int)resource.PatternType)
            .Structs(resource.Acls, acl => writer
                .String(acl.Principal)
                .String(acl.Host)
                .Int8(acl.Operation)
                .Int8((int)acl.PermissionType)));

    internal sealed record Resource(AclResource ResourceType, string ResourceName, AclPattern PatternType, Acl[] Acls);

    internal sealed record Acl(string Principal, string Host, sbyte Operation, AclPermission PermissionType);
}
