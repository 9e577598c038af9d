using System.Numerics;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Acl = Chorus.Kafka.Wire.DescribeAclsResponse.Acl;
using Resource = Chorus.Kafka.Wire.DescribeAclsResponse.Resource;

namespace Chorus.Kafka.Port;

/// <summary>Tells a caller what its role and its prefixes allow, in the terms of Kafka's access control.</summary>
internal static class KafkaAcls
{
    private const string Wildcard = "*";
    private const string ClusterName = "kafka-cluster";

    private static readonly (AclResource Resource, Rights Needed, AclOperations Allowed)[] Table =
    [
        (AclResource.Cluster, Rights.None, AclOperations.Describe | AclOperations.DescribeConfigs),
        (AclResource.Cluster, Rights.Write, AclOperations.Create | AclOperations.IdempotentWrite),
        (AclResource.Cluster, Rights.Administer, AclOperations.Alter | AclOperations.AlterConfigs),
        (AclResource.Cluster, Rights.Administer, AclOperations.ClusterAction),
        (AclResource.Topic, Rights.Read, AclOperations.Read | AclOperations.Describe | AclOperations.DescribeConfigs),
        (AclResource.Topic, Rights.Write, AclOperations.Write | AclOperations.Create | AclOperations.Delete),
        (AclResource.Topic, Rights.Write, AclOperations.Alter | AclOperations.AlterConfigs),
        (AclResource.Group, Rights.Read, AclOperations.Describe),
        (AclResource.Group, Rights.Consume, AclOperations.Read),
        (AclResource.Group, Rights.Write, AclOperations.Delete),
        (AclResource.TransactionalId, Rights.Read, AclOperations.Describe),
        (AclResource.TransactionalId, Rights.Write, AclOperations.Write),
    ];

    /// <summary>What the caller may do with a resource. Without a name, only its role counts.</summary>
    public static AclOperations OperationsOn(this KafkaCall call, AclResource resource, string? name = null) => Table
        .Where(row => row.Resource == resource && call.Has(row.Needed, name, resource))
        .Aggregate(AclOperations.None, (all, row) => all | row.Allowed);

    /// <summary>Answers DescribeAcls. A caller learns nothing about other tokens.</summary>
    public static DescribeAclsResponse Describe(DescribeAclsRequest request, KafkaCall call)
    {
        // A Kafka broker without an authorizer gives the same error, so tools expect it.
        if (call.Caller is not { } caller)
            return new(KafkaError.SecurityDisabled, "this server runs without -auth, and so refuses no caller", []);
        IEnumerable<Resource> resources =
            from resource in ResourcesOf(caller)
            where Selects(request, resource)
            let operations = call.OperationsOn(resource.ResourceType, resource.ResourceName)
            select resource with { Acls = [.. AclsOf(caller, operations).Where(acl => Selects(request, acl))] };
        return new(KafkaError.None, null, [.. resources.Where(resource => resource.Acls.Length > 0)]);
    }

    private static IEnumerable<Resource> ResourcesOf(Principal caller)
    {
        foreach (AclResource type in (AclResource[])[AclResource.Topic, AclResource.Group, AclResource.TransactionalId])
        {
            if (!caller.IsLimited)
                yield return new(type, Wildcard, AclPattern.Literal, []);
            foreach (string prefix in caller.Prefixes)
                yield return new(type, prefix, AclPattern.Prefixed, []);
        }
        foreach (string prefix in caller.Consumed.Except(caller.Prefixes))
            yield return new(AclResource.Topic, prefix, AclPattern.Prefixed, []);
        foreach (string group in caller.Consumers)
            yield return new(AclResource.Group, group, AclPattern.Literal, []);
        // A right on the cluster would say that the caller may create any topic.
        if (!caller.IsLimited)
            yield return new(AclResource.Cluster, ClusterName, AclPattern.Literal, []);
    }

    private static IEnumerable<Acl> AclsOf(Principal caller, AclOperations operations) =>
        from operation in Enum.GetValues<AclOperations>()
        where (operations & operation) != AclOperations.None
        let number = (sbyte)BitOperations.TrailingZeroCount((int)operation)
        select new Acl($"User:{caller.Name}", Wildcard, number, AclPermission.Allow);

    private static bool Selects(DescribeAclsRequest filter, Resource resource)
    {
        if (filter.ResourceTypeFilter != AclResource.Any && filter.ResourceTypeFilter != resource.ResourceType)
            return false;
        AclPattern pattern = filter.PatternTypeFilter;
        if (pattern is not (AclPattern.Any or AclPattern.Match) && pattern != resource.PatternType)
            return false;
        if (filter.ResourceNameFilter is not { } name || name == resource.ResourceName)
            return true;
        if (pattern != AclPattern.Match)
            return false;
        return resource.PatternType == AclPattern.Prefixed
            ? name.StartsWith(resource.ResourceName, StringComparison.Ordinal)
            : resource.ResourceName == Wildcard;
    }

    private static bool Selects(DescribeAclsRequest filter, Acl acl) =>
        (filter.PrincipalFilter is null || filter.PrincipalFilter == acl.Principal)
        && (filter.HostFilter is null || filter.HostFilter == acl.Host)
        && (filter.Operation == DescribeAclsRequest.AnyOperation || filter.Operation == acl.Operation)
        && filter.PermissionType is AclPermission.Any or AclPermission.Allow;
}
