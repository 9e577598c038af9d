using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>The requests for timers that the library, the shell and the HTTP interface share.</summary>
internal static class TimerRequests
{
    /// <summary>The step that cancels a timer, or some of those with a prefix.</summary>
    /// <exception cref="ArgumentException">The name is not valid.</exception>
    public static TopicStep CancelStep(string topic, string name, bool isPrefix = false)
    {
        ArgumentNullException.ThrowIfNull(name);
        var step = new TopicStep
        {
            Kind = TopicStep.Types.Kind.Cancel,
            Topic = topic,
            Timer = new TimerStep { Name = name, Prefix = isPrefix },
        };
        return TimerRules.Check(step) is { } error ? throw new ArgumentException(error) : step;
    }

    /// <summary>One page of a topic's timers, linearizably; null if the topic does not exist.</summary>
    public static async ValueTask<TimerPage?> ListTimersAsync(
        this TopicRequests requests, string topic, TimerQuery query, CancellationToken cancellation)
    {
        TopicInfo? found =
            await requests.PollAsync(topic, new TopicQuery { Timers = query }, cancellation).ConfigureAwait(false);
        return found?.TimerPage;
    }
}
