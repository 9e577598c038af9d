using System.Text;

namespace Chorus.Common.Protocol;

/// <summary>
/// The partition of a message whose publisher names none. Clients, front doors and <c>Apply</c> all use it, so that a
/// key has one partition. Logs are replayed with it, so it must never change.
/// </summary>
internal static class PartitionChoice
{
    /// <summary>By its key, or else by its producer, so that a repeated message goes where it went before.</summary>
    /// <param name="partitions">How many the topic has.</param>
    /// <param name="hasKey">Whether the message has a key, which may be empty.</param>
    /// <param name="key">That key.</param>
    /// <param name="producer">The name of its producer; empty if it has none.</param>
    /// <param name="sequence">Spreads the messages of a producer: the next number gets the next partition.</param>
    /// <param name="partitioner">The topic's.</param>
    /// <returns>Null if any partition will do.</returns>
    public static int? Of(
        int partitions, bool hasKey, ReadOnlySpan<byte> key, string producer, long sequence = 1,
        Partitioner partitioner = default) =>
        hasKey ? (partitioner == Partitioner.Murmur2 ? Murmur2.Of(key) : ShardSlots.Of(key)) % partitions
        : producer.Length == 0 ? null
        : (int)((ulong)((ShardSlots.Of(Encoding.UTF8.GetBytes(producer)) % partitions) + sequence - 1)
            % (ulong)partitions);
}
