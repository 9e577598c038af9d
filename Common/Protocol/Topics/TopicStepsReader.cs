using System.Text;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>
/// Gives the same steps as <see cref="StoreCommand.ReadTopicSteps"/>, but reads the usual steps of producers and
/// consumers into objects that it uses again. The generated parser would allocate them anew on every replica, with a
/// copy of the messages. Used by one thread at a time.
/// </summary>
/// <remarks>
/// Replicas of other releases read the same command with the generated parser, and must get the same steps. So this
/// reader decides nothing about an unusual command: at any field that it does not expect, or that is malformed or not
/// in its shortest form, it leaves the whole command to that parser.
/// </remarks>
internal sealed class TopicStepsReader
{
    private readonly TopicSteps _steps = new();
    private readonly TopicStep?[] _spareSteps = new TopicStep?[TopicLimits.StepsMax];
    private readonly List<JobReceipt> _spareReceipts = [];
    private int _usedReceipts;
    private byte[] _messages = [];

    /// <summary>Reads the steps of a command; they are valid until the next call.</summary>
    /// <param name="command">The command.</param>
    /// <param name="messages">Gives the messages of each step. Those of an APPEND may be missing in the step.</param>
    public TopicSteps? Read(scoped in StoreCommand command, out StepMessages messages)
    {
        messages = default;
        Clear();
        var steps = new WireReader(command.TopicBody);
        bool isLoneStep = command.Operation == KvCommand.Types.Operation.TopicWrite
            && steps.Read() && steps is { Field: TopicSteps.StepsFieldNumber, IsDelimited: true }
            && WireWriter.FieldLength(steps.Bytes.Length) == command.TopicBody.Length;
        if (!isLoneStep)
            return command.ChangesTopics && TryReadAll(command.TopicBody) ? _steps : command.ReadTopicSteps();
        TopicStep step = AddStep();
        if (!TryReadStep(steps.Bytes, step, out ReadOnlySpan<byte> inPlace))
        {
            TopicSteps? parsed = command.ReadTopicSteps();
            inPlace = TopicCommand.FieldOf(steps.Bytes, TopicStep.MessagesFieldNumber);
            if (parsed is { Steps: [{ } lone] } && inPlace.SequenceEqual(lone.Messages.Span))
                messages = new StepMessages(inPlace, command.Bytes);
            return parsed;
        }
        // The conditions of a PUBLISH look for keys in its step.
        if (step.Kind == Kind.Publish)
            step.Messages = Copy(inPlace);
        messages = new StepMessages(inPlace, command.Bytes);
        return _steps;
    }

    private static bool IsOfProducer(ulong kind) =>
        kind is (ulong)Kind.Publish or (ulong)Kind.Append or (ulong)Kind.AppendCompressed
            or (ulong)Kind.Stage or (ulong)Kind.StageCompressed;

    // These parts are parsed on their own, so they may nest deeper than the generated parser allows within a command.
    // Released replicas do that only for the lone step of a producer, and all replicas must accept the same commands.
    private static bool HasKafkaParts(TopicStep step) => step.Batches.Count > 0 || step.Stage is not null;

    // No client sends such a step in a transaction, and each spare step would keep its memory.
    private static bool IsBulky(TopicStep step) => step.Sequences.Count > 0
        || step.Topic.Length + step.Producer.Length + step.Consumer.Length > 3 * TopicLimits.NameLengthMax;

    private static string TextOf(ReadOnlySpan<byte> ascii, string previous) =>
        Ascii.Equals(ascii, previous) ? previous : Encoding.ASCII.GetString(ascii);

    private static int ShortestLengthOf(in WireReader field)
    {
        int tagBytes = field.Field < 16 ? 1 : 2;
        return tagBytes + field.WireType switch
        {
            0 => WireWriter.VarintLength(field.Number),
            1 => sizeof(ulong),
            _ => WireWriter.VarintLength((ulong)field.Bytes.Length) + field.Bytes.Length,
        };
    }

    // The names stay, because the next command mostly has the same ones.
    private void Clear()
    {
        for (int i = 0; i < _steps.Steps.Count; i++)
        {
            TopicStep step = _steps.Steps[i];
            step.Kind = Kind.Unknown;
            step.TopicId = 0;
            step.ClearPartition();
            step.Messages = ByteString.Empty;
            step.Sequences.Clear();
            step.After = 0;
            step.Lasting = false;
            step.Content = 0;
            step.Batches.Clear();
            step.Stage = null;
            step.KnowsPartitioner = false;
            step.ClearOffset();
            step.From = 0;
            step.Generation = 0;
            step.Receipts.Clear();
            step.Count = 0;
            step.LeaseMs = 0;
            step.TakesSuspect = false;
        }
        _steps.Steps.Clear();
        _usedReceipts = 0;
    }

