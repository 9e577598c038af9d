using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace Chorus.Behaviours;

/// <summary>The .NET library, as docs/dotnet.md describes it.</summary>
internal sealed class DotnetAdapter
{
    private readonly ChorusClientOptions _options;
    private readonly KeyValueStore _store;
    private readonly Lazy<KeyValueStore> _staleStore;

    public DotnetAdapter(Access access)
    {
        _options = new ChorusClientOptions
        {
            Servers = access.Servers,
            Keys = access.Keyring is null ? null : Keyring.Open(access.Keyring, access.Caller!),
            Timeout = TimeSpan.FromSeconds(access.TimeoutSeconds),
        };
        _store = new KeyValueStore(_options);
        _staleStore = new(() => new KeyValueStore(_options with { Reads = ReadMode.Stale }));
    }

    public static Refusal? RefusalOf(Exception error) => error switch
    {
        WriteOutcomeUnknownException => new("outcome_unknown", error.Message),
        ClientException refused => new(AdapterServer.SnakeCase(refused.Result.Code), error.Message),
        TopicException refused => new(AdapterServer.SnakeCase(refused.Error), error.Message),
        PastException refused => new(AdapterServer.SnakeCase(refused.Error), error.Message),
        ChorusClientException { InnerException: ClientException cause } => RefusalOf(cause),
        ChorusClientException => new(error.GetType().Name, error.Message),
        ConditionFailedException => new("condition_failed", ""),
        ArgumentException => new("invalid_argument", error.Message),
        _ => null,
    };

    public async Task<string?> GetAsync(string key, string? at, bool stale) => at is null
        ? await (stale ? _staleStore.Value : _store).GetAsync<string>(key)
        : await _store.GetAtAsync<string>(key, MomentOf(at)!);

    public async Task<IReadOnlyList<string?>> GetManyAsync(string[] keys) => await _store.GetManyAsync<string>(keys);

    public async Task<ulong> VersionAsync(string key) => (await _store.GetVersionedAsync<string>(key))!.Version.Value;

    public async Task<List<string[]>> ListAsync(string prefix) =>
        await _store.ListAsync<string>(prefix).Select(entry => new[] { entry.Key, entry.Value }).ToListAsync();

    public async Task SetAsync(string key, string value, int? ttlSeconds) =>
        await _store.SetAsync(key, value, ttlSeconds is { } seconds ? TimeSpan.FromSeconds(seconds) : null);

    public async Task ReplaceAsync(string key, string value, ulong version) =>
        Require(await _store.TryUpdateAsync(key, value, new KeyVersion(version)));

    public async Task DeleteAsync(string key) => await _store.DeleteAsync(key);

    public async Task<long> IncrementAsync(string key) => await _store.IncrementAsync(key);

    public async Task TransactionAsync(
        string[]? absent, Dictionary<string, ulong>? versions, Dictionary<string, string>? sets, string[]? deletes,
        Dictionary<string, string>? messages, Dictionary<string, string>? cancels)
    {
        var steps = new KeyValueTransaction();
        foreach (string key in absent ?? [])
            steps.IfAbsent(key);
        foreach ((string key, ulong version) in versions ?? [])
            steps.IfVersion(key, new KeyVersion(version));
        foreach ((string key, string value) in sets ?? [])
            steps.Set(key, value);
        foreach (string key in deletes ?? [])
            steps.Delete(key);
        foreach ((string topic, string value) in messages ?? [])
            steps.Publish(topic, value);
        foreach ((string topic, string name) in cancels ?? [])
            steps.CancelTimer(topic, name);
        Require(await _store.TryCommitAsync(steps));
    }

    public async Task<List<ChangeResult>> HistoryAsync(string prefix, string? from, string? to) => await _store
        .HistoryAsync(prefix, new HistoryOptions { IsPrefix = true, From = MomentOf(from), To = MomentOf(to) })
        .Select(change => new ChangeResult(
            change.Key, change.Version is null ? null : Encoding.UTF8.GetString(change.Value.Span), change.Index,
            Times.TextOf(change.Time), change.Writer))
        .ToListAsync();

