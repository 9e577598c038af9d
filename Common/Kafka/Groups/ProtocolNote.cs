using System.Buffers.Binary;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Google.Protobuf;

namespace Chorus.Kafka.Groups;

/// <summary>How a classic member's <see cref="JoinedTopics"/> are stored without command version 7.</summary>
/// <remarks>
/// They are the member's last protocol, which replicas of every version keep. The name of that protocol
/// contains the member's id, so a group never chooses it. Its metadata lists the deleted topics that the subscription
/// lacks, and ends with a mark for each topic of the subscription and of that list.
/// </remarks>
internal static class ProtocolNote
{
    private const string ProtocolPrefix = "chorus.topics:";

    // The marks of a topic for which the member has no rights, and of one that was absent or could not be looked up.
    private const uint Forbidden = 0;
    private const uint NotFound = 1;

    /// <summary>What a note keeps of <see cref="KafkaTopic.Files"/>: the low bits of the time of creation.</summary>
    public static uint MarkOf(ulong files) => files == 0 ? NotFound : Math.Max(unchecked((uint)files), NotFound + 1);

    /// <summary>The same join with a note in place of its subscription.</summary>
    public static KafkaGroupStep Convert(KafkaGroupStep join)
    {
        if (join.Subscription is null)
            return join;
        var converted = new KafkaGroupStep(join) { Subscription = null };
        KafkaMember member = converted.Member;
        member.Claimed = null;
        if (member.Protocols.Count >= KafkaGroupRules.ProtocolsMax)
            return converted;
        var known = join.Subscription.Topics.ToDictionary(topic => topic.Name, topic => MarkOf(topic.Files));
        string[] subscribed = JoinedTopics.SubscriptionOf(member);
        string[] deleted = [.. known.Keys.Except(subscribed)];
        byte[] marks = new byte[(subscribed.Length + deleted.Length) * sizeof(uint)];
        foreach ((int index, string name) in subscribed.Concat(deleted).Index())
        {
            uint mark = known.GetValueOrDefault(name, Forbidden);
            BinaryPrimitives.WriteUInt32BigEndian(marks.AsSpan(index * sizeof(uint)), mark);
        }
        byte[] note = [.. ConsumerSubscription.Encode(deleted), .. marks];
        member.Protocols.Add(
            new KafkaProtocol { Name = ProtocolPrefix + member.Id, Metadata = ByteString.CopyFrom(note) });
        return converted;
    }

    /// <summary>Reads a member's note, which has no partitions. One that joined at 0.4.0 has none.</summary>
    public static List<KafkaTopic> Read(KafkaMember member)
    {
        if (member.Protocols.LastOrDefault() is not { } note || note.Name != ProtocolPrefix + member.Id)
            return [];
        string[] names =
            [.. JoinedTopics.SubscriptionOf(member), .. ConsumerSubscription.TopicsOf(note.Metadata.Memory) ?? []];
        int marksAt = note.Metadata.Length - (names.Length * sizeof(uint));
        if (marksAt < 0)
            return [];
        List<KafkaTopic> topics = [];
        for (int i = 0; i < names.Length; i++)
        {
            uint mark = BinaryPrimitives.ReadUInt32BigEndian(note.Metadata.Span[(marksAt + (i * sizeof(uint)))..]);
            if (mark != Forbidden)
                topics.Add(new KafkaTopic { Name = names[i], Files = mark == NotFound ? 0 : mark });
        }
        return topics;
    }
}
