namespace Chorus.Kafka.Wire;

/// <summary>Asks for the members of groups of the consumer protocol, with their partitions and targets.</summary>
internal sealed record ConsumerGroupDescribeRequest(string[] GroupIds, bool IncludeAuthorizedOperations)
{
    public static ConsumerGroupDescribeRequest Read(KafkaReader reader, short version) => new(
        GroupIds: reader.Array(reader.String),
        IncludeAuthorizedOperations: reader.Boolean());
}

internal sealed record ConsumerGroupDescribeResponse(ConsumerGroupDescribeResponse.Group[] Groups) : IKafkaResponse
{
    internal enum MemberType : sbyte
    {
        Classic = 0,
        Consumer = 1,
    }

    public void Write(KafkaWriter writer, short version) =>
        writer.Throttle().Structs(Groups, group => group.Write(writer, version));

    internal sealed record Group(
        KafkaError ErrorCode, string? ErrorMessage, string GroupId, string GroupState, int GroupEpoch,
        int AssignmentEpoch, string AssignorName, Member[] Members, AclOperations AuthorizedOperations)
    {
        public static Group Refusal(KafkaError error, string groupId) =>
            new(error, null, groupId, "", 0, 0, "", [], AclOperations.NotAsked);

        public void Write(KafkaWriter writer, short version)
        {
            writer.Error(ErrorCode).String(ErrorMessage).String(GroupId).String(GroupState);
            writer.Int32(GroupEpoch).Int32(AssignmentEpoch).String(AssignorName);
            writer.Structs(Members, member => member.Write(writer, version)).Int32((int)AuthorizedOperations);
        }
    }

    internal sealed record Member(
        string MemberId, string? InstanceId, string? RackId, int MemberEpoch, string ClientId, string ClientHost,
        string[] SubscribedTopicNames, string? SubscribedTopicRegex, Assignment Assignment,
        Assignment TargetAssignment, MemberType MemberType)
    {
        public void Write(KafkaWriter writer, short version)
        {
            writer.String(MemberId).String(InstanceId).String(RackId).Int32(MemberEpoch);
            writer.String(ClientId).String(ClientHost);
            writer.Array(SubscribedTopicNames, name => writer.String(name)).String(SubscribedTopicRegex);
            Assignment.Write(writer);
            TargetAssignment.Write(writer);
            if (version >= 1)
                writer.Int8((int)MemberType);
        }
    }

    internal sealed record Assignment(Topic[] TopicPartitions)
    {
        public void Write(KafkaWriter writer) => writer
            .Structs(TopicPartitions, topic => writer
                .Uuid(topic.TopicId)
                .String(topic.TopicName)
                .Array(topic.Partitions, partition => writer.Int32(partition)))
            .Tags();
    }

    internal sealed record Topic(Guid TopicId, string TopicName, int[] Partitions);
}
