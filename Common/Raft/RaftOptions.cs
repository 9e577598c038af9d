namespace Chorus.Raft;

/// <summary>
/// Settings of the core. Times are in ticks; the replica's loop ticks every 10 ms by default.
/// </summary>
public sealed record RaftOptions
{
    /// <summary>
    /// Ticks without a leader before an election; the real one is drawn from [this, 2 × this). Default 30. It is
    /// the minimum: on slow disks and links the timeout grows to at most 32 times as much.
    /// </summary>
    public int ElectionTimeoutTicks { get; init; } = 30;

    /// <summary>Ticks between heartbeats of a leader. Default 5.</summary>
    public int HeartbeatTicks { get; init; } = 5;

    /// <summary>
    /// Ticks without progress of the own disk, while something waits for it, after which a voter does not campaign.
    /// Also the least that a leader waits before it steps down, because its disk alone is slow or its quorum is silent.
    /// Default 100.
    /// </summary>
    public int DiskStallTicks { get; init; } = 100;

    /// <summary>Most entries on their way to one follower. Default 65,536.</summary>
    public int WindowEntries { get; init; } = 65_536;

    /// <summary>Most bytes of entries on their way to one follower. Default 16 MiB.</summary>
    public long WindowBytes { get; init; } = 16 << 20;

    /// <summary>
    /// Most bytes of entries in one message (a single larger entry still travels). Default 1 MiB.
    /// </summary>
    public long MessageBytes { get; init; } = 1 << 20;

    /// <summary>
    /// Most bytes of entries that only the disk holds, sent to one follower in one heartbeat interval, one message at a
    /// time (one larger entry still travels): reading them burdens the leader, so a follower that lags so far fetches
    /// them elsewhere, and this keeps it going where it cannot. Of uncommitted entries, a voter gets this much at a
    /// time, as often as its window allows. Default 256 KiB.
    /// </summary>
    public long TrickleBytes { get; init; } = 256 << 10;

    /// <summary>
    /// A follower that lags by at most this many entries does not fetch them elsewhere. It gets the trickle without a
    /// wait for each acknowledgement, or it could never catch up over a slow link.
    /// </summary>
    internal ulong NearEntries { get; init; }

    /// <summary>
    /// A learner is promoted when it lags by at most this many entries and one election timeout, or when its lag has
    /// stopped shrinking. Default 1,000.
    /// </summary>
    public ulong PromotionLagEntries { get; init; } = 1_000;

    /// <summary>
    /// How long a leader may answer reads by its lease, in microseconds of its own monotonic clock from when it sent a
    /// heartbeat round that a quorum has answered. Must end, by any voter's clock, before that voter has counted <see
    /// cref="ElectionTimeoutTicks"/> since it heard the round. A voter names its own value in its responses, and the
    /// smaller of the two counts. Default 0: no lease, such reads go by ReadIndex.
    /// </summary>
    public long LeaseMicros { get; init; }

    /// <summary>
    /// The election timeout of the node's previous process. The promise that it gave its leader lasts that long, so
    /// the node keeps it after a restart with a shorter timeout, too.
    /// </summary>
    internal int InheritedPromiseTicks { get; init; }

    /// <summary>Checks the settings once, at the start.</summary>
    /// <exception cref="ArgumentException">
    /// A setting makes no sense; the message names it and a value that does.
    /// </exception>
    public void Validate()
    {
        Require(HeartbeatTicks >= 1, "HeartbeatTicks must be at least 1");
        Require(ElectionTimeoutTicks >= 3 * HeartbeatTicks, "ElectionTimeoutTicks must be at least 3 × HeartbeatTicks");
        Require(DiskStallTicks >= ElectionTimeoutTicks, "DiskStallTicks must be at least ElectionTimeoutTicks");
        Require(WindowEntries >= 1, "WindowEntries must be at least 1");
        Require(MessageBytes >= 1, "MessageBytes must be at least 1");
        Require(TrickleBytes >= 1, "TrickleBytes must be at least 1");
        Require(LeaseMicros >= 0, "LeaseMicros must not be negative");
        Require(WindowBytes >= MessageBytes, "WindowBytes must be at least MessageBytes");

        static void Require(bool condition, string message)
        {
            if (!condition)
                throw new ArgumentException(message);
        }
    }
}
