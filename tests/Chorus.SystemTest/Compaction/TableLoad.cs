using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// One writer of a compacted topic, and the model of all that it has published. A few keys change all the time. The
/// others are written only at the start, so that every pass has to copy them.
/// </summary>
internal sealed class TableLoad(Run run, Cluster cluster, string topic = "prices")
{
    private const int Partitions = 2;
    private const int ColdKeys = 20;
    private const int HotKeys = 8;
    private const int ValueBytes = 1_000;
    private const string DeletedKey = "deleted";

    private readonly Random _random = run.RandomFor($"table {topic}");
    private readonly List<Row> _rows = [];
    private volatile int _acknowledged;
    private volatile bool _isStopping;
    private Task _running = Task.CompletedTask;
    private int _renewals;

    public string Topic => topic;

    /// <summary>The number of acknowledged messages.</summary>
    public int Count => _acknowledged;

    /// <summary>Creates the topic, and waits for its first pass.</summary>
    public async Task CreateAsync()
    {
        await cluster.ClientAsync(
            "topic", "create", topic, "-partitions", $"{Partitions}", "-compact", "-compact-within", "1s",
            "-tombstone-age", "1s");
        await using var store = new KeyValueStore(cluster.Options);
        await PublishAsync(store, 0, DeletedKey, ValueBytes);
        await PublishAsync(store, 0, DeletedKey, valueBytes: null);
        for (int i = 0; i < ColdKeys + Partitions; i++)
            await PublishAsync(store, i % Partitions, $"cold{i % ColdKeys}", ValueBytes);
        await CompactedAsync();
    }

    /// <summary>Starts the writer, and a reader that restores the table again and again.</summary>
    public void Start()
    {
        _isStopping = false;
        _running = Task.WhenAll(run.Spawn("the table's writer", WriteAsync), run.Spawn("its reader", RestoreAsync));
    }

    public async Task StopAsync()
    {
        _isStopping = true;
        await run.AllAsync(_running);
    }

    /// <summary>While the writer is stopped: publishes a value for each key, in the first partition.</summary>
    public async Task PublishAsync(string[] keys, int valueBytes)
    {
        await using var store = new KeyValueStore(cluster.Options);
        foreach (string key in keys)
            await PublishAsync(store, 0, key, valueBytes);
    }

    /// <summary>A restore has taken back the messages after an earlier <see cref="Count"/>.</summary>
    public void Rewind(int count)
    {
        _rows.RemoveRange(count, _rows.Count - count);
        _acknowledged = count;
    }

    /// <summary>Every replica must serve the table of the model.</summary>
    public async Task VerifyAsync(Cluster at)
    {
        foreach (Node node in at.Nodes)
            await VerifyAsync(at, node);
    }

    public async Task VerifyAsync(Cluster at, Node node)
    {
        await using var there = new KeyValueStore(at.Options with { ReadFrom = node.Port });
        await run.UntilAsync($"{node.Name} serves {topic}", async () => await TryReadAsync(there) is not null);
    }

    /// <summary>Waits until every message is gone that a newer one has replaced by now.</summary>
    public Task CompactedAsync(Cluster? at = null)
    {
        Row[] rows = Snapshot()[..Count];
        HashSet<Row> replaced = [.. rows.GroupBy(row => row.Key).SelectMany(same => same.SkipLast(1))];
        return UntilNoneAsync(at ?? cluster, $"{topic} is compacted", replaced.Contains);
    }

    /// <summary>A long run uses up the allowance of forced passes, which another setting renews.</summary>
    public Task RenewPassesAsync() =>
        cluster.ClientAsync("topic", "set", topic, "-compact-within", $"{1_000 - (++_renewals % 100)}ms");

    /// <summary>Waits until the tombstone of the start is gone, which takes a minute from then.</summary>
    public Task TombstoneExpiredAsync() =>
        UntilNoneAsync(cluster, $"the first tombstone of {topic} has expired", row => row.Key == DeletedKey);

    private static Dictionary<string, string> TableOf(IEnumerable<Row> rows) => rows
        .GroupBy(row => row.Key).Select(same => same.Last()).Where(row => row.Value is not null)
        .ToDictionary(row => row.Key, row => row.Value!);

