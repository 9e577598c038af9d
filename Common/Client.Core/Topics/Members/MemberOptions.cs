namespace Chorus.Common.Client;

/// <summary>What a member consumes, and the ways in which the two kinds of consumer differ.</summary>
/// <param name="Topic">The topic.</param>
/// <param name="Consumer">The name of the consumer.</param>
/// <param name="Lease">How long the cluster keeps its partitions for it after a renewal.</param>
internal sealed record MemberOptions(string Topic, string Consumer, TimeSpan Lease)
{
    /// <summary>
    /// The id of the topic, which must then stay the same. 0: the member waits for the topic, and joins again when it
    /// is replaced.
    /// </summary>
    public ulong TopicId { get; init; }

    /// <summary>Whether a new consumer begins at the end, if the topic exists when the member starts.</summary>
    public bool BeginsAtEnd { get; init; }

    /// <summary>How long the new owner of a partition is asked to wait for the message in hand.</summary>
    public TimeSpan FinishTime { get; init; } = Lease;

    /// <summary>
    /// Whether the caller stays with each message until it is committed. A commit is then repeated for as long as an
    /// outage lasts. Otherwise an error gives the partition up, so that no later commit can pass the message.
    /// </summary>
    public bool RetriesMessages { get; init; }
}
