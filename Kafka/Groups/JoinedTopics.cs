using System.Buffers.Binary;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Google.Protobuf;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Which topics a member's subscription meant when it joined. Its positions belong to those, and not to a later topic
/// of the same name. Immutable.
/// </summary>
/// <remarks>
/// It is stored as the member's last protocol, which replicas of every version keep. The name of that protocol
/// contains the member's id, so a group never chooses it.
/// </remarks>
internal sealed class JoinedTopics
{
    public static readonly JoinedTopics None = new([]);

    private const string ProtocolPrefix = "chorus.topics:";
    private const uint Absent = 0;

    private readonly Dictionary<string, uint> _marks;

    private JoinedTopics(Dictionary<string, uint> marks) => _marks = marks;

    /// <summary>The topics that existed.</summary>
    public IEnumerable<string> Names => _marks.Keys;

    /// <summary>The topics that a consumer subscribes to, each once.</summary>
    public static string[] SubscriptionOf(KafkaMember member) =>
        member.Protocols.Count == 0
            ? []
            : [.. (ConsumerSubscription.TopicsOf(member.Protocols[0].Metadata.Memory) ?? []).Distinct()];

    /// <summary>Adds the note to a member that is about to join.</summary>
    /// <param name="member">The member.</param>
    /// <param name="topics">For each topic of its subscription what exists now, or null.</param>
    public static void AddTo(KafkaMember member, TopicInfo?[] topics)
    {
        if (member.Protocols.Count >= KafkaGroupRules.ProtocolsMax)
            return;
        byte[] note = new byte[OffsetOf(topics.Length)];
        ConsumerSubscription.Empty.CopyTo(note);
        for (int i = 0; i < topics.Length; i++)
            BinaryPrimitives.WriteUInt32BigEndian(note.AsSpan(OffsetOf(i)), MarkOf(topics[i]));
        member.Protocols.Add(
            new KafkaProtocol { Name = ProtocolPrefix + member.Id, Metadata = ByteString.CopyFrom(note) });
    }

    /// <summary>Reads a member's note. One that joined at a replica of 0.4.0 has none.</summary>
    public static JoinedTopics Of(KafkaMember? member)
    {
        if (member?.Protocols.LastOrDefault() is not { } note || note.Name != ProtocolPrefix + member.Id)
            return None;
        string[] names = SubscriptionOf(member);
        if (note.Metadata.Length != OffsetOf(names.Length))
            return None;
        Dictionary<string, uint> marks = [];
        for (int i = 0; i < names.Length; i++)
        {
            uint mark = BinaryPrimitives.ReadUInt32BigEndian(note.Metadata.Span[OffsetOf(i)..]);
            if (mark != Absent)
                marks[names[i]] = mark;
        }
        return new JoinedTopics(marks);
    }

    /// <summary>Whether the name of a topic meant another one at the join.</summary>
    public bool IsReplacedBy(TopicInfo? topic) =>
        topic is not null && _marks.TryGetValue(topic.Name, out uint mark) && mark != MarkOf(topic)
        && !KafkaGroupMutants.MembersOutliveTopics;

    private static int OffsetOf(int topic) => ConsumerSubscription.Empty.Length + (topic * sizeof(uint));

    // The low bits of the time of its creation are enough, and a group's size is limited.
    private static uint MarkOf(TopicInfo? topic) => topic is null ? Absent : Math.Max(unchecked((uint)topic.Files), 1);
}
