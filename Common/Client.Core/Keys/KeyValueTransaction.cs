using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// Up to 128 conditions and writes for <see cref="IKeyValueStore.TryCommitAsync"/>. All conditions are checked before
/// the first write. Each method adds a step and returns this transaction. Not thread-safe.
/// </summary>
/// <remarks>Values are serialized at the commit; in the effects of a handler, when it returns.</remarks>
public sealed class KeyValueTransaction
{
    private readonly List<TransactionStep> _steps = [];

    /// <summary>The steps in order, for a substitute of the store to inspect.</summary>
    public IReadOnlyList<TransactionStep> Steps => _steps;

    /// <summary>The call of a handler whose effects these are; null for any other transaction.</summary>
    internal HandlerCall? Call { get; init; }

    /// <summary>Requires that a key exists and has a version.</summary>
    public KeyValueTransaction IfVersion(string key, KeyVersion version) =>
        Add(new TransactionStep(TransactionStepKind.IfVersion, key) { Version = version });

    /// <summary>Requires that a key does not exist.</summary>
    public KeyValueTransaction IfAbsent(string key) => Add(new TransactionStep(TransactionStepKind.IfAbsent, key));

    /// <summary>Sets a key, as <see cref="IKeyValueStore.SetAsync"/>.</summary>
    public KeyValueTransaction Set<T>(string key, T value, TimeSpan? expiry = null) =>
        Add(new TransactionStep(TransactionStepKind.Set, key)
        {
            Value = value ?? throw new ArgumentNullException(nameof(value)),
            Expiry = expiry,
            Encode = serializer => ValueCodec.Encode(serializer, value),
        });

    /// <summary>Removes a key if it exists.</summary>
    public KeyValueTransaction Delete(string key) => Add(new TransactionStep(TransactionStepKind.Delete, key));

    /// <summary>Publishes a message, and creates its topic if that is missing.</summary>
    /// <param name="topic">The topic; in a sharded store it needs the same <c>{tag}</c> as the keys.</param>
    /// <param name="value">The value; null for none.</param>
    /// <param name="options">An expected offset is a condition of the transaction.</param>
    public KeyValueTransaction Publish<T>(string topic, T? value, PublishOptions? options = null) =>
        Add(new TransactionStep(TransactionStepKind.Publish, topic)
        {
            Value = value,
            Options = options,
            Encode = value is null ? null : serializer => ValueCodec.Encode(serializer, value),
        });

    /// <summary>Publishes a message with a key and no value, which deletes that key from a compacted topic.</summary>
    /// <param name="topic">The topic; in a sharded store it needs the same <c>{tag}</c> as the keys.</param>
    /// <param name="key">The key of the message.</param>
    public KeyValueTransaction PublishTombstone(string topic, string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return PublishTombstone(topic, new PublishOptions { Key = key });
    }

    /// <summary>Publishes a tombstone for a key that is not text, or that was published to a partition by number.
    /// </summary>
    /// <param name="topic">The topic; in a sharded store it needs the same <c>{tag}</c> as the keys.</param>
    /// <param name="options">The key, and whatever else chose the partition of its values.</param>
    /// <exception cref="ArgumentException">The options have no key.</exception>
    public KeyValueTransaction PublishTombstone(string topic, PublishOptions options) =>
        Publish<byte[]>(topic, null, PublishOptions.OfTombstone(options));

    /// <summary>Sets a timer, as <see cref="TopicClient.ScheduleAsync"/>.</summary>
    /// <param name="topic">The topic; in a sharded store it needs the same <c>{tag}</c> as the keys.</param>
    /// <param name="value">The value; null for none.</param>
    /// <param name="schedule">When. A delay counts from the commit.</param>
    /// <param name="name">Replaces the timer of this name. Null: a unique one, which a cron timer cannot have.</param>
    /// <param name="options">Key, headers and more.</param>
    public KeyValueTransaction Schedule<T>(
        string topic, T? value, TimerSchedule schedule, string? name = null, PublishOptions? options = null) =>
        Add(new TransactionStep(TransactionStepKind.Schedule, topic)
        {
            Value = value,
            Schedule = schedule ?? throw new ArgumentNullException(nameof(schedule)),
            Timer = name,
            Options = options,
            Encode = value is null ? null : serializer => ValueCodec.Encode(serializer, value),
        });

