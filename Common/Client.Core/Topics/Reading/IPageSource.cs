using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>One server's messages of one topic. Thread-safe.</summary>
internal interface IPageSource
{
    /// <summary>Answers a fetch; for several partitions, see <see cref="ReadResult.Further"/>.</summary>
    ValueTask<ReadResult> ReadAsync(TopicFetch fetch, CancellationToken cancellation);
}

/// <summary>
/// All servers of a topic, and time: what the rules of reading know of the world, so that the simulator can run them.
/// As a source, it is the replica that answers the client's reads.
/// </summary>
internal interface ITopicServers : IPageSource
{
    /// <summary>Monotonic time.</summary>
    long NowMs { get; }

    /// <summary>Whether the replicas run with <c>-history</c>, so that readers wait for a Logger to join.</summary>
    bool ExpectsLogger { get; }

    Task DelayAsync(long ms, CancellationToken cancellation);

    /// <summary>Asks a follower or a Logger, without waiting for new messages.</summary>
    ValueTask<ReadResult> ReadAtAsync(string address, TopicFetch fetch, CancellationToken cancellation);

    /// <summary>The replicas that do not lead and have not failed lately; each reader has its own order.</summary>
    ValueTask<string[]> FollowersAsync(CancellationToken cancellation);

    /// <summary>The Loggers that are members; null if no replica has said whether there are any.</summary>
    ValueTask<string[]?> LoggersAsync(CancellationToken cancellation);

    /// <summary>Makes the client look for the leader. Any replica answers a fetch, so none redirects it.</summary>
    ValueTask FindLeaderAsync(CancellationToken cancellation);
}
