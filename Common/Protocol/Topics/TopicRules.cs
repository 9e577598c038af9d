using System.Buffers;
using System.Text;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;
using Operation = Chorus.Common.Protocol.KvCommand.Types.Operation;

namespace Chorus.Common.Protocol;

/// <summary>What makes a command of topics valid, whatever the state. Each check returns the error, or null.</summary>
internal static class TopicRules
{
    /// <summary>What every release says of a step of a later one.</summary>
    public const string UnknownStep = "the command has a topic step that this version does not know";

    /// <summary>The advice while a change of members waits for the voters to verify their messages.</summary>
    public const string VerifyingCure = "Repeat the request; the verification goes on meanwhile";

    private const string Alphanumerics = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
    private const string NameSigns = "._-:/{}";

    // Timers are often named after users. See CommandVersions.AtSignInTimers.
    private const string TimerSigns = NameSigns + "@";

    private static readonly string BadAppendText =
        $"an APPEND must divide valid messages among 1 to {TopicLimits.AppendBatchesMax} batches";

    private static readonly SearchValues<char> NameCharacters = SearchValues.Create(Alphanumerics + NameSigns);
    private static readonly SearchValues<char> TimerCharacters = SearchValues.Create(Alphanumerics + TimerSigns);

    /// <summary>Checks the name of a topic, consumer, member or timer.</summary>
    /// <param name="what">What is named.</param>
    /// <param name="name">The name.</param>
    public static string? CheckName(string what, string name) =>
        name.Length is > 0 and <= TopicLimits.NameLengthMax && name[0] is not ('-' or '.' or '/')
        && !name.AsSpan().ContainsAnyExcept(what == "timer" ? TimerCharacters : NameCharacters)
            ? null
            : $"the name of a {what} must have 1 to {TopicLimits.NameLengthMax} letters, digits or characters of "
                + $"{(what == "timer" ? TimerSigns : NameSigns)}, and must not begin with - . or /";

    /// <summary>Checks the lease of a member or a job.</summary>
    public static string? CheckLease(uint leaseMs) => leaseMs is < TopicLimits.LeaseMsMin or > TopicLimits.LeaseMsMax
        ? $"the lease must be between {TopicLimits.LeaseMsMin} ms and one hour"
        : null;

    /// <summary>How every refusal of a publish by a full topic begins.</summary>
    public static string FullText(string topic) => $"topic {topic} is full of messages that are not consumed yet";

    /// <summary>The advice when retention has removed messages that a consumer had not read.</summary>
    public static string LossCure(string topic) =>
        $"Raise the limits with Client topic set {topic} -size SIZE -age DURATION, or run a Logger. Delete the "
        + "consumer if it is not used";

    /// <summary>The refusal of a message without a key by a compacted topic.</summary>
    public static string NoKeyText(string topic) =>
        $"topic {topic} is compacted, so every message needs a key; nothing of this batch was published";

    /// <summary>The refusal of a GROW that adds no partition.</summary>
    public static string HasPartitionsText(string topic, int partitions) =>
        $"topic {topic} already has {Plural.Grouped(partitions, "partition")}, and their number can only be raised";

    /// <summary>Checks a TOPIC_WRITE, or the steps of an EDIT.</summary>
    /// <param name="command">The command.</param>
    /// <param name="steps">Its steps.</param>
    /// <param name="messages">Their messages.</param>
    /// <param name="enabledBytesMax">The limit of a message at the command version that is switched on.</param>
    /// <param name="batches">Gets the batches of all steps as they are stored, to spare <c>Apply</c> a walk.</param>
    /// <param name="code">The code of the error.</param>
    public static string? Check(
        in StoreCommand command, TopicSteps? steps, StepMessages messages, int enabledBytesMax,
        Queue<BatchSummary> batches, out Code code)
    {
        batches.Clear();
        code = Code.BadRequest;
        if (steps is null)
            return "the command has no valid TopicSteps";
        bool isEdit = command.Operation == Operation.Edit;
        if (steps.Steps.Count > TopicLimits.StepsMax)
            return $"a transaction can have up to {TopicLimits.StepsMax} publishes and commits";
        if (isEdit && (!KvEditReader.HasMore(command.Bytes) || command.IsExpiry))
            return "an EDIT with topic steps must have at least two PUT, DELETE or CHECK steps";
        // By index, here and for the sequences: the enumerator of a repeated field is allocated.
        for (int i = 0; i < steps.Steps.Count; i++)
        {
            TopicStep step = steps.Steps[i];
            ReadOnlySpan<byte> own = messages.Of(step);
            int messageBytesMax = step.Kind == Kind.AppendLarge ? TopicLimits.LargeMessageBytesMax : enabledBytesMax;
            int bytesMax = step.Kind.IsAppend() ? TopicLimits.AppendBytesMax : TopicLimits.BatchBytesMax;
            // Dead letters and their replay publish the large messages of Kafka's producers again.
            if (own.Length > bytesMax && IsLoneMessage(step))
                bytesMax = messageBytesMax;
            if (TimerRules.CheckSize(step) is { } tooLarge)
            {
                code = Code.TooLarge;
                return tooLarge;
            }
            if (own.Length > bytesMax)
            {
                code = Code.TooLarge;
                return $"the messages have {own.Length} bytes and the limit is {bytesMax}; "
                    + "publish less at once, or store the data elsewhere and publish its address";
            }
            if (Check(step, own, messageBytesMax, batches) is { } error)
                return error;
        }
        if (!isEdit && !Ascii.Equals(command.Key, steps.Steps[0].Topic))
            return "the key of a TOPIC_WRITE must be the topic of its first step";
        return JobRules.CheckCombination(steps, isEdit)
            ?? (isEdit || steps.Steps.Count > 1 ? CheckTransaction(steps) : null);
    }

