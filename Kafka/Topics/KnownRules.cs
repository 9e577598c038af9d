using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>The rules of a topic; or null, and why they are not known.</summary>
internal readonly record struct FoundRules(ProduceRules? Rules, KafkaOutcome Failure);

/// <summary>
/// Keeps the rules of the topics that are written to. The partitions of a topic share a lookup, because each describes
/// all of them, and a topic in steady use is looked up before its batches would have to wait. Thread-safe.
/// </summary>
/// <param name="find">Asks the store.</param>
/// <param name="time">The clock.</param>
internal sealed class KnownRules(Func<string, Task<FoundRules>> find, TimeProvider time)
{
    private const int TopicsMax = 16_384;

    // A change of settings at another replica takes effect here within this time.
    private static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan RenewalAge = TimeSpan.FromMilliseconds(750);

    private readonly Lock _lock = new();
    private readonly Dictionary<string, (ProduceRules Rules, long Timestamp)> _known = [];

    // A source for each waiter, since a task would move all continuations but one to other threads.
    private readonly Dictionary<string, List<TaskCompletionSource<FoundRules>>> _lookups = [];

    /// <summary>The rules of a topic; null if the store must be asked first.</summary>
    public ProduceRules? Peek(string topic) => Peek(topic, out _);

    /// <summary>The rules of a topic.</summary>
    public async ValueTask<FoundRules> FindAsync(string topic)
    {
        if (Peek(topic, out TimeSpan age) is { } rules)
        {
            if (age >= RenewalAge)
                TryBeginLookup(topic, waiter: null);
            return new(rules, default);
        }
        var waiter = new TaskCompletionSource<FoundRules>();
        bool isOwn = TryBeginLookup(topic, waiter);
        FoundRules found = await waiter.Task.ConfigureAwait(false);
        // Another lookup may have begun before the topic was created.
        return found.Failure.Error == KafkaError.UnknownTopicOrPartition && !isOwn
            ? await find(topic).ConfigureAwait(false)
            : found;
    }

    /// <summary>The settings of a topic have changed.</summary>
    public void Forget(string topic)
    {
        lock (_lock)
        {
            _known.Remove(topic);
            _lookups.Remove(topic);
        }
    }

    private ProduceRules? Peek(string topic, out TimeSpan age)
    {
        lock (_lock)
        {
            (ProduceRules? rules, long timestamp) = _known.GetValueOrDefault(topic);
            age = time.GetElapsedTime(timestamp);
            return age < Lifetime ? rules : null;
        }
    }

    // False if one is under way. The waiter gets the result either way.
    private bool TryBeginLookup(string topic, TaskCompletionSource<FoundRules>? waiter)
    {
        List<TaskCompletionSource<FoundRules>> waiters = [];
        lock (_lock)
        {
            bool isNew = _lookups.TryAdd(topic, waiters);
            if (waiter is not null)
                _lookups[topic].Add(waiter);
            if (!isNew)
                return false;
        }
        _ = LookUpAsync(topic, waiters);
        return true;
    }

    private async Task LookUpAsync(string topic, List<TaskCompletionSource<FoundRules>> waiters)
    {
        long timestamp = time.GetTimestamp();
        FoundRules found;
        try
        {
            found = await find(topic).ConfigureAwait(false);
        }
        catch (Exception error)
        {
            EndLookup(topic, waiters, rules: null, timestamp);
            waiters.ForEach(waiter => waiter.SetException(error));
            return;
        }
        EndLookup(topic, waiters, found.Rules, timestamp);
        waiters.ForEach(waiter => waiter.SetResult(found));
    }

    private void EndLookup(
        string topic, List<TaskCompletionSource<FoundRules>> waiters, ProduceRules? rules, long timestamp)
    {
        lock (_lock)
        {
            // The settings may have changed meanwhile.
            if (_lookups.GetValueOrDefault(topic) != waiters)
                return;
            _lookups.Remove(topic);
            if (_known.Count >= TopicsMax)
                _known.Clear();
            if (rules is not null)
                _known[topic] = (rules, timestamp);
        }
    }
}
