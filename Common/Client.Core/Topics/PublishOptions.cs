using System.Diagnostics;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Client;

/// <summary>What a message has beside its value, and how it is published.</summary>
public sealed record PublishOptions
{
    /// <summary>Messages with the same key go to the same partition, and so keep their order.</summary>
    public string? Key { get; init; }

    /// <summary>A key that is not text, in place of <see cref="Key"/>.</summary>
    public byte[]? KeyData { get; init; }

    /// <summary>Headers.</summary>
    public IReadOnlyDictionary<string, string>? Headers { get; init; }

    /// <summary>The producer's time, such as that of the event. The log adds its own.</summary>
    public DateTimeOffset? Time { get; init; }

    /// <summary>The partition. Default: by the key, or else each in turn.</summary>
    public int? Partition { get; init; }

    /// <summary>The offset that the message must get; if it would get another one, it is not published.</summary>
    public long? ExpectedOffset { get; init; }

    /// <summary>
    /// A name that the cluster remembers for seven days with the highest <see cref="Sequence"/>. A program that
    /// publishes its messages again after a restart then adds none twice. Only one process may use a name at a time.
    /// </summary>
    public string? Producer { get; init; }

    /// <summary>The number of the message among those of <see cref="Producer"/>: above 0, and rising.</summary>
    public long Sequence { get; init; }

    /// <summary>Whether <see cref="Producer"/> is remembered for ten minutes only.</summary>
    internal bool IsBrief { get; init; }

    /// <summary>See <see cref="TopicStep.Content"/>.</summary>
    internal ulong Content { get; init; }

    internal static PublishOptions None { get; } = new();

    private bool HasKey => Key is not null || KeyData is not null;

    /// <summary>Checks the options of a tombstone, which would delete nothing without a key.</summary>
    internal static PublishOptions OfTombstone(PublishOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);
        if (!options.HasKey)
            throw new ArgumentException("a tombstone needs a key; set Key or KeyData", nameof(options));
        return options;
    }

    /// <summary>A header of text.</summary>
    internal static TopicHeader HeaderOf(string name, string value) =>
        new() { Name = ByteString.CopyFromUtf8(name), Value = ByteString.CopyFromUtf8(value) };

    /// <summary>A message with these options.</summary>
    /// <param name="value">Not copied; null: the message has none.</param>
    internal TopicMessage ToMessage(byte[]? value)
    {
        if (Key is not null && KeyData is not null)
            throw new ArgumentException("a message has one key; set Key or KeyData, but not both");
        var message = new TopicMessage { TimeMs = Time?.ToUnixTimeMilliseconds() ?? 0 };
        if (Key is not null)
            message.Key = UnsafeByteOperations.UnsafeWrap(ValueCodec.Prefix(Key));
        if (KeyData is not null)
            message.Key = ByteString.CopyFrom(KeyData);
        if (value is not null)
            message.Value = UnsafeByteOperations.UnsafeWrap(value);
        foreach ((string name, string text) in Headers ?? Enumerable.Empty<KeyValuePair<string, string>>())
            message.Headers.Add(HeaderOf(name, text));
        return message;
    }

    /// <summary>The step that publishes one message within a transaction.</summary>
    internal TopicStep ToStep(string topic, byte[]? value)
    {
        if (Producer is not null)
            throw new ArgumentException("a transaction cannot name a producer; make it conditional instead");
        using Activity? span = MessageTrace.StartCreate(topic);
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Publish,
            Topic = topic,
            Messages = new TopicMessages { Messages = { MessageTrace.Inject(ToMessage(value)) } }.ToByteString(),
        };
        if (Partition is { } partition)
            (step.Partition, step.KnowsPartitioner) = ((uint)partition, HasKey);
        if (ExpectedOffset is { } offset)
            step.Offset = (ulong)offset;
        return step;
    }
}

/// <summary>Where a message was published.</summary>
/// <param name="Partition">Its partition.</param>
/// <param name="Offset">Its offset; -1 for a duplicate whose offset is no longer known.</param>
/// <param name="IsDuplicate">
/// Whether nothing was added, because the partition already had this sequence of the named producer, or a higher one.
/// </param>
public readonly record struct PublishResult(int Partition, long Offset, bool IsDuplicate = false);
