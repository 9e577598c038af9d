using System.Text.Json.Nodes;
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
        // A server before 0.7.0 ignores the query, and has no timers.
        return found is null ? null : found.TimerPage ?? new TimerPage();
    }

    /// <summary>What a SCHEDULE or a CANCEL of one timer has done.</summary>
    public static JsonObject JsonOf(TopicStep step, TopicResult result)
    {
        var json = new JsonObject { ["topic"] = step.Topic, ["timer"] = step.Timer.Name };
        if (step.Kind == TopicStep.Types.Kind.Cancel)
        {
            json["cancelled"] = result.RemovedTimers > 0;
            return json;
        }
        json["due"] = TimerRules.TextOf(result.DueMicros);
        json["replaced"] = result.RemovedTimers > 0;
        return json;
    }

    /// <summary>The same for all such steps of a transaction.</summary>
    public static JsonArray JsonOf(IEnumerable<TopicStep> steps, IEnumerable<TopicResult> results) => new(
        [.. steps.Zip(results).Where(one => one.First.Kind.IsTimer()).Select(one => JsonOf(one.First, one.Second))]);
}
