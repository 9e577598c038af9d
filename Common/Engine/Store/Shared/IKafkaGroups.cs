using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>All that the topics know of Kafka's consumer groups. Any thread.</summary>
internal interface IKafkaGroups
{
    /// <summary>Whether this cluster serves a group.</summary>
    bool Serves(string group);

    /// <summary>The members of a group; 0 if another cluster serves it.</summary>
    int MembersOf(string group);

    /// <summary>Whether a caller may commit for a group; null if another cluster serves it.</summary>
    KafkaGroupError? CheckCommit(string group, KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions);

    /// <summary>Whether a caller may add offsets of a group to a transaction.</summary>
    KafkaGroupError CheckTransaction(string group, KafkaCaller caller, IEnumerable<KafkaPartitionSet> partitions);
}
