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
/// contains the member's id, so a group never chooses it. Its metadata lists the deleted topics that the subscription
/// lacks, and ends with a mark for each topic of the subscription and of that list.
/// </remarks>
internal sealed class JoinedTopics
{
    public static readonly JoinedTopics None = new([]);

    private const string ProtocolPrefix = "chorus.topics:";

    // The marks of a topic for which the member has no rights, and of one that was absent or could not be looked up.
    private const uint Forbidden = 0;
    private const uint NotFound = 1;

    // A subscription by pattern may see topics come and go without end.
    private const int DeletedMax = 64;

    private readonly Dictionary<string, uint> _marks;

    private JoinedTopics(Dictionary<string, uint> marks) => _marks = marks;

    /// <summary>All topics of the note.</summary>
    public IEnumerable<string> Names => _marks.Keys;

    /// <summary>The topics that have existed.</summary>
    public IEnumerable<string> Found => Names.Where(name => _marks[name] != NotFound);

    /// <summary>The topics that the join has not found. The member must join again before it reads one.</summary>
    public IEnumerable<string> Missing => Names.Where(name => _marks[name] == NotFound);

    /// <summary>The topics that a consumer subscribes to, each once.</summary>
    public static string[] SubscriptionOf(KafkaMember member) =>
        member.Protocols.Count == 0
            ? []
            : [.. (ConsumerSubscription.TopicsOf(member.Protocols[0].Metadata.Memory) ?? []).Distinct()];

    /// <summary>Adds a note to a member that is about to join, and of which this is the note so far.</summary>
    /// <param name="member">The member.</param>
    /// <param name="present">The topics that exist now. Others keep their mark, since they may come back.</param>
    /// <param name="mayUse">Whether the member has the rights for a topic.</param>
    public void AddTo(KafkaMember member, IReadOnlyDictionary<string, TopicInfo> present, Func<string, bool> mayUse)
    {
        if (member.Protocols.Count >= KafkaGroupRules.ProtocolsMax)
            return;
        string[] subscribed = SubscriptionOf(member);
        // librdkafka leaves a topic out of its subscription while it does not exist.
        string[] deleted = [.. Found.Except(subscribed).Except(present.Keys).Take(DeletedMax)];
        string[] names = [.. subscribed, .. deleted];
        byte[] marks = new byte[names.Length * sizeof(uint)];
        foreach ((int index, string name) in names.Index())
        {
            uint mark = present.GetValueOrDefault(name) is { } topic
                ? MarkOf(topic)
                : _marks.GetValueOrDefault(name, mayUse(name) ? NotFound : Forbidden);
            BinaryPrimitives.WriteUInt32BigEndian(marks.AsSpan(index * sizeof(uint)), mark);
        }
        byte[] note = [.. ConsumerSubscription.Encode(deleted), .. marks];
        member.Protocols.Add(
            new KafkaProtocol { Name = ProtocolPrefix + member.Id, Metadata = ByteString.CopyFrom(note) });
    }

    /// <summary>Reads a member's note. One that joined at a replica of 0.4.0 has none.</summary>
    public static JoinedTopics Of(KafkaMember? member)
    {
        if (member?.Protocols.LastOrDefault() is not { } note || note.Name != ProtocolPrefix + member.Id)
            return None;
        string[] names = [.. SubscriptionOf(member), .. ConsumerSubscription.TopicsOf(note.Metadata.Memory) ?? []];
        int marksAt = note.Metadata.Length - (names.Length * sizeof(uint));
        if (marksAt < 0)
            return None;
        Dictionary<string, uint> marks = [];
        for (int i = 0; i < names.Length; i++)
        {
            uint mark = BinaryPrimitives.ReadUInt32BigEndian(note.Metadata.Span[(marksAt + (i * sizeof(uint)))..]);
            if (mark != Forbidden)
                marks[names[i]] = mark;
        }
        return new JoinedTopics(marks);
    }

    /// <summary>Whether the name of a topic meant another one at the join.</summary>
    public bool IsReplacedBy(TopicInfo? topic) =>
        topic is not null && _marks.TryGetValue(topic.Name, out uint mark) && mark != MarkOf(topic)
        && mark != NotFound && !KafkaClientMutants.MembersOutliveTopics;

    /// <summary>Whether the member has joined with exactly this topic.</summary>
    public bool Has(TopicInfo topic) => _marks.GetValueOrDefault(topic.Name) == MarkOf(topic);

    // The low bits of the time of its creation are enough, and a group's size is limited.
    private static uint MarkOf(TopicInfo topic) => Math.Max(unchecked((uint)topic.Files), NotFound + 1);
}