    /// <summary>Cancels a timer. The transaction also succeeds if that has fired already, or was never set.</summary>
    /// <param name="topic">The topic; in a sharded store it needs the same <c>{tag}</c> as the keys.</param>
    /// <param name="name">The name of the timer.</param>
    public KeyValueTransaction CancelTimer(string topic, string name) =>
        Add(new TransactionStep(TransactionStepKind.CancelTimer, topic)
        {
            Timer = name ?? throw new ArgumentNullException(nameof(name)),
        });

    internal (KeyEdit[] Edits, TopicStep[] Publishes) ToCommands(IStateSerializer serializer)
    {
        CheckCount();
        return (
            [.. _steps.Where(step => !step.IsForTopic).Select(step => step.ToEdit(step.Encode?.Invoke(serializer)))],
            [.. _steps.Where(step => step.IsForTopic).Select(step => step.ToStep(step.Encode?.Invoke(serializer)))]);
    }

    internal void CheckCount()
    {
        if (_steps.Count > KvEditView.StepsMax)
            throw CountError();
    }

    internal ArgumentException CountError() =>
        new($"a transaction must have 1 to {KvEditView.StepsMax} steps, but has {_steps.Count}");

    private KeyValueTransaction Add(TransactionStep step)
    {
        if (Call is null)
            _steps.Add(step);
        else
            Call.Add(step, _steps);
        return this;
    }
}

/// <summary>Which method of <see cref="KeyValueTransaction"/> added a step.</summary>
public enum TransactionStepKind
{
    /// <summary>The key must have a version.</summary>
    IfVersion,

    /// <summary>The key must not exist.</summary>
    IfAbsent,

    /// <summary>The key is set.</summary>
    Set,

    /// <summary>The key is removed.</summary>
    Delete,

    /// <summary>A message is published; <see cref="TransactionStep.Key"/> is its topic.</summary>
    Publish,

    /// <summary>A timer is set; <see cref="TransactionStep.Key"/> is its topic.</summary>
    Schedule,

    /// <summary>A timer is cancelled; <see cref="TransactionStep.Key"/> is its topic.</summary>
    CancelTimer,
}

/// <summary>A condition or a write of a <see cref="KeyValueTransaction"/>.</summary>
public sealed class TransactionStep
{
    internal TransactionStep(TransactionStepKind kind, string key) => (Kind, Key) = (kind, key);

    /// <summary>What the step does.</summary>
    public TransactionStepKind Kind { get; }

    /// <summary>The key.</summary>
    public string Key { get; }

    /// <summary>The value that is set or published; null in other steps.</summary>
    public object? Value { get; internal init; }

    /// <summary>The expiry of the value that is set.</summary>
    public TimeSpan? Expiry { get; internal init; }

    /// <summary>The version that is required; null in other steps.</summary>
    public KeyVersion? Version { get; internal init; }

    /// <summary>The options of a message; null in other steps.</summary>
    public PublishOptions? Options { get; internal init; }

    /// <summary>The schedule of a timer that is set; null in other steps.</summary>
    public TimerSchedule? Schedule { get; internal init; }

    /// <summary>The name of a timer, if one was given; null in other steps.</summary>
    public string? Timer { get; internal init; }

    internal bool IsForTopic =>
        Kind is TransactionStepKind.Publish or TransactionStepKind.Schedule or TransactionStepKind.CancelTimer;

    /// <summary>Serializes the value as its declared type, which <see cref="Value"/> has lost.</summary>
    internal Func<IStateSerializer, byte[]>? Encode { get; init; }

    internal TopicStep ToStep(byte[]? value) => Kind switch
    {
        TransactionStepKind.Schedule => Schedule!.ToStep(Key, value, Timer, Options ?? PublishOptions.None),
        TransactionStepKind.CancelTimer => TimerRequests.CancelStep(Key, Timer!),
        _ => (Options ?? PublishOptions.None).ToStep(Key, value),
    };

    internal KeyEdit ToEdit(byte[]? value) => Kind switch
    {
        TransactionStepKind.Set => ValueCodec.Put(Key, value!, Expiry),
        TransactionStepKind.Delete => new KeyEdit(ValueCodec.Key(Key), KvEdit.Delete),
        TransactionStepKind.IfAbsent => new KeyEdit(ValueCodec.Key(Key), KvEdit.Check) { Presence = KvPresence.Absent },
        _ => new KeyEdit(ValueCodec.Key(Key), KvEdit.Check) { Version = Version!.Value.Value },
    };
}
