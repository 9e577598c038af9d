using System.Collections.ObjectModel;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>A message of a topic.</summary>
/// <typeparam name="T">The type of its value.</typeparam>
public class ReceivedMessage<T>
{
    private readonly TopicClient _topic;
    private readonly StoredMessage _stored;
    private (T? Value, bool IsDecoded) _value;

    internal ReceivedMessage(TopicClient topic, in StoredMessage stored) => (_topic, _stored) = (topic, stored);

    /// <summary>The id of its topic, for <see cref="TopicPosition.At(ulong, IReadOnlyList{long})"/>.</summary>
    public ulong TopicId => _stored.TopicId;

    /// <summary>Its partition.</summary>
    public int Partition => _stored.Partition;

    /// <summary>Its number in the partition, from 0. Only compaction leaves numbers out.</summary>
    public long Offset => _stored.Offset;

    /// <summary>Which try of a hosted consumer this is, from 1. Always 1 for other readers.</summary>
    public int Attempt { get; internal init; } = 1;

    /// <summary>When it was published, by the log's clock.</summary>
    public DateTimeOffset Published => DateTimeOffset.UnixEpoch.AddTicks(_stored.TimeMicros * 10);

    /// <summary>The producer's time; null if it gave none.</summary>
    public DateTimeOffset? Time =>
        ReadTimeMs() is not 0 and >= -62_135_596_800_000 and <= 253_402_300_799_999 and var ms
        ? DateTimeOffset.FromUnixTimeMilliseconds(ms)
        : null;

    /// <summary>Its key, as UTF-8; null if it has none.</summary>
    public string? Key => _stored.Field(TopicMessage.KeyFieldNumber) is { } key
        ? System.Text.Encoding.UTF8.GetString(key.Span)
        : null;

    /// <summary>The bytes of its key, which need not be text; null if it has none.</summary>
    public ReadOnlyMemory<byte>? KeyData => _stored.Field(TopicMessage.KeyFieldNumber);

    /// <summary>Its headers, as UTF-8. Of several with one name, the last counts.</summary>
    public IReadOnlyDictionary<string, string> Headers => field ??= ReadHeaders();

    /// <summary>The bytes of its value; null if it has none.</summary>
    public ReadOnlyMemory<byte>? Data => _stored.Field(TopicMessage.ValueFieldNumber);

    /// <summary>Whether it has a key and no value. In a compacted topic, that deletes the key.</summary>
    public bool IsTombstone => _stored.IsTombstone;

    /// <summary>Its value. It is converted here, so that a bad message does not end the loop that reads it.</summary>
    /// <exception cref="ValueFormatException">It has no value, or one of another type; see <see cref="Data"/>.
    /// </exception>
    public T Value => _value.IsDecoded ? _value.Value! : Decode(isStrict: false);

    /// <summary>Converts its value anew; see <see cref="ValueCodec.Decode"/>.</summary>
    internal T Decode(bool isStrict) => (_value = (_topic.Decode(this, isStrict), true)).Value!;

    // In place, since the parser would copy the value.
    private long ReadTimeMs()
    {
        long timeMs = 0;
        for (var fields = new WireReader(_stored.Bytes.Span); fields.Read();)
        {
            if (fields.Field == TopicMessage.TimeMsFieldNumber)
                timeMs = (long)fields.Number;
        }
        return timeMs;
    }

    private IReadOnlyDictionary<string, string> ReadHeaders()
    {
        Dictionary<string, string>? headers = null;
        for (var fields = new WireReader(_stored.Bytes.Span); fields.Read();)
        {
            if (fields.Field != TopicMessage.HeadersFieldNumber)
                continue;
            TopicHeader header = TopicHeader.Parser.ParseFrom(fields.Bytes);
            headers ??= [];
            headers[header.Name.ToStringUtf8()] = header.Value.ToStringUtf8();
        }
        return headers is null ? ReadOnlyDictionary<string, string>.Empty : headers;
    }
}

/// <summary>A message that a consumer has received. It is delivered again unless it is committed.</summary>
/// <typeparam name="T">The type of its value.</typeparam>
public sealed class ConsumedMessage<T> : ReceivedMessage<T>
{
    private readonly OwnedPartition _owned;
    private readonly IStateSerializer _serializer;

    internal ConsumedMessage(TopicClient topic, in StoredMessage stored, OwnedPartition owned)
        : base(topic, stored)
    {
        _owned = owned;
        _serializer = topic.Serializer;
    }

    /// <summary>Commits this message and all before it in its partition.</summary>
    /// <param name="effects">Applied in the same record, so that they take place exactly once.</param>
    /// <param name="cancellation">Ends the wait, not the commit.</param>
    /// <exception cref="WriteOutcomeUnknownException">
    /// The commit may have been applied. The loop can go on: it continues at the stored offset.
    /// </exception>
    public async ValueTask<CommitOutcome> CommitAsync(
        KeyValueTransaction? effects = null, CancellationToken cancellation = default)
    {
        (KeyEdit[] edits, TopicStep[] publishes) = effects?.ToCommands(_serializer) ?? ([], []);
        var encoded = new CommitEffects(edits.Length == 0 ? null : KeyEdit.ToCommand(edits), publishes);
        return await RunningMember.CommitAsync(_owned, (ulong)Offset + 1, encoded, cancellation).ConfigureAwait(false);
    }
}
