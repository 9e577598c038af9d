using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Remembers the writes that a sharded store would refuse, so that an operator can be warned before sharding. It is no
/// part of the replicated state, and does not affect what a command does.
/// </summary>
internal sealed class SpanningWrites
{
    // At the limit, a new kind of write replaces the one that was seen longest ago.
    private const int KindsMax = 64;
    private const int NameBytesMax = 256;

    private readonly Dictionary<int, SpanningWrite> _kinds = [];
    private long? _sinceMicros = 0;

    /// <summary>How many of them had keys.</summary>
    public ulong KeyTransactions { get; private set; }

    /// <summary>A snapshot replaces the state, so the writes before the next one are unknown.</summary>
    public void NoteSnapshot() => _sinceMicros = null;

    /// <summary>Takes a valid write.</summary>
    public void Note(in StoreCommand command, long timeMicros)
    {
        _sinceMicros ??= timeMicros;
        bool hasKeys = command.Part == StorePart.Keys;
        if (!(hasKeys || HasSeveralSteps(command)) || !command.SpansSlots(isValid: true) || command.IsExpiry
            || command.IsJoined)
            return;
        if (hasKeys)
            KeyTransactions++;
        ReadOnlySpan<byte> name = FindSubject(command, out ReadOnlySpan<byte> consumer);
        ReadOnlySpan<byte> other = FindOutside(command, ShardSlots.Of(name));
        if (other.IsEmpty)
            return;
        // Keys differ from one transaction to the next, so only topics and consumers tell the kinds apart.
        int kind = HashCode.Combine(
            HashOf(consumer), hasKeys && consumer.IsEmpty ? 0 : HashOf(name), hasKeys ? 0 : HashOf(other));
        if (!_kinds.TryGetValue(kind, out SpanningWrite? write))
        {
            if (_kinds.Count == KindsMax)
                _kinds.Remove(_kinds.MinBy(one => one.Value.LastMicros).Key);
            write = new SpanningWrite { Consumer = Encoding.UTF8.GetString(consumer), HasKeys = hasKeys };
            _kinds[kind] = write;
        }
        // The example must be a recent one, but a busy program must not pay for a copy in each write.
        if (write.Count == 0 || timeMicros / 1_000_000 != write.LastMicros / 1_000_000)
        {
            write.Name = Shorten(name);
            write.Other = Shorten(other);
        }
        write.Count++;
        write.LastMicros = timeMicros;
    }

    public SpanningHistory Describe(long nowMicros) =>
        new() { SinceMicros = _sinceMicros ?? nowMicros, Writes = { _kinds.Values } };

    private static ByteString Shorten(ReadOnlySpan<byte> name) =>
        ByteString.CopyFrom(name[..Math.Min(name.Length, NameBytesMax)]);

    private static int HashOf(ReadOnlySpan<byte> name)
    {
        var hash = default(HashCode);
        hash.AddBytes(name);
        return hash.ToHashCode();
    }

    private static bool HasSeveralSteps(in StoreCommand command)
    {
        var steps = new WireReader(command.TopicBody);
        return command.ChangesTopics && steps.Read() && steps.Read();
    }

    // A consumed topic cannot be renamed, so the other names have to move to its slot.
    private static ReadOnlySpan<byte> FindSubject(scoped in StoreCommand command, out ReadOnlySpan<byte> consumer)
    {
        for (var steps = new WireReader(command.TopicBody); steps.Read();)
        {
            consumer = TopicCommand.FieldOf(steps.Bytes, TopicStep.ConsumerFieldNumber);
            if (steps.Field == TopicSteps.StepsFieldNumber && !consumer.IsEmpty)
                return TopicCommand.FieldOf(steps.Bytes, TopicStep.TopicFieldNumber);
        }
        consumer = default;
        // The marker of a transaction over HTTP means nothing to its author.
        for (var edits = new KvEditReader(command.Bytes); edits.Read();)
        {
            if (!edits.Step.Key.StartsWith(MarkerKeys.Prefix))
                return edits.Step.Key;
        }
        var first = new WireReader(command.TopicBody);
        return first.Read() ? TopicCommand.FieldOf(first.Bytes, TopicStep.TopicFieldNumber) : command.Key;
    }

    private static ReadOnlySpan<byte> FindOutside(scoped in StoreCommand command, int slot)
    {
        for (var edits = new KvEditReader(command.Bytes); edits.Read();)
        {
            if (ShardSlots.Of(edits.Step.Key) != slot && !edits.Step.Key.StartsWith(MarkerKeys.Prefix))
                return edits.Step.Key;
        }
        for (var steps = new WireReader(command.TopicBody); steps.Read();)
        {
            ReadOnlySpan<byte> topic = TopicCommand.FieldOf(steps.Bytes, TopicStep.TopicFieldNumber);
            if (steps.Field == TopicSteps.StepsFieldNumber && ShardSlots.Of(topic) != slot)
                return topic;
        }
        return default;
    }
}
