using System.Collections.Concurrent;
using Chorus.Common.Protocol;
using Chorus.Kafka.Port;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Topics;

/// <summary>Finds the topics that requests name, by name or by Kafka's UUID. Thread-safe.</summary>
internal sealed class KafkaTopics(IKafkaStore store)
{
    private const int NamesMax = 65_536;
    private const int LookupsMax = 64;

    private readonly ConcurrentDictionary<Guid, string> _names = [];

    /// <summary>Whether partitions have leader epochs. A source that may lag cannot say where one has ended.</summary>
    public bool HasEpochs => !store.MayLag;

    /// <summary>Maps the entries of a request in order, a limited number of them at a time.</summary>
    public static async Task<TResult[]> ForEachAsync<T, TResult>(IEnumerable<T> entries, Func<T, Task<TResult>> map)
    {
        List<TResult> results = [];
        foreach (T[] some in entries.Chunk(LookupsMax))
            results.AddRange(await Task.WhenAll(some.Select(map)).ConfigureAwait(false));
        return [.. results];
    }

    /// <summary>The same, where equal entries share one result: a request may name a large topic many times.</summary>
    public static Task<TResult[]> ForEachOnceAsync<T, TResult>(IEnumerable<T> entries, Func<T, Task<TResult>> map)
        where T : notnull
    {
        Dictionary<T, Task<TResult>> begun = [];
        return ForEachAsync(entries, entry => begun.GetValueOrDefault(entry) ?? (begun[entry] = map(entry)));
    }

    /// <summary>The UUID of a topic. Unlike its id, it survives new partitions and restores.</summary>
    public Guid UuidOf(TopicInfo topic)
    {
        Guid uuid = TopicUuid.Of(topic.Name, topic.Files);
        if (_names.TryAdd(uuid, topic.Name) && _names.Count > NamesMax)
            _names.Clear();
        return uuid;
    }

    /// <summary>The leader epoch of a topic's partitions.</summary>
    public int EpochOf(TopicInfo topic) => HasEpochs ? KafkaEpochs.Of(topic) : KafkaEpochs.None;

    /// <summary>Learns the names for UUIDs that a client has from another broker.</summary>
    /// <returns>False if the store, or a part of it, did not answer.</returns>
    public async ValueTask<bool> TryResolveAsync(KafkaCall call, IEnumerable<Guid> uuids)
    {
        if (uuids.All(uuid => uuid == Guid.Empty || _names.ContainsKey(uuid)))
            return true;
        try
        {
            KafkaListing listing = await store.ListAsync(call.Closed).ConfigureAwait(false);
            foreach (TopicInfo topic in listing.Topics)
                UuidOf(topic);
            return listing.Unreachable is null;
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            return false;
        }
    }

    /// <summary>Finds a topic by a UUID that was resolved.</summary>
    public async Task<FoundTopic> FindAsync(
        KafkaCall call, Guid uuid, Rights needed = Rights.Read, SharedLookups? shared = null)
    {
        if (!_names.TryGetValue(uuid, out string? name))
            return new(KafkaError.UnknownTopicId);
        FoundTopic found = await FindAsync(call, name, needed, shared).ConfigureAwait(false);
        return found.Error == KafkaError.UnknownTopicOrPartition || (found.Info is { } info && UuidOf(info) != uuid)
            ? new(KafkaError.UnknownTopicId)
            : found;
    }

    /// <summary>Finds a topic by its name, linearizably, if the caller has the rights.</summary>
    public async Task<FoundTopic> FindAsync(
        KafkaCall call, string name, Rights needed = Rights.Read, SharedLookups? shared = null)
    {
        if (!call.Allows(needed, name))
            return new(KafkaError.TopicAuthorizationFailed);
        if (TopicRules.CheckName("topic", name) is not null)
            return new(KafkaError.UnknownTopicOrPartition);
        try
        {
            TopicInfo? info = shared is null
                ? await store.FindAsync(name, call.Closed).ConfigureAwait(false)
                : await shared.FindAsync(name, call.Closed).ConfigureAwait(false);
            return info is null ? new(KafkaError.UnknownTopicOrPartition) : new(KafkaError.None, info);
        }
        catch (Exception error) when (KafkaCall.IsStoreFailure(error))
        {
            // The error has no room for the cause, and at a Logger that may last.
            if (store.IsArchive)
                call.Connection.LogRefusal($"Kafka {call.Api.Name}", error.Message);
            return new(call.Unreachable());
        }
    }
}
