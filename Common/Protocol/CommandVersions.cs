using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>The versions of commands. A leader appends a command only when all members know its version.</summary>
/// <remarks>
/// A version never gains operations or steps after its release: an older replica would refuse them, and diverge.
/// </remarks>
internal static class CommandVersions
{
    /// <summary>EDIT.</summary>
    public const byte Edits = 1;

    /// <summary>The steps of sharding.</summary>
    public const byte Shards = 2;

    /// <summary>The commands that change topics.</summary>
    public const byte Topics = 3;

    /// <summary><see cref="TopicCommand.NewRules"/>.</summary>
    public const byte Retention = 4;

    /// <summary>The commands for Kafka's producers and consumer groups, and more partitions.</summary>
    public const byte Kafka = 4;

    /// <summary>The version of a log that has no switch.</summary>
    public const byte AlwaysEnabled = Kafka;

    /// <summary>Kafka's settings of a topic, compressed batches, work queues, and resumed producers.</summary>
    public const byte Settings = 5;

    /// <summary>Fair shares for retries, counted crashes, pauses, and an operator's steps for one job.</summary>
    public const byte Jobs = 6;

    /// <summary>Messages of more than <see cref="TopicLimits.BatchBytesMax"/>.</summary>
    public const byte LargeMessages = 6;

    /// <summary>Compacted topics.</summary>
    public const byte Compaction = 6;

    /// <summary>Timers.</summary>
    public const byte Timers = 7;

    /// <summary>A job that has failed keeps its last error.</summary>
    public const byte JobErrors = 7;

    /// <summary>Kafka's transactions.</summary>
    public const byte Transactions = 7;

    /// <summary>Kafka's consumer protocol (KIP-848), and the subscriptions of classic members.</summary>
    public const byte ConsumerProtocol = 7;

    /// <summary>The size limit of a compacted topic removes messages only after a pass.</summary>
    public const byte LimitsAwaitPasses = 7;

    /// <summary>A dead job can be retried for its own queue alone.</summary>
    public const byte ReopenedJobs = 8;

    /// <summary>The name of a timer may have an @.</summary>
    public const byte AtSignInTimers = 8;

    /// <summary>The size of Kafka's transactions follows the memory quota.</summary>
    public const byte LargeTransactions = 8;

    /// <summary>A work queue can keep the order of each partition.</summary>
    public const byte FifoQueues = 9;

    /// <summary>New topics have no limits, and nothing is forgotten or given up early.</summary>
    public const byte SafeDefaults = 10;

    /// <summary>The leader vouches for <see cref="KvCommand.Writer"/>. Only records have this version for it.</summary>
    public const byte Writers = 10;

    /// <summary>The name of a publish stands for one content.</summary>
    public const byte CheckedRepeats = 11;

    /// <summary>A partition remembers the offset of Kafka's DeleteRecords.</summary>
    public const byte Purges = 11;

    /// <summary>The keys of a queue take turns, can be paused and purged, and have their backlogs parked.</summary>
    public const byte KeyTurns = 11;

    /// <summary>The highest that this program knows.</summary>
    public const byte Newest = 11;

    /// <summary>
    /// The newest version of the previous release. A leader switches to it by itself, so the rules of earlier versions
    /// serve only to replay stored logs.
    /// </summary>
    public const byte Automatic = 10;

    private const Operation FirstKeyless = (Operation)30;
    private const Operation LastKeyless = (Operation)99;

    /// <summary>The version of a valid command: that of its operation, or of its newest step.</summary>
    public static byte Of(in StoreCommand command) => command.Operation switch
    {
        Operation.TopicWrite => OfSteps(command.TopicBody),
        Operation.Edit when command.IsTransaction => OfSteps(command.TopicBody),
        Operation.KafkaGroupWrite => OfGroupStep(command.TopicBody),
        Operation.EnableVersion => (byte)command.View.Delta,
        _ => Of(command.Operation) ?? 0,
    };

    /// <summary>The version that introduced an operation; 0 for queries, and null if it is unknown.</summary>
    public static byte? Of(Operation operation) => operation switch
    {
        Operation.Set or Operation.Delete or Operation.CompareAndSet or Operation.Increment => 0,
        Operation.Edit => Edits,
        Operation.ShardChange or Operation.ShardStep => Shards,
        Operation.TopicWrite => Topics,
        Operation.KafkaGroupWrite or Operation.KafkaCommit => Kafka,
        Operation.EnableVersion => Settings,
        Operation.KafkaTransaction => Transactions,
        Operation.Get or Operation.Read or Operation.List or Operation.ReadMany => 0,
        Operation.ShardReport or Operation.ShardExport or Operation.TopicQuery or Operation.TopicFetch => 0,
        Operation.KafkaGroupQuery or Operation.KafkaHeartbeat or Operation.KafkaTransactionQuery => 0,
        Operation.KafkaTransactionList or Operation.Changes or Operation.Past => 0,
        _ => null,
    };

    /// <summary>The version that introduced a kind of step; null if it is unknown.</summary>
    public static byte? Of(Kind kind) => kind.Row()?.Version;

    /// <summary>Encodes the command that switches a version on.</summary>
    public static byte[] Enable(byte version) =>
        new KvCommand { Operation = Operation.EnableVersion, Delta = version }.ToByteArray();

    /// <summary>Whether this program can tell what a command of a newer version does to keys and shards.</summary>
    public static bool IsEffectOnKeysKnown(ReadOnlySpan<byte> bytes)
    {
        var command = new StoreCommand(bytes);
        return command.Operation is >= FirstKeyless and <= LastKeyless || command.Part != StorePart.None;
    }

    private static byte OfGroupStep(ReadOnlySpan<byte> step)
    {
        for (var fields = new WireReader(step); fields.Read();)
        {
            if (fields is { Field: KafkaGroupStep.SubscriptionFieldNumber }
                or { Field: KafkaGroupStep.KindFieldNumber, Number: >= (ulong)KafkaGroupStep.Types.Kind.Beat })
                return ConsumerProtocol;
        }
        return Kafka;
    }

    // Allocates nothing, because every publish comes here.
    private static byte OfSteps(ReadOnlySpan<byte> body)
    {
        byte version = Topics;
        for (var steps = new WireReader(body); steps.Read();)
        {
            if (steps is { Field: TopicSteps.StepsFieldNumber, IsDelimited: true })
                version = Math.Max(version, OfStep(steps.Bytes));
        }
        return version;
    }

    private static byte OfStep(ReadOnlySpan<byte> step)
    {
        Kind kind = TopicCommand.KindOf(step);
        for (var fields = new WireReader(step); kind.IsTimer() && fields.Read();)
        {
            if (fields is { Field: TopicStep.TimerFieldNumber, IsDelimited: true }
                && TopicCommand.FieldOf(fields.Bytes, TimerStep.NameFieldNumber).Contains((byte)'@'))
                return AtSignInTimers;
        }
        return Of(kind) ?? Newest;
    }
}
