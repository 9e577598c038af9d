using System.Buffers.Binary;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Groups;

/// <summary>Reads the <see cref="JoinedTopics"/> that ports before 0.12.0 have stored without a subscription.</summary>
/// <remarks>
/// They are the member's last protocol. The name of that protocol contains the member's id, so a group never chooses
/// it. Its metadata lists the deleted topics that the subscription lacks, and ends with a mark for each topic of the
/// subscription and of that list.
/// </remarks>
internal static class ProtocolNote
{
    private const string ProtocolPrefix = "chorus.topics:";

    // The marks of a topic for which the member has no rights, and of one that was absent or could not be looked up.
    private const uint Forbidden = 0;
    private const uint NotFound = 1;

    /// <summary>What a note keeps of <see cref="KafkaTopic.Files"/>: the low bits of the time of creation.</summary>
    public static uint MarkOf(ulong files) => files == 0 ? NotFound : Math.Max(unchecked((uint)files), NotFound + 1);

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
