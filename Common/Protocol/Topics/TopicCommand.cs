using Google.Protobuf;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>Reads and writes the commands and queries of topics.</summary>
/// <param name="bytes">A serialized <see cref="KvCommand"/>, unchecked.</param>
internal readonly ref struct TopicCommand(ReadOnlySpan<byte> bytes)
{
    private readonly ReadOnlySpan<byte> _bytes = bytes;

    /// <summary>The one command with a NEW_RULES step.</summary>
    public static byte[] NewRules { get; } = Write(new TopicStep { Kind = TopicStep.Types.Kind.NewRules });

    /// <summary>The operation.</summary>
    public Operation Operation => KvCommandView.OperationOf(_bytes);

    /// <summary>The topic by which the command is routed; of an EDIT, its first key.</summary>
    public ReadOnlySpan<byte> Key => FieldOf(_bytes, KvCommand.KeyFieldNumber);

    /// <summary>The content of <see cref="KvCommand.Topic"/>.</summary>
    public ReadOnlySpan<byte> Body => FieldOf(_bytes, KvCommand.TopicFieldNumber);

    /// <summary>Whether it lists topics, so that it belongs to no slot.</summary>
    public bool IsListing =>
        Operation == Operation.TopicQuery && ShardCommand.Parse(TopicQuery.Parser, Body) is { Prefix: true };

    /// <summary>Whether it is a TOPIC_WRITE whose step has settings. Allocates nothing.</summary>
    public bool HasSettings =>
        Operation == Operation.TopicWrite
        && !FieldOf(FieldOf(Body, TopicSteps.StepsFieldNumber), TopicStep.SettingsFieldNumber).IsEmpty;

    /// <summary>Whether a command has one of the operations of topics. An EDIT with steps has not.</summary>
    public static bool IsTopicOperation(ReadOnlySpan<byte> command) =>
        KvCommandView.OperationOf(command) is >= Operation.TopicWrite and <= Operation.TopicFetch;

    /// <summary>The steps of a TOPIC_WRITE or an EDIT; null if there are none, or they are malformed.</summary>
    public static TopicSteps? StepsOf(ReadOnlySpan<byte> command) =>
        new TopicCommand(command) is { Body.IsEmpty: false, Operation: Operation.TopicWrite or Operation.Edit } read
        && ShardCommand.Parse(TopicSteps.Parser, read.Body) is { Steps.Count: > 0 } steps
            ? steps
            : null;

    /// <summary>Encodes steps without keys.</summary>
    public static byte[] Write(params IReadOnlyList<TopicStep> steps) =>
        Encode(Operation.TopicWrite, steps[0].Topic, new TopicSteps { Steps = { steps } });

    /// <summary>Encodes an EDIT together with steps.</summary>
    public static byte[] Write(KvCommand edit, IEnumerable<TopicStep> steps)
    {
        var both = new KvCommand(edit) { Topic = new TopicSteps { Steps = { steps } }.ToByteString() };
        if (both.Also.Count == 0)
            both.Also.Add(new KvCommand { Key = edit.Key, Edit = KvEdit.Check }.ToByteString());
        return both.ToByteArray();
    }

    /// <summary>Encodes the query for a <see cref="TopicList"/>.</summary>
    public static byte[] Query(string topic, TopicQuery query) => Encode(Operation.TopicQuery, topic, query);

    /// <summary>Encodes the query for a <see cref="TopicPage"/>.</summary>
    public static byte[] Fetch(string topic, TopicFetch fetch) => Encode(Operation.TopicFetch, topic, fetch);

    /// <summary>The partition of a message's key, or of a producer's name.</summary>
    public static int PartitionOf(ReadOnlySpan<byte> key, int partitions) => ShardSlots.Of(key) % partitions;

    private static byte[] Encode(Operation operation, string topic, IMessage body) =>
        new KvCommand { Operation = operation, Key = ByteString.CopyFromUtf8(topic), Topic = body.ToByteString() }
            .ToByteArray();

    // Empty if the message is malformed.
    private static ReadOnlySpan<byte> FieldOf(ReadOnlySpan<byte> message, int number)
    {
        ReadOnlySpan<byte> found = default;
        var fields = new WireReader(message);
        while (fields.Read())
        {
            if (fields.Field == number && fields.IsDelimited)
                found = fields.Bytes;
        }
        return fields.IsMalformed ? default : found;
    }
}
