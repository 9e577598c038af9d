using System.Runtime.CompilerServices;
using System.Text;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>The parts of a store. Their numbers mark their records in snapshots, so they never change.</summary>
internal enum StorePart
{
    /// <summary>No part knows the command.</summary>
    None = -1,

    /// <summary>Keys and values.</summary>
    Keys = 0,

    /// <summary>The slots that a group of a sharded store serves.</summary>
    Shards = 1,

    /// <summary>Topics and their consumers.</summary>
    Topics = 2,

    /// <summary>The members of Kafka's consumer groups.</summary>
    KafkaGroups = 3,

    /// <summary>Only marks the records of timers, which belong to the topics.</summary>
    Timers = 70,
}

/// <summary>
/// A serialized <see cref="KvCommand"/>, classified: the part of the store that it belongs to, its slot and its route.
/// It is read in place, and valid as long as the bytes.
/// </summary>
internal readonly ref struct StoreCommand
{
    /// <summary>The command as one for keys; meaningful only if <see cref="Part"/> says so.</summary>
    public readonly KvCommandView View;

    /// <summary>Reads a command. Unknown fields are ignored.</summary>
    /// <param name="bytes">Unchecked.</param>
    public StoreCommand(ReadOnlySpan<byte> bytes)
    {
        Bytes = bytes;
        switch (TrySplit(bytes, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> last))
        {
            case (Operation.Set, KvCommand.ValueFieldNumber):
                Part = StorePart.Keys;
                View = new KvCommandView { Operation = Operation.Set, Key = key, Value = last };
                return;
            case (Operation.TopicWrite, KvCommand.TopicFieldNumber):
                Part = StorePart.Topics;
                View = new KvCommandView { Operation = Operation.TopicWrite, Key = key };
                TopicBody = last;
                return;
        }
        ReadOnlySpan<byte> value = default, expected = default, topicBody = default;
        key = default;
        (bool expectsValue, bool isConditional) = (false, false);
        (ulong delta, ulong group, ulong epoch, ulong offset) = (0, 0, 0, 0);
        Operation operation = Operation.Get;
        bool isUsualEdit = true;
        int editSteps = 1;
        var fields = new WireReader(bytes);
        while (fields.Read())
        {
            switch (fields.Field, fields.WireType)
            {
                case (KvCommand.OperationFieldNumber, 0):
                    operation = (Operation)(int)(uint)fields.Number;
                    break;
                case (KvCommand.KeyFieldNumber, 2):
                    key = fields.Bytes;
                    break;
                case (KvCommand.ValueFieldNumber, 2):
                    value = fields.Bytes;
                    break;
                case (KvCommand.ExpectedFieldNumber, 2):
                    expected = fields.Bytes;
                    expectsValue = true;
                    break;
                case (KvCommand.DeltaFieldNumber, 0):
                    delta = fields.Number;
                    break;
                case (KvCommand.TopicFieldNumber, 2):
                    topicBody = fields.Bytes;
                    break;
                case (KvCommand.GroupFieldNumber, 1):
                    group = fields.Number;
                    break;
                case (KvCommand.EpochFieldNumber, 0):
                    epoch = fields.Number;
                    break;
                case (KvCommand.VersionOffsetFieldNumber, 0):
                    offset = fields.Number;
                    break;
                default:
                    isConditional |= KvEditView.IsCondition(fields.Field);
                    if (fields.Field == KvCommand.AlsoFieldNumber)
                        editSteps++;
                    isUsualEdit = isUsualEdit && editSteps <= KvEditView.StepsMax && KvEditView.IsUsual(fields);
                    break;
            }
        }
        if (fields.IsMalformed)
            key = topicBody = default;
        TopicBody = topicBody;
        Route = new RouteStamp(group, epoch, Signed(offset));
        Part = operation switch
        {
            Operation.Get or Operation.Set or Operation.Delete or Operation.CompareAndSet or Operation.Increment
                or Operation.Read or Operation.ReadMany when !key.IsEmpty => StorePart.Keys,
            Operation.Edit when !key.IsEmpty && (isUsualEdit || KvEditView.IsSound(bytes)) => StorePart.Keys,
            Operation.List or Operation.Changes or Operation.Past when !fields.IsMalformed => StorePart.Keys,
            Operation.ShardChange or Operation.ShardStep or Operation.ShardReport or Operation.ShardExport =>
                StorePart.Shards,
            Operation.TopicWrite or Operation.TopicQuery or Operation.TopicFetch => StorePart.Topics,
            Operation.KafkaCommit or Operation.EnableVersion => StorePart.Topics,
            Operation.KafkaTransaction or Operation.KafkaTransactionQuery or Operation.KafkaTransactionList =>
                StorePart.Topics,
            Operation.KafkaGroupWrite or Operation.KafkaGroupQuery or Operation.KafkaHeartbeat => StorePart.KafkaGroups,
            _ => StorePart.None,
        };
        View = new KvCommandView(operation == Operation.Edit && (isConditional || expectsValue))
        {
            Operation = operation,
            Key = key,
            Value = value,
            Expected = expected,
            ExpectsValue = expectsValue,
            Delta = Signed(delta),
        };
    }

    /// <summary>All of it.</summary>
    public ReadOnlySpan<byte> Bytes { get; }

    /// <summary>The part that carries it out. A transaction of keys and topics belongs to the keys.</summary>
    public StorePart Part { get; }

    /// <summary>The route by which it was sent.</summary>
    public RouteStamp Route { get; }

    /// <summary>The content of <see cref="KvCommand.Topic"/>.</summary>
    public ReadOnlySpan<byte> TopicBody { get; }

    /// <summary>The operation; it may be unknown.</summary>
    public Operation Operation => View.Operation;

    /// <summary>Its first key, or the name of its topic.</summary>
    public ReadOnlySpan<byte> Key => View.Key;

    /// <summary>Whether a sharded store routes it by its <see cref="Slot"/>, unless it is a listing.</summary>
    public bool IsRouted => Part is not (StorePart.None or StorePart.Shards) && Operation != Operation.EnableVersion;

    /// <summary>The slot of its <see cref="Key"/>.</summary>
    public int Slot => ShardSlots.Of(Key);

    /// <summary>Whether it lists keys, topics or Kafka's groups, and so concerns all slots.</summary>
    public bool IsListing => Operation == Operation.List
        || (Operation == Operation.KafkaGroupQuery && Key.IsEmpty)
        || (Operation == Operation.TopicQuery && TopicQuery.Parser.ParseOrNull(TopicBody) is { Prefix: true });

    /// <summary>Whether it is an EDIT that also publishes or commits.</summary>
    public bool IsTransaction => Operation == Operation.Edit && !TopicBody.IsEmpty;

    /// <summary>Whether it changes topics, alone or in a transaction.</summary>
    public bool ChangesTopics => Operation == Operation.TopicWrite || IsTransaction;

    /// <summary>Whether it is an EDIT that removes expired keys.</summary>
    public bool IsExpiry =>
        Operation == Operation.Edit && KvEditView.TryRead(Bytes, out KvEditView first) && first.Edit == KvEdit.Expire;

    /// <summary>The value of <see cref="KvCommand.Joined"/>.</summary>
    public bool IsJoined
    {
        get
        {
            for (var fields = new WireReader(Bytes); fields.Read();)
            {
                if (fields is { Field: KvCommand.JoinedFieldNumber, WireType: 0 })
                    return fields.Number != 0;
            }
            return false;
        }
    }

    /// <summary>Its version; see <see cref="CommandVersions"/>.</summary>
    public byte Version => CommandVersions.Of(this);

    /// <summary>Parses the topic steps of a TOPIC_WRITE or an EDIT; null if they are absent or malformed.</summary>
    public TopicSteps? ReadTopicSteps() => Operation is Operation.TopicWrite or Operation.Edit && !TopicBody.IsEmpty
        && TopicSteps.Parser.ParseOrNull(TopicBody) is { Steps.Count: > 0 } steps
            ? steps
            : null;

    /// <summary>Whether the steps of an EDIT or a TOPIC_WRITE name keys or topics of more than one slot.</summary>
    /// <param name="isValid">Whether the command has been validated, so that its steps need not be parsed.</param>
    public bool SpansSlots(bool isValid = false)
    {
        if (Part != StorePart.Topics && !(Operation == Operation.Edit && KvEditReader.HasMore(Bytes)))
            return false;
        int slot = Slot;
        for (var steps = new KvEditReader(Bytes); steps.Read();)
        {
            if (ShardSlots.Of(steps.Step.Key) != slot)
                return true;
        }
        if (NamesOnlyTopicsOf(slot))
            return false;
        if (isValid)
            return ChangesTopics;
        foreach (TopicStep step in ReadTopicSteps()?.Steps ?? Enumerable.Empty<TopicStep>())
        {
            if (ShardSlots.Of(Encoding.UTF8.GetBytes(step.Topic)) != slot)
                return true;
        }
        return false;
    }

    // Reads in place, since the parser would copy all messages. False if in doubt.
    private bool NamesOnlyTopicsOf(int slot)
    {
        var steps = new WireReader(TopicBody);
        while (steps.Read())
        {
            if (steps.Field != TopicSteps.StepsFieldNumber)
                continue;
            ReadOnlySpan<byte> topic = TopicCommand.FieldOf(steps.Bytes, TopicStep.TopicFieldNumber);
            if (topic.IsEmpty || !Ascii.IsValid(topic) || ShardSlots.Of(topic) != slot)
                return false;
        }
        return !steps.IsMalformed;
    }

    // Most writes are an operation, a short key and one more field of bytes. A leader reads each at least six times on
    // its way through the interfaces of a state machine, so this form is split without a walk. Field 0: another form.
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static (Operation Operation, int LastField) TrySplit(
        ReadOnlySpan<byte> bytes, out ReadOnlySpan<byte> key, out ReadOnlySpan<byte> last)
    {
        const byte OperationTag = KvCommand.OperationFieldNumber << 3, KeyTag = (KvCommand.KeyFieldNumber << 3) | 2;
        key = last = default;
        if (bytes is not [OperationTag, < 0x80 and var operation, KeyTag, > 0 and < 0x80 and var keyBytes, .. var rest]
            || rest.Length <= keyBytes)
            return default;
        var field = new WireReader(rest[keyBytes..]);
        if (!field.Read() || !field.IsDelimited)
            return default;
        int end = keyBytes + field.Position;
        if (end != rest.Length && !WriterName.IsField(rest[end..]))
            return default;
        key = rest[..keyBytes];
        last = field.Bytes;
        return ((Operation)operation, field.Field);
    }

    private static long Signed(ulong zigZag) => (long)(zigZag >> 1) ^ -(long)(zigZag & 1);
}