    private TopicStep AddStep()
    {
        TopicStep step = _spareSteps[_steps.Steps.Count] ??= new TopicStep();
        _steps.Steps.Add(step);
        return step;
    }

    private bool TryReadAll(ReadOnlySpan<byte> body)
    {
        int length = 0;
        for (var steps = new WireReader(body); steps.Read();)
        {
            if (steps is not { Field: TopicSteps.StepsFieldNumber, IsDelimited: true }
                || _steps.Steps.Count == _spareSteps.Length)
                return false;
            TopicStep step = AddStep();
            bool isRead = TryReadStep(steps.Bytes, step, out ReadOnlySpan<byte> messages);
            if (!isRead || HasKafkaParts(step) || IsBulky(step))
            {
                _spareSteps[_steps.Steps.Count - 1] = null;
                return false;
            }
            if (!messages.IsEmpty)
                step.Messages = ByteString.CopyFrom(messages);
            length += ShortestLengthOf(steps);
        }
        return length > 0 && length == body.Length;
    }

    // False for all that a client does not usually send.
    private bool TryReadStep(ReadOnlySpan<byte> bytes, TopicStep step, out ReadOnlySpan<byte> messages)
    {
        ReadOnlySpan<byte> topic = default, producer = default, consumer = default;
        messages = default;
        bool hasConsumerFields = false;
        int length = 0;
        for (var fields = new WireReader(bytes); fields.Read();)
        {
            switch (fields.Field, fields.WireType)
            {
                case (TopicStep.KindFieldNumber, 0) when IsOfProducer(fields.Number):
                    step.Kind = (Kind)fields.Number;
                    break;
                case (TopicStep.TopicFieldNumber, 2) when Ascii.IsValid(fields.Bytes):
                    topic = fields.Bytes;
                    break;
                case (TopicStep.TopicIdFieldNumber, 0):
                    step.TopicId = fields.Number;
                    break;
                case (TopicStep.PartitionFieldNumber, 0) when fields.Number <= uint.MaxValue:
                    step.Partition = (uint)fields.Number;
                    break;
                case (TopicStep.MessagesFieldNumber, 2) when fields.Bytes.Length <= TopicLimits.AppendBytesMax:
                    messages = fields.Bytes;
                    break;
                case (TopicStep.ProducerFieldNumber, 2) when Ascii.IsValid(fields.Bytes):
                    producer = fields.Bytes;
                    break;
                case (TopicStep.SequencesFieldNumber, 2) when TryAddSequences(fields.Bytes, step):
                    break;
                case (TopicStep.AfterFieldNumber, 0):
                    step.After = fields.Number;
                    break;
                case (TopicStep.LastingFieldNumber, 0):
                    step.Lasting = fields.Number != 0;
                    break;
                case (TopicStep.ContentFieldNumber, 1):
                    step.Content = fields.Number;
                    break;
                case (TopicStep.BatchesFieldNumber, 2) when KafkaBatch.Parser.ParseOrNull(fields.Bytes) is { } batch:
                    step.Batches.Add(batch);
                    break;
                case (TopicStep.StageFieldNumber, 2)
                    when step.Stage is null && StageTarget.Parser.ParseOrNull(fields.Bytes) is { } target:
                    step.Stage = target;
                    break;
                case (TopicStep.KnowsPartitionerFieldNumber, 0):
                    step.KnowsPartitioner = fields.Number != 0;
                    break;
                case (TopicStep.ConsumerFieldNumber, 2) when Ascii.IsValid(fields.Bytes):
                    consumer = fields.Bytes;
                    hasConsumerFields = true;
                    break;
                default:
                    if (!TryReadConsumerField(fields, step))
                        return false;
                    hasConsumerFields = true;
                    break;
            }
            length += ShortestLengthOf(fields);
        }
        // Shorter if a field is malformed or not in its shortest form.
        if (length != bytes.Length || step.Kind == Kind.Unknown)
            return false;
        if (hasConsumerFields && HasKafkaParts(step))
            return false;
        step.Topic = TextOf(topic, step.Topic);
        step.Producer = TextOf(producer, step.Producer);
        step.Consumer = TextOf(consumer, step.Consumer);
        return true;
    }

