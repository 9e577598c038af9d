namespace Chorus.Common.Hosting;

/// <summary>Decides whether another cluster has replaced the one in a Logger's folder. Used by the loop.</summary>
/// <remarks>
/// A refusal at <c>-join</c> alone does not show that: one node may have lost its volume and founded an empty cluster,
/// while the other voters go on. Silence alone does not show it either, because the cluster may only be down. So both
/// must hold. Hearing another Logger is no sign of life, since the Loggers of a lost cluster still hear each other.
/// </remarks>
/// <param name="patience">How long the Logger looks for its own cluster.</param>
internal sealed class ReplacementWatch(TimeSpan patience)
{
    private long? _lostSinceMicros;
    private bool _isRefused;

    /// <summary>Whether a replica of its own cluster was heard since the start. That settles the question.</summary>
    public bool HasHeardReplica { get; set; }

    /// <summary>Whether it has met only the other cluster so far.</summary>
    public bool IsSuspected => _isRefused && !HasHeardReplica && _lostSinceMicros is not null;

    /// <summary>The error with which the recording ends. Its folder may be the only copy, so it stays.</summary>
    public static ChorusException ErrorFor(LoggerCluster cluster) => ChorusException.Failed(
        "join_refused",
        $"the cluster at {cluster.JoinEndpoint} refuses {cluster.Id}: {cluster.Folder} has the data of another "
            + "cluster, and no replica of that one answers",
        "If the replicas have started without their volumes, bring those back, or restore the cluster from this folder "
            + "(Client restore -help). To only serve this folder, start the Logger without -join. To record the new "
            + $"cluster, stop the Logger, move {cluster.Folder} out of its -logfolder, and start it again");

    /// <summary>One round.</summary>
    /// <param name="isRefused">Whether another cluster has answered at <c>-join</c>.</param>
    /// <param name="isSearching">Whether the Logger has no source to follow.</param>
    /// <param name="nowMicros">Monotonic time.</param>
    /// <returns>Whether the cluster counts as replaced.</returns>
    public bool Judge(bool isRefused, bool isSearching, long nowMicros)
    {
        _isRefused |= isRefused;
        if (isSearching)
            _lostSinceMicros ??= nowMicros;
        else
            _lostSinceMicros = null;
        return IsSuspected && nowMicros - _lostSinceMicros >= patience.TotalMicroseconds;
    }
}
