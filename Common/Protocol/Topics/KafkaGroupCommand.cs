using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>Writes the commands and queries of Kafka's consumer groups.</summary>
internal static class KafkaGroupCommand
{
    /// <summary>Encodes a change of a group's members.</summary>
    public static byte[] Write(string group, KafkaGroupStep step) => Encode(Operation.KafkaGroupWrite, group, step);

    /// <summary>Encodes a change of a group's offsets in one topic.</summary>
    public static byte[] Commit(string topic, KafkaCommit commit) => Encode(Operation.KafkaCommit, topic, commit);

    /// <summary>Encodes a member's query.</summary>
    public static byte[] Heartbeat(string group, KafkaHeartbeat.Types.Kind kind, KafkaCaller caller) =>
        Heartbeat(group, new KafkaHeartbeat { Kind = kind, Caller = caller });

    /// <summary>The same with all its fields.</summary>
    public static byte[] Heartbeat(string group, KafkaHeartbeat heartbeat) =>
        Encode(Operation.KafkaHeartbeat, group, heartbeat);

    /// <summary>Encodes the query for one group, or without a name for all.</summary>
    public static byte[] Query(string group, bool withMembers = false) =>
        Encode(Operation.KafkaGroupQuery, group, new KafkaGroupQuery { Members = withMembers });

    private static byte[] Encode(Operation operation, string key, IMessage body) =>
        new KvCommand { Operation = operation, Key = ByteString.CopyFromUtf8(key), Topic = body.ToByteString() }
            .ToByteArray();
}