    public async Task<List<ChangeResult>> WatchAsync(string prefix, string cursor, int count)
    {
        if (!FeedCursor.TryParse(cursor, out FeedCursor after))
            throw new FormatException($"{cursor} is no cursor");
        return await new KeyValueWatcher(_options).WatchAsync<string>(prefix, new WatchOptions { After = after })
            .Take(count)
            .Select(one => new ChangeResult(one.Key, one.Value, one.Index, Cursor: one.Cursor?.ToString()))
            .ToListAsync();
    }

    public async Task<string?> WatchUntilOutageAsync(string prefix)
    {
        var watcher = new KeyValueWatcher(_options with { Timeout = TimeSpan.FromSeconds(5) });
        using var patience = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        try
        {
            await watcher.WatchAsync<string>(prefix).FirstAsync(patience.Token);
            return null;
        }
        catch (OperationCanceledException)
        {
            return null;
        }
        catch (Exception outage) when (outage is ClientException or ChangesUnavailableException)
        {
            return outage.Message;
        }
    }

    public async Task<ulong> LockAsync(string name, string fencedKey)
    {
        await using HeldLock held = await _store.Lock(name).AcquireAsync();
        Require(await _store.TryCommitAsync(new KeyValueTransaction().IfHeld(held).Set(fencedKey, "held")));
        return held.Version.Value;
    }

    public async Task CreateTopicAsync(string topic, int partitions, bool compact) =>
        await _store.Topic(topic).CreateAsync(new TopicOptions { Partitions = partitions, Compact = compact });

    public async Task PublishAsync(string topic, string[] values, string? key, string? producer)
    {
        await Task.WhenAll(values.Select((value, index) => _store.PublishAsync(topic, value, OptionsOf(index))));

        PublishOptions OptionsOf(int index) =>
            new() { Key = key, Producer = producer, Sequence = producer is null ? 0 : index + 1 };
    }

    public async Task<List<MessageResult>> ReadAsync(string topic, string? from, string? to)
    {
        var options = new ReadOptions { StopAtEnd = true, To = to is null ? null : Times.Parse(to) };
        return await _store.Topic(topic).ReadAsync<string>(PositionOf(from ?? "start"), options)
            .Select(one => new MessageResult(
                one.Partition, one.Offset, one.Key, one.Value, Times.TextOf(one.Published)))
            .ToListAsync();
    }

    public async Task TrimAsync(string topic, string before) => await _store.Topic(topic).TrimAsync(PositionOf(before));

    public async Task<List<string>> ConsumeAsync(
        string topic, string consumer, int count, bool? withHistory, string? results)
    {
        List<string> values = [];
        var options = new ConsumeOptions { IncludesHistory = withHistory == true };
        await foreach (ConsumedMessage<string> message in _store.Topic(topic).ConsumeAsync<string>(consumer, options))
        {
            KeyValueTransaction? effects =
                results is null ? null : new KeyValueTransaction().Publish(results, message.Value);
            if (await message.CommitAsync(effects) == CommitOutcome.Committed)
                values.Add(message.Value);
            if (values.Count == count)
                break;
        }
        return values;
    }

    public async Task ResetAsync(string topic, string consumer, string to) =>
        await _store.Topic(topic).ResetConsumerAsync(consumer, PositionOf(to));

    public async Task WorkAsync(string topic, string consumer, int count, string? results, string? order)
    {
        var options = new HostedConsumerOptions
        {
            Shared = true,
            Concurrency = 4,
            OrderByKey = order == "key",
            Fifo = order == "fifo",
            RetryDelay = TimeSpan.FromMilliseconds(100),
        };
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddSingleton(new Jobs(count, results)).AddChorusClient(_options)
            .AddChorusConsumer<string, JobHandler>(topic, consumer, options);
        await builder.Build().RunAsync();
    }

    public async Task<QueueResult> QueueAsync(string topic, string consumer)
    {
        QueueDescription queue = (await QueueOf(topic, consumer).DescribeAsync())!;
        return new QueueResult(
            queue.Dead, queue.LongestBacklogs.ToDictionary(one => one.Key, one => one.Jobs),
            queue.PausedKeys.ToDictionary(one => one.Key, one => one.Jobs));
    }

