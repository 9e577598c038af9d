using Chorus.Common.Protocol;
using Lookup = System.Threading.Tasks.TaskCompletionSource<Chorus.Common.Protocol.TopicInfo?>;

namespace Chorus.Kafka.Topics;

/// <summary>Looks topics up for the fetches of a port, with one lookup of each at a time. Thread-safe.</summary>
/// <remarks>
/// <para>
/// An entry of <see cref="RecentTopics"/> becomes too old for all consumers at once. If each then sent its own lookup
/// to a slow store, the port's other reads would wait behind them for so long that members lose their sessions.
/// </para>
/// <para>
/// A caller never gets the result of a lookup that began before its call. That might lack messages which its client
/// has already seen, and "out of range" would make the client reset its position. It waits for the next lookup instead.
/// It does share a failure, which consumers retry, so that it does not wait for two timeouts of the store.
/// </para>
/// </remarks>
internal sealed class SharedLookups(Func<string, ValueTask<TopicInfo?>> lookUp)
{
    private readonly Lock _lock = new();

    // A topic has an entry while it is being looked up. The value is null until a caller waits for the next lookup.
    private readonly Dictionary<string, Lookup?> _next = [];

    /// <summary>Describes a topic; null if it does not exist. A caller that gives up does not end the lookup.</summary>
    public async ValueTask<TopicInfo?> FindAsync(string topic, CancellationToken cancellation)
    {
        var lookup = new Lookup(TaskCreationOptions.RunContinuationsAsynchronously);
        bool isFirst;
        lock (_lock)
        {
            isFirst = _next.TryAdd(topic, null);
            if (!isFirst)
                lookup = _next[topic] ??= lookup;
        }
        if (isFirst)
            _ = RunAsync(topic, lookup);
        return await lookup.Task.WaitAsync(cancellation).ConfigureAwait(false);
    }

    private static void Complete(Lookup lookup, Task<TopicInfo?> ended)
    {
        lookup.SetFromTask(ended);
        // All its callers may have given up, and the failure would then be reported as unobserved.
        _ = lookup.Task.Exception;
    }

    private async Task RunAsync(string topic, Lookup lookup)
    {
        Task<TopicInfo?> running = LookUpAsync(topic);
        await ((Task)running).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Lookup? next;
        lock (_lock)
        {
            _next.Remove(topic, out next);
            if (next is not null && running.IsCompletedSuccessfully)
                _next.Add(topic, null);
        }
        Complete(lookup, running);
        if (next is null)
            return;
        if (running.IsCompletedSuccessfully)
            _ = Task.Run(() => RunAsync(topic, next));
        else
            Complete(next, running);
    }

    // Puts an exception that the store throws at once into the task, too.
    private async Task<TopicInfo?> LookUpAsync(string topic) => await lookUp(topic).ConfigureAwait(false);
}
