namespace Chorus.Kafka.Port;

/// <summary>Where a request stands among the requests and responses of its connection.</summary>
/// <param name="Number">Counts the requests from 1.</param>
/// <param name="Answered">The number of the last request that was answered when this one was read.</param>
internal readonly record struct RequestPlace(long Number, long Answered)
{
    /// <summary>Whether the client may have had the response to an earlier request when it sent this one.</summary>
    public bool FollowsResponseTo(RequestPlace earlier) => Answered >= earlier.Number;
}
