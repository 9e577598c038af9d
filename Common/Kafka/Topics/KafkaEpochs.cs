using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Kafka's leader epochs, by which consumers find out that offsets are used anew. Here an epoch begins whenever a
/// topic gets a new id: at its creation, at a restore and with more partitions. It is that time, in seconds.
/// </summary>
internal static class KafkaEpochs
{
    public const int None = -1;

    private const long MicrosPerSecond = 1_000_000;

    // Seconds are counted from 2020, so they last until 2088.
    private const long OriginSeconds = 1_577_836_800;

    // Lower epochs are those of another broker, which a tool has copied along with offsets.
    private const int OwnMin = 100_000_000;

    /// <summary>The present epoch of all partitions of a topic.</summary>
    public static int Of(TopicInfo topic) => At(topic.Id);

    /// <summary>Whether a client knows a topic only from before its present epoch.</summary>
    public static bool IsEarlier(int epoch, TopicInfo topic) => epoch >= OwnMin && epoch < Of(topic);

    /// <summary>The time in the log from which on a client of an earlier epoch has read no message.</summary>
    public static long EndMicrosOf(int epoch, TopicInfo topic)
    {
        if (epoch < At(topic.Files))
            return 0;
        // More partitions may have given the topic yet another id since.
        if (epoch < At((ulong)topic.RestoredMicros))
            return topic.RestoredMicros;
        return (long)topic.Id;
    }

    private static int At(ulong idMicros)
    {
        long seconds = (long)(idMicros / MicrosPerSecond) - OriginSeconds;
        return seconds is >= OwnMin and <= int.MaxValue ? (int)seconds : None;
    }
}
