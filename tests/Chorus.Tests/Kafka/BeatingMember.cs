using Chorus.Common.Protocol;
using Chorus.Kafka.Groups;
using Chorus.Kafka.Wire;
using Request = Chorus.Kafka.Wire.ConsumerGroupHeartbeatRequest;
using Response = Chorus.Kafka.Wire.ConsumerGroupHeartbeatResponse;

namespace Chorus.Tests.Kafka;

/// <summary>A member of the consumer protocol in a <see cref="GroupWorld"/>, which obeys each response.</summary>
internal sealed class BeatingMember(GroupWorld world, string id, params string[] topics)
{
    public GroupConnection Connection { get; set; } = new(world, 0, default, default);

    /// <summary>Its next heartbeat, with all fields.</summary>
    public Request Next { get; set; } =
        new("g", id, 0, null, null, (int)GroupWorld.RebalanceMs, topics, null, null, []);

    /// <summary>The same without those that may be left out.</summary>
    public Request Bare => new("g", id, Next.MemberEpoch, null, null, -1, null, null, null, null);

    /// <summary>Those of all its topics.</summary>
    public int[] Partitions => [.. Next.TopicPartitions!.SelectMany(topic => topic.Partitions)];

    /// <summary>Sends a heartbeat, and ignores the response.</summary>
    public Response Send(Request request) =>
        GroupWorld.Done(Connection.BeatAsync("g", request, () => new() { SessionMs = GroupWorld.SessionMs }));

    public KafkaError Beat()
    {
        Response response = Send(Next);
        if (response.ErrorCode is KafkaError.None or KafkaError.FencedMemberEpoch)
        {
            Request.Topic[] assigned = response.Assignment?.TopicPartitions ?? [];
            Next = Next with { MemberEpoch = response.MemberEpoch, TopicPartitions = assigned };
        }
        return response.ErrorCode;
    }

    /// <summary>Commits in its first topic.</summary>
    public KafkaGroupError Commit(int partition, int? epoch = null, long offset = 1)
    {
        var committed = new KafkaPartition(topics[0], new() { Partition = (uint)partition, Offset = offset });
        var caller = new KafkaCaller { Id = id, Generation = epoch ?? Next.MemberEpoch };
        Assert.True(Connection.CommitAsync("g", caller, [committed]).IsCompletedSuccessfully);
        return committed.Error;
    }
}