    private bool TryReadConsumerField(in WireReader field, TopicStep step)
    {
        switch (field.Field, field.WireType)
        {
            case (TopicStep.KindFieldNumber, 0) when field.Number
                is (ulong)Kind.Settle or (ulong)Kind.Take or (ulong)Kind.TakeFifo or (ulong)Kind.TakeByKey
                or (ulong)Kind.Commit:
                step.Kind = (Kind)field.Number;
                return true;
            case (TopicStep.OffsetFieldNumber, 0):
                step.Offset = field.Number;
                return true;
            case (TopicStep.FromFieldNumber, 0):
                step.From = field.Number;
                return true;
            case (TopicStep.GenerationFieldNumber, 0):
                step.Generation = field.Number;
                return true;
            case (TopicStep.ReceiptsFieldNumber, 2) when TryAddAcknowledgement(field.Bytes, step):
                return true;
            case (TopicStep.CountFieldNumber, 0) when field.Number <= uint.MaxValue:
                step.Count = (uint)field.Number;
                return true;
            case (TopicStep.LeaseMsFieldNumber, 0) when field.Number <= uint.MaxValue:
                step.LeaseMs = (uint)field.Number;
                return true;
            case (TopicStep.TakesSuspectFieldNumber, 0):
                step.TakesSuspect = field.Number != 0;
                return true;
            default:
                return false;
        }
    }

    private bool TryAddAcknowledgement(ReadOnlySpan<byte> bytes, TopicStep step)
    {
        if (_usedReceipts == JobRules.CountMax)
            return false;
        if (_usedReceipts == _spareReceipts.Count)
            _spareReceipts.Add(new JobReceipt());
        JobReceipt receipt = _spareReceipts[_usedReceipts++];
        receipt.Partition = 0;
        receipt.Offset = 0;
        receipt.Epoch = 0;
        receipt.Index = 0;
        int length = 0;
        for (var fields = new WireReader(bytes); fields.Read();)
        {
            switch (fields.Field, fields.WireType)
            {
                case (JobReceipt.PartitionFieldNumber, 0) when fields.Number <= uint.MaxValue:
                    receipt.Partition = (uint)fields.Number;
                    break;
                case (JobReceipt.OffsetFieldNumber, 0):
                    receipt.Offset = fields.Number;
                    break;
                case (JobReceipt.EpochFieldNumber, 1):
                    receipt.Epoch = fields.Number;
                    break;
                case (JobReceipt.IndexFieldNumber, 0):
                    receipt.Index = fields.Number;
                    break;
                default:
                    return false;
            }
            length += ShortestLengthOf(fields);
        }
        step.Receipts.Add(receipt);
        return length == bytes.Length;
    }

    private ByteString Copy(ReadOnlySpan<byte> messages)
    {
        if (_messages.Length < messages.Length)
            _messages = new byte[Math.Min(2 * messages.Length, TopicLimits.AppendBytesMax)];
        messages.CopyTo(_messages);
        return UnsafeByteOperations.UnsafeWrap(_messages.AsMemory(0, messages.Length));
    }

    private static bool TryAddSequences(ReadOnlySpan<byte> packed, TopicStep step)
    {
        for (int position = 0; position < packed.Length;)
        {
            if (!WireReader.TryReadVarint(packed, ref position, out ulong sequence))
                return false;
            step.Sequences.Add(sequence);
        }
        return true;
    }
}

/// <summary>The messages of a command's steps. A step cannot hold a span, and a copy of megabytes is costly.</summary>
/// <param name="inPlace">Those of a lone step, within the command; empty if the steps have their own.</param>
/// <param name="command">That command.</param>
internal readonly ref struct StepMessages(ReadOnlySpan<byte> inPlace, ReadOnlySpan<byte> command)
{
    private readonly ReadOnlySpan<byte> _inPlace = inPlace;
    private readonly ReadOnlySpan<byte> _command = command;

    /// <summary>Whether they were found by <see cref="Locate"/>.</summary>
    public bool IsOneOfSeveral { get; private init; }

    /// <summary>Finds the messages of a step in the command, unless they are in place already.</summary>
    /// <param name="step">Has a copy of them.</param>
    /// <param name="encoded">The step within the command. In an unusual command it may be any other field.</param>
    /// <param name="whole">The command.</param>
    public StepMessages Locate(TopicStep step, ReadOnlySpan<byte> encoded, ReadOnlySpan<byte> whole)
    {
        if (!_command.IsEmpty)
            return this;
        ReadOnlySpan<byte> found = TopicCommand.FieldOf(encoded, TopicStep.MessagesFieldNumber);
        return found.SequenceEqual(step.Messages.Span) ? new(found, whole) { IsOneOfSeveral = true } : this;
    }

    /// <summary>How far before the end of the command a batch begins; 0 unless it lies in the command.</summary>
    public int BytesToEnd(ReadOnlySpan<byte> batch) =>
        _command.Overlaps(batch, out int offset) ? _command.Length - offset : 0;

    /// <summary>The messages of one of the steps.</summary>
    public ReadOnlySpan<byte> Of(TopicStep step) => _inPlace.IsEmpty ? step.Messages.Span : _inPlace;
}