    public async Task<List<JobResult>> JobsAsync(string topic, string consumer) => await QueueOf(topic, consumer)
        .ListJobsAsync()
        .Select(job => new JobResult(AdapterServer.SnakeCase(job.Status), job.Offset, job.Attempt, job.Error))
        .ToListAsync();

    public Task RetryAsync(string topic, string consumer, long offset) => QueueOf(topic, consumer).RetryAsync(offset);

    public Task GiveUpAsync(string topic, string consumer, long offset) => QueueOf(topic, consumer).GiveUpAsync(offset);

    public Task ReplayAsync(string topic, string consumer, long offset) => QueueOf(topic, consumer).ReplayAsync(offset);

    public Task DiscardAsync(string topic, string consumer, long offset) =>
        QueueOf(topic, consumer).DiscardAsync(offset);

    public Task PauseAsync(string topic, string consumer, string? key) =>
        key is null ? QueueOf(topic, consumer).PauseAsync() : QueueOf(topic, consumer).PauseKeyAsync(key);

    public Task ResumeAsync(string topic, string consumer, string? key) =>
        key is null ? QueueOf(topic, consumer).ResumeAsync() : QueueOf(topic, consumer).ResumeKeyAsync(key);

    public Task<long> PurgeKeyAsync(string topic, string consumer, string key, bool discard) =>
        QueueOf(topic, consumer).PurgeKeyAsync(key, discard);

    public Task SetJobsPerKeyAsync(string topic, string consumer, int count) =>
        QueueOf(topic, consumer).SetJobsPerKeyAsync(count);

    public async Task ScheduleAsync(string topic, string value, string name, string at) =>
        await _store.Topic(topic).ScheduleAsync(value, TimerSchedule.At(Times.Parse(at)), name);

    public async Task CancelTimerAsync(string topic, string name) => await _store.Topic(topic).CancelTimerAsync(name);

    public async Task<List<string[]>> TimersAsync(string topic) => await _store.Topic(topic).ListTimersAsync()
        .Select(timer => new[] { timer.Name, Times.TextOf(timer.Due) }).ToListAsync();

    private static void Require(KeyVersion? written)
    {
        if (written is null)
            throw new ConditionFailedException();
    }

    private static Moment? MomentOf(string? text) => text switch
    {
        null => null,
        _ when ulong.TryParse(text, out ulong index) => Moment.FromIndex(index),
        _ => Moment.FromDateTimeOffset(Times.Parse(text)),
    };

    private static TopicPosition PositionOf(string text) => text switch
    {
        "start" => TopicPosition.Beginning,
        "end" => TopicPosition.End,
        _ when long.TryParse(text, out long offset) => TopicPosition.At(offset),
        _ => TopicPosition.At(Times.Parse(text)),
    };

    private WorkQueue QueueOf(string topic, string consumer) => _store.Topic(topic).Queue(consumer);

    private sealed class ConditionFailedException : Exception;

    private sealed record Jobs(int Count, string? Results)
    {
        public HashSet<(int Partition, long Offset)> Finished { get; } = [];
    }

    private sealed class JobHandler(Jobs jobs, IHostApplicationLifetime host) : IMessageHandler<string>
    {
        public Task HandleAsync(
            ReceivedMessage<string> job, KeyValueTransaction effects, CancellationToken cancellation)
        {
            if (jobs.Results is { } topic)
                effects.Publish(topic, job.Value);
            if (Begins("flaky") && job.Attempt == 1)
                throw new IOException("flaky");
            lock (jobs)
            {
                jobs.Finished.Add((job.Partition, job.Offset));
                if (jobs.Finished.Count == jobs.Count || Begins("later") || Begins("last"))
                    host.StopApplication();
            }
            if (Begins("later"))
                throw new PostponeException(TimeSpan.FromHours(1));
            return Begins("bad") ? throw new RejectMessageException("bad") : Task.CompletedTask;

            bool Begins(string word) => job.Value.StartsWith(word, StringComparison.Ordinal);
        }
    }
}
