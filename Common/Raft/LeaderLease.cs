namespace Chorus.Raft;

/// <summary>
/// Until when the voters that answered the leader's heartbeats have promised to elect nobody else.
/// </summary>
/// <remarks>
/// A promise counts from when its round was sent, by the leader's own monotonic clock. It lasts for as long as the
/// voter says in its response, so the members need not have the same election timeout. That length already allows for
/// a voter's clock that runs faster (<see cref="RaftOptions.LeaseMicros"/>). Nothing is remembered of a quorum: what
/// counts is asked anew each time, of the configuration that is in force then. Ticks do not do for it: after a pause
/// they make up for less time than has passed.
/// </remarks>
internal sealed class LeaderLease(long leaseMicros)
{
    // Rounds that are older say nothing: at most one waits for answers beside those of the heartbeats.
    private const int RoundsKept = 64;

    private readonly long[] _sentAtMicros = new long[RoundsKept];
    private ulong _newest;

    /// <summary>The latest end that any promise can have; 0 when there is no lease.</summary>
    public long OwnEndMicros => EndMicros(_newest, leaseMicros);

    /// <summary>A leadership begins, without a lease.</summary>
    public void Start() => _newest = 0;

    /// <summary>A round is about to be sent.</summary>
    /// <param name="round">Its number, one more than that of the round before.</param>
    /// <param name="nowMicros">The clock as it was read last, so not later than the round is sent.</param>
    public void RoundSent(ulong round, long nowMicros)
    {
        _newest = round;
        _sentAtMicros[round % RoundsKept] = nowMicros;
    }

    /// <summary>When the promise in a response ends, by the leader's clock; 0 when it makes none.</summary>
    /// <param name="response">The response to a round.</param>
    public long EndOf(HeartbeatResponse response) =>
        EndMicros(response.Round, Math.Min(leaseMicros, response.LeaseMicros));

    private long EndMicros(ulong round, long lengthMicros)
    {
        if (lengthMicros <= 0 || round == 0 || _newest - round >= RoundsKept)
            return 0;
        return _sentAtMicros[round % RoundsKept] + lengthMicros;
    }
}
