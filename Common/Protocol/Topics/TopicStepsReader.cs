using System.Text;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Common.Protocol;

/// <summary>
/// Gives the same steps as <see cref="StoreCommand.ReadTopicSteps"/>, but reads a lone PUBLISH or APPEND into
/// objects and a buffer that it uses again. The generated parser would allocate them anew, with a copy of the messages,
/// on every replica. Used by one thread at a time.
/// </summary>
internal sealed class TopicStepsReader
{
    private readonly TopicSteps _steps = new() { Steps = { new TopicStep() } };
    private byte[] _messages = [];

    /// <summary>Reads the steps of a command; they are valid until the next call.</summary>
    /// <param name="command">The command.</param>
    /// <param name="messages">Gives the messages of each step. Those of an APPEND may be missing in the step.</param>
    public TopicSteps? Read(scoped in StoreCommand command, out StepMessages messages)
    {
        messages = default;
        var steps = new WireReader(command.TopicBody);
        bool isLoneStep = command.Operation == KvCommand.Types.Operation.TopicWrite
            && steps.Read() && steps is { Field: TopicSteps.StepsFieldNumber, IsDelimited: true }
            && WireWriter.FieldLength(steps.Bytes.Length) == command.TopicBody.Length;
        TopicStep step = _steps.Steps[0];
        if (!isLoneStep)
            return command.ReadTopicSteps();
        if (!TryReadPublish(steps.Bytes, step, out ReadOnlySpan<byte> inPlace))
        {
            TopicSteps? parsed = command.ReadTopicSteps();
            inPlace = TopicCommand.FieldOf(steps.Bytes, TopicStep.MessagesFieldNumber);
            if (parsed is { Steps: [{ } lone] } && inPlace.SequenceEqual(lone.Messages.Span))
                messages = new StepMessages(inPlace, command.Bytes);
            return parsed;
        }
        // The conditions of a PUBLISH look for keys in its step.
        step.Messages = step.Kind == Kind.Publish ? Copy(inPlace) : ByteString.Empty;
        messages = new StepMessages(inPlace, command.Bytes);
        return _steps;
    }

    private static bool IsUsual(ulong kind) =>
        kind is (ulong)Kind.Publish or (ulong)Kind.Append or (ulong)Kind.AppendCompressed
            or (ulong)Kind.Stage or (ulong)Kind.StageCompressed;

    private static string TextOf(ReadOnlySpan<byte> ascii, string previous) =>
        Ascii.Equals(ascii, previous) ? previous : Encoding.ASCII.GetString(ascii);

    // False for all that a client does not usually send.
    private static bool TryReadPublish(ReadOnlySpan<byte> bytes, TopicStep step, out ReadOnlySpan<byte> messages)
    {
        ReadOnlySpan<byte> topic = default, producer = default;
        messages = default;
        (step.Kind, step.TopicId, step.After, step.Lasting) = (Kind.Unknown, 0, 0, false);
        step.ClearPartition();
        step.Sequences.Clear();
        step.Batches.Clear();
        step.Stage = null;
        step.KnowsPartitioner = false;
        int length = 0;
        for (var fields = new WireReader(bytes); fields.Read();)
        {
            switch (fields.Field, fields.WireType)
            {
                case (TopicStep.KindFieldNumber, 0) when IsUsual(fields.Number):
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
                default:
                    return false;
            }
            ulong number = fields.IsDelimited ? (ulong)fields.Bytes.Length : fields.Number;
            length += (fields.Field < 16 ? 1 : 2) + WireWriter.VarintLength(number) + fields.Bytes.Length;
        }
        // Shorter if a field is malformed or not in its shortest form.
        if (length != bytes.Length || step.Kind == Kind.Unknown)
            return false;
        (step.Topic, step.Producer) = (TextOf(topic, step.Topic), TextOf(producer, step.Producer));
        return true;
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

    /// <summary>How far before the end of the command a batch begins; 0 unless it lies in the command.</summary>
    public int BytesToEnd(ReadOnlySpan<byte> batch) =>
        _command.Overlaps(batch, out int offset) ? _command.Length - offset : 0;

    /// <summary>The messages of one of the steps.</summary>
    public ReadOnlySpan<byte> Of(TopicStep step) => _inPlace.IsEmpty ? step.Messages.Span : _inPlace;
}
