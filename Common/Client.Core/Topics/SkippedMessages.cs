using System.Diagnostics.Metrics;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>
/// Reports the messages of named producers that a topic has skipped. A producer that begins at 1 again with new
/// messages loses them, but looks like one that repeats on purpose, so this cannot be an error. Not thread-safe.
/// </summary>
internal sealed class SkippedMessages(string topic, ILogger? logger)
{
    // A caller may use a new producer for each message. Further ones are only counted.
    private const int WarningsMax = 1024;

    private static readonly Meter Meter = new(KeyValueStore.ActivitySourceName);
    private static readonly Counter<long> Total = Meter.CreateCounter<long>(
        "chorus.client.skipped_messages", "{message}", "Messages of named producers that were taken for repeats");

    private readonly HashSet<string> _warned = [];

    public void Note(string producer, ulong firstSequence, uint count)
    {
        Total.Add(count, new KeyValuePair<string, object?>("messaging.destination.name", topic));
        if (_warned.Count < WarningsMax && _warned.Add(producer))
            logger?.SkipsMessages(topic, producer, firstSequence);
    }
}
