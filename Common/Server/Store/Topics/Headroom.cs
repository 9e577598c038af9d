using Chorus.Common.KeyValue;

namespace Chorus.Common.Store;

/// <summary>
/// The part of a disk that large topics without a size must leave, so that a forgotten one does not stop the others.
/// </summary>
/// <param name="WantedBytes">See <see cref="TopicPort.HeadroomBytes"/>.</param>
/// <param name="RoomBytes">What publishes can still take before the disk is at its reserve.</param>
internal readonly record struct Headroom(long WantedBytes, long RoomBytes)
{
    // A topic that is this many times smaller than the room goes on. It has not filled the disk: another topic has, or
    // other programs, as on a laptop with few percent free.
    private const int SmallFactor = 10;

    /// <summary>Whether publishes to a topic are refused.</summary>
    public bool Refuses(Topic topic) => topic.Settings.Bytes == 0 && Refuses(topic.Bytes, RoomBytes);

    /// <summary>Whether topics without a size, which take some space together, could not double.</summary>
    public bool IsNear(long bytes) => Refuses(2 * bytes, RoomBytes - bytes);

    private bool Refuses(long topicBytes, long roomBytes) =>
        WantedBytes > 0 && roomBytes < WantedBytes && topicBytes > Math.Max(0, roomBytes) / SmallFactor;
}
