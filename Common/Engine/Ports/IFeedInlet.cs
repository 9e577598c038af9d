namespace Chorus.Common.Feed;

/// <summary>
/// The subscriber's port: a SUB socket for each source, or the simulator's. Owned by one thread; nothing waits.
/// </summary>
internal interface IFeedInlet
{
    /// <summary>Connects to a source, changes what is wanted from it, or (with none) leaves it.</summary>
    /// <param name="address"><c>host:port</c> of a feed.</param>
    /// <param name="interest">What is wanted from now on; messages already under way may still arrive.</param>
    void Follow(string address, FeedInterest interest);

    /// <summary>Takes the next message of any source.</summary>
    bool TryReceive(out FeedMessage message);

    /// <inheritdoc cref="Transfer.ITransferClientTransport.HasTimedOut"/>
    internal bool HasTimedOut(string address, long waitedMicros, long timeoutMicros) => waitedMicros >= timeoutMicros;
}

/// <summary>What a subscriber wants from one source.</summary>
internal enum FeedInterest : byte
{
    /// <summary>Nothing: no connection is kept.</summary>
    None = 0,

    /// <summary>To know how far the source is.</summary>
    Heartbeats = 1,

    /// <summary>All committed records, and heartbeats.</summary>
    Everything = 2,
}

/// <summary>A message as it came, unchecked; valid until the next call of the inlet.</summary>
internal readonly ref struct FeedMessage
{
    /// <summary>Address of the source, as given to <see cref="IFeedInlet.Follow"/>.</summary>
    public required string Source { get; init; }

    /// <summary>First frame.</summary>
    public required ReadOnlySpan<byte> Topic { get; init; }

    /// <summary>Second frame: a <see cref="FeedHeader"/>.</summary>
    public required ReadOnlySpan<byte> Header { get; init; }

    /// <summary>Third frame; empty when there is none.</summary>
    public required ReadOnlySpan<byte> Records { get; init; }
}