    private static string? CheckTransaction(TopicSteps steps)
    {
        HashSet<(string, string, uint)>? commits = null;
        HashSet<string>? published = null;
        for (int i = 0; i < steps.Steps.Count; i++)
        {
            TopicStep step = steps.Steps[i];
            if (step.Kind.Row()!.Company == StepCompany.Alone || step.Producer.Length > 0)
                return "a transaction can only commit, settle and take jobs, and publish without a producer";
            if (step is { Kind: Kind.Cancel, Timer.Prefix: true })
                return "a transaction can cancel timers only by their whole names";
            if (step.Kind == Kind.Commit && !(commits ??= []).Add((step.Topic, step.Consumer, step.Partition)))
                return "a transaction can commit each partition of a consumer only once";
            if (step.Kind.IsPublish() && !(published ??= []).Add(step.Topic) && step.HasOffset)
                return "only the first publish to a topic in a transaction can expect an offset";
        }
        return null;
    }

    private static bool IsStageComplete(TopicStep step) =>
        step is { Batches.Count: 1, Stage: { } target } && TransactionRules.IsId(target.TransactionalId);

    private static bool IsLoneMessage(TopicStep step) => step.Kind is Kind.Publish or Kind.Keep
        && MessageBatch.Measure(step.Messages.Span, countMax: 1).Length == step.Messages.Length;

    private static string? Check(
        TopicStep step, ReadOnlySpan<byte> messages, int messageBytesMax, Queue<BatchSummary> batches)
    {
        if (CheckName("topic", step.Topic) is { } error)
            return error;
        return step.Kind.Row() switch
        {
            null => UnknownStep,
            { Family: StepFamily.Timer } => TimerRules.Check(step),
            { Family: StepFamily.Publish } => CheckPublish(step, batches),
            _ when step.Kind.IsStage() && !IsStageComplete(step) => "a STAGE needs a transactional id, and one batch",
            { Family: StepFamily.Append } => CheckAppend(step, messages, messageBytesMax, batches),
            { Batches: StepBatches.Block } => CheckKeep(step, batches),
            _ => CheckOther(step),
        };
    }

    private static string? CheckOther(TopicStep step) => step.Kind switch
    {
        Kind.Grow when step.Settings is not { HasPartitions: true } => "a GROW must name the number of partitions",
        Kind.CreateWithPartitioner or Kind.CreateConfigured or Kind.CreateCompacted
            when step.Settings?.Partitioner is not (Partitioner.Slot or Partitioner.Murmur2) =>
            "the partitioner must be slot or murmur2",
        Kind.Create or Kind.CreateWithPartitioner or Kind.Set or Kind.Grow => CheckSettings(step),
        Kind.CreateCompacted when step.Settings is { Compact: true, UntilConsumed: true } =>
            "a compacted topic cannot keep messages until they are consumed; choose one of the two",
        Kind.Configure or Kind.CreateConfigured or Kind.ConfigureCompaction or Kind.CreateCompacted =>
            CheckSettings(step) ?? CheckConfiguration(step.Settings),
        Kind.Delete or Kind.Trim or Kind.Expire or Kind.NewProducer or Kind.ExpireProducers => null,
        Kind.Commit when !step.HasOffset || step.Offset < step.From => "a commit must not lower the offset; use reset",
        Kind.Commit or Kind.Reset or Kind.DeleteConsumer => CheckName("consumer", step.Consumer),
        Kind.Settle or Kind.Wake or Kind.NoteKeys or Kind.Unpark => JobRules.Check(step),
        _ when step.Kind.IsShare() || step.Kind.IsTake() || step.Kind.IsControl() => JobRules.Check(step),
        Kind.Join when CheckLease(step.LeaseMs) is { } error => error,
        Kind.Join or Kind.Leave => CheckName("consumer", step.Consumer) ?? CheckName("member", step.Member),
        _ => UnknownStep,
    };