    private async Task UntilNoneAsync(Cluster at, string what, Predicate<Row> shouldGo)
    {
        await using var store = new KeyValueStore(at.Options);
        await run.UntilClearAsync(what, async () => await TryReadAsync(store) is { } rows
            ? rows.Find(shouldGo)?.ToString()
            : "it cannot be read");
    }

    private Row[] Snapshot()
    {
        lock (_rows)
            return [.. _rows];
    }

    private async Task WriteAsync()
    {
        await using var store = new KeyValueStore(cluster.Options);
        for (; !_isStopping; await run.PauseAsync(100))
        {
            int key = _random.Next(HotKeys);
            await PublishAsync(store, key % Partitions, $"hot{key}", _random.Next(8) == 0 ? null : ValueBytes);
        }
    }

    private async Task RestoreAsync()
    {
        await using var store = new KeyValueStore(cluster.Options);
        for (; !_isStopping; await run.PauseAsync(1_000))
        {
            if (await TryReadAsync(store) is not null)
                run.Count("restored tables");
        }
    }

    // A named producer repeats a message until it is acknowledged, so the model knows the message of every offset.
    private async Task PublishAsync(KeyValueStore store, int partition, string key, int? valueBytes)
    {
        string? value = valueBytes is null ? null : $"v{_random.Next()}";
        lock (_rows)
            _rows.Add(new Row(partition, _rows.Count(row => row.Partition == partition), key, value));
        string? padded = value is null ? null : Padding.Add(value, valueBytes!.Value);
        var options = new PublishOptions { Key = key, Partition = partition, Producer = topic, Sequence = _rows.Count };
        await run.UntilClearAsync($"{topic} takes a message", async () =>
        {
            try
            {
                await store.Topic(topic).PublishAsync(padded, options, run.Stop);
                return null;
            }
            catch (ChorusClientException error)
            {
                return error.Message;
            }
        });
        _acknowledged = _rows.Count;
    }

    // Reads all messages and checks them; null if the cluster is unavailable.
    private async Task<List<Row>?> TryReadAsync(KeyValueStore store)
    {
        int acknowledged = Count;
        List<Row> served;
        try
        {
            served = await store.Topic(topic)
                .ReadAsync<string>(TopicPosition.At(0), new() { StopAtEnd = true }, run.Stop)
                .Select(one => new Row(
                    one.Partition, one.Offset, one.Key!, one.IsTombstone ? null : Padding.Remove(one.Value)))
                .ToListAsync();
        }
        catch (ChorusClientException error)
            when (error is ClientException or TopicException { Error: TopicError.Unavailable })
        {
            return null;
        }
        for (int partition = 0; partition < Partitions; partition++)
            Check(partition, [.. served.Where(row => row.Partition == partition)], acknowledged);
        return served;
    }

    // The reader must have the same table as one that got every message up to its last.
    private void Check(int partition, Row[] served, int acknowledged)
    {
        Row[] rows = Snapshot();
        long end = served is [.., var last] ? last.Offset + 1 : 0;
        Run.Expect(
            end >= rows[..acknowledged].Count(row => row.Partition == partition),
            $"partition {partition} of {topic} ends at offset {end}, before an acknowledged message");
        Row[] all = [.. rows.Where(row => row.Partition == partition && row.Offset < end)];
        Run.Expect(
            served.SequenceEqual(all.Intersect(served)),
            $"{topic} serves a message twice, out of order, or changed: {served.Except(all).FirstOrDefault()}");
        (Dictionary<string, string> expected, Dictionary<string, string> found) = (TableOf(all), TableOf(served));
        Run.Expect(
            expected.ToHashSet().SetEquals(found),
            $"up to offset {end}, partition {partition} of {topic} lacks [{string.Join(", ", expected.Except(found))}] "
                + $"and must not have [{string.Join(", ", found.Except(expected))}]");
    }

    // Its value is without the padding, and null for a tombstone.
    private sealed record Row(int Partition, long Offset, string Key, string? Value);
}
