using Chorus.Common.Protocol;

namespace Chorus.Kafka.Groups;

/// <summary>What one connection knows of one caller of a group, in one generation or epoch.</summary>
/// <param name="group">A valid name.</param>
/// <param name="caller">A member, or a client that commits without being one.</param>
/// <param name="hasClosed">Asks whether the client has closed the connection.</param>
internal sealed class KafkaSession(string group, KafkaCaller caller, Func<bool>? hasClosed = null)
{
    private ulong? _fence;

    public string Group => group;

    public KafkaCaller Caller => caller;

    public bool IsMember => caller.Id.Length > 0;

    /// <summary>Whether the client has gone, and may have sent later commits elsewhere.</summary>
    public bool IsAbandoned => hasClosed?.Invoke() == true;

    /// <summary>Whether this connection has written to the log for the caller, as a join does.</summary>
    public bool HasWritten { get; set; }

    /// <summary>A fence above those of the caller's earlier connections; 0 if none is known.</summary>
    public ulong FirstFence => HasWritten ? _fence ?? 0 : 0;

    /// <summary>The fence of the caller's generation, if it has joined that on this connection.</summary>
    public ulong? JoinFence { get; set; }

    /// <summary>Whether a topic or a partition has appeared that the member's join has not found.</summary>
    public bool MustJoinAgain { get; set; }

    /// <summary>Whether the caller is known to use the consumer protocol.</summary>
    public bool HasEpoch { get; set; }

    /// <summary>The session of the epoch before, in which the member may still have sent commits.</summary>
    public KafkaSession? Previous { get; set; }

    /// <summary>Null until it has been read.</summary>
    public JoinedTopics? Topics { get; set; }

    /// <summary>Whether a request belongs to it. Not every request of the consumer protocol has the instance.</summary>
    public bool IsOf(KafkaCaller other) =>
        other.Id == caller.Id && other.Generation == caller.Generation
        && (HasEpoch || other.Instance == caller.Instance);

    /// <summary>
    /// Returns the fence of a commit. A member keeps that of its first check on this connection, so the commits of its
    /// next connection have a higher one, however late those of this one are checked.
    /// </summary>
    /// <param name="version">The version of the state that has just accepted the caller.</param>
    /// <returns>Null if the client has gone before its first check, so that the commit's order is unknown.</returns>
    public ulong? FenceAt(ulong version)
    {
        NoteCheck(version);
        return IsMember ? _fence ?? JoinFence : version;
    }

    /// <summary>The state at a version has accepted the caller.</summary>
    public void NoteCheck(ulong version)
    {
        // If the client has gone, its next connection may have been checked already.
        if (_fence is null && !IsAbandoned)
            _fence = version;
    }
}
