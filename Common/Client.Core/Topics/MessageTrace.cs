using System.Diagnostics;
using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>
/// The spans of messages, by OpenTelemetry's messaging conventions. The context travels in the W3C headers.
/// </summary>
internal static class MessageTrace
{
    private const string ParentHeader = "traceparent";
    private const string StateHeader = "tracestate";

    // For the two headers: W3C asks to pass on 512 characters of state.
    private const int RoomBytes = 1024;

    /// <summary>Whether anybody listens. If not, messages stay as their publishers made them.</summary>
    public static bool IsOn => TracedRequests.Source.HasListeners();

    /// <summary>Begins the span of a publish.</summary>
    public static Activity? StartSend(string topic) =>
        Describe(TracedRequests.Source.StartActivity($"send {topic}", ActivityKind.Producer), "send", topic);

    /// <summary>Begins the span of a handler, within the trace of the message's publisher.</summary>
    public static Activity? StartProcess<T>(string topic, string consumer, ReceivedMessage<T> message)
    {
        if (!IsOn)
            return null;
        bool hasContext = ActivityContext.TryParse(
            message.Headers.GetValueOrDefault(ParentHeader), message.Headers.GetValueOrDefault(StateHeader),
            isRemote: true, out ActivityContext sent);
        Activity? span = TracedRequests.Source.StartActivity(
            $"process {topic}", ActivityKind.Consumer, sent, links: hasContext ? [new ActivityLink(sent)] : null);
        Describe(span, "process", topic)?.SetTag("messaging.consumer.group.name", consumer);
        return Locate(span, message.Partition, message.Offset);
    }

    /// <summary>Adds the place of the message.</summary>
    public static Activity? Locate(Activity? span, int partition, long offset) =>
        span?.SetTag("messaging.destination.partition.id", $"{partition}").SetTag("messaging.chorus.offset", offset);

    /// <summary>Adds the current context to a message, unless that has one, or would become too large.</summary>
    public static TopicMessage Inject(TopicMessage message)
    {
        if (!IsOn || Activity.Current is not { IdFormat: ActivityIdFormat.W3C, Id: { } id } current
            || message.Headers.Any(header => header.Name.ToStringUtf8() == ParentHeader)
            || message.CalculateSize() > TopicLimits.BatchBytesMax - RoomBytes)
            return message;
        message.Headers.Add(PublishOptions.HeaderOf(ParentHeader, id));
        if (current.TraceStateString is { Length: > 0 and <= 512 } state)
            message.Headers.Add(PublishOptions.HeaderOf(StateHeader, state));
        return message;
    }

    private static Activity? Describe(Activity? span, string operation, string topic) => span?
        .SetTag("messaging.system", "chorus").SetTag("messaging.destination.name", topic)
        .SetTag("messaging.operation.name", operation).SetTag("messaging.operation.type", operation);
}