    private static string? CheckPublish(TopicStep step, Queue<BatchSummary> batches)
    {
        BatchSummary batch = Measure(step.Kind, step.Messages.Span, int.MaxValue, int.MaxValue);
        if (batch.Count == 0 || batch.Length != step.Messages.Length)
            return "a publish must hold a TopicMessages with at least one message, and no unknown fields";
        batches.Enqueue(batch);
        if (step.Producer.Length == 0)
            return step.Sequences.Count == 0 && step.After == 0 ? null : "sequences need a producer";
        if (step.Producer.Length > TopicLimits.NameLengthMax)
            return $"the name of a producer can have up to {TopicLimits.NameLengthMax} characters";
        for (int i = 0; i < step.Sequences.Count; i++)
        {
            if (step.Sequences[i] <= (i == 0 ? step.After : step.Sequences[i - 1]))
                return "the sequences of a producer must rise, and begin above 0";
        }
        return step.Sequences.Count == 1 || step.Sequences.Count == batch.Count
            ? null
            : "a producer must give one sequence for the batch, or one for each message";
    }

    private static string? CheckKeep(TopicStep step, Queue<BatchSummary> batches)
    {
        if (step.Keep is not { } keep)
            return "a KEEP must say what it replaces";
        if (keep.Block is not { } block)
            return null;
        BatchSummary batch = MessageBatch.Measure(step.Messages.Span);
        batches.Enqueue(batch);
        return batch.Count == 1 && batch.Length == step.Messages.Length && block.End <= keep.Until
            ? null
            : "the block of a KEEP must be one message, and end within the step";
    }

    private static string? CheckAppend(
        TopicStep step, ReadOnlySpan<byte> messages, int messageBytesMax, Queue<BatchSummary> batches)
    {
        if (step.Batches.Count is 0 or > TopicLimits.AppendBatchesMax)
            return BadAppendText;
        ReadOnlySpan<byte> rest = messages;
        for (int i = 0; i < step.Batches.Count; i++)
        {
            if (step.Batches[i] is { Count: 0 or > int.MaxValue } or { Sequence: > int.MaxValue })
                return BadAppendText;
            for (int left = (int)step.Batches[i].Count; left > 0;)
            {
                BatchSummary part = Measure(step.Kind, rest, left, TopicLimits.AppendedPartBytes);
                if (part.Count == 0 || part.Count > left)
                    return BadAppendText;
                if (part.Length > messageBytesMax)
                    return $"a message can have up to {messageBytesMax} bytes";
                batches.Enqueue(part);
                rest = rest[part.Length..];
                left -= part.Count;
            }
        }
        return rest.IsEmpty ? null : BadAppendText;
    }

    // It has no messages if the bytes begin with nothing valid.
    private static BatchSummary Measure(Kind kind, ReadOnlySpan<byte> bytes, int countMax, int bytesMax) =>
        kind.MayBeCompressed() && new CompressedBatch(bytes) is { IsValid: true } compressed
            ? compressed.Summary
            : MessageBatch.Measure(bytes, countMax, bytesMax);

    private static string? CheckConfiguration(TopicSettings? settings) => settings switch
    {
        null => "the step must have settings",
        { HasPartitionBytes: true, HasBytes: true } => "a size limit is either for the topic or for each partition",
        { HasPartitionBytes: true, PartitionBytes: 0 or > TopicLimits.PartitionBytesMax } =>
            "the size limit of a partition must be between 1 byte and 4 PiB",
        { Compression: < Compression.None or > Compression.Zstd } =>
            $"the compression must be {CompressionNames.Choices}",
        _ when !DeclaredSettings.Fit(settings.Declared) => DeclaredSettings.TooLongText,
        _ => null,
    };

    private static string? CheckSettings(TopicStep step) => step.Settings switch
    {
        { HasPartitions: true } when step.Kind.IsSetting() => "a SET cannot change the number of partitions",
        { HasPartitions: true, Partitions: 0 or > TopicLimits.PartitionsMax } =>
            $"a topic must have 1 to {TopicLimits.PartitionsMax} partitions",
        { AgeMs: > TopicLimits.AgeMsMax } => "the age limit can be up to 100 years; 0 means no limit",
        { Bytes: > TopicLimits.BytesMax } => "the size limit can be up to 1 EiB; 0 means no limit",
        _ => null,
    };
}
