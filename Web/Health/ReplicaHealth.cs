using System.Globalization;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Web;

/// <summary>Whether a replica lives, and whether it should be asked anything.</summary>
/// <param name="view">What its loop shows.</param>
/// <param name="clock">The loop's clock.</param>
/// <param name="stop">Cancelled when the node is to stop.</param>
internal sealed class ReplicaHealth(ReplicaView view, IClock clock, CancellationToken stop)
{
    /// <summary>A loop or a disk that has not moved for so long hangs.</summary>
    public const long HangMicros = 10_000_000;

    /// <summary>An election may take so long before clients are sent elsewhere.</summary>
    public const long LeaderlessMicrosMax = 5_000_000;

    /// <summary>After this long without applying what is committed, reads have reached their default timeout.</summary>
    public const long StallMicrosMax = 5_000_000;

    /// <summary>
    /// Depends on this process alone: not on others, nor on a leader, nor on room on the disk, nor on how far the node
    /// is behind. Else an orchestrator would end nodes that only wait for each other.
    /// </summary>
    public IEnumerable<HealthCheck> Live()
    {
        if (view.Newest is not { } figures)
        {
            yield return new HealthCheck("loop", null, view.Pause);
            yield break;
        }
        long silence = clock.MonotonicMicros - figures.AtMicros;
        yield return new HealthCheck("loop", silence < HangMicros ? null : $"has been stalled for {Seconds(silence)}");
        long disk = figures.DiskBusyMicros;
        yield return new HealthCheck("disk", disk < HangMicros ? null : $"has not answered for {Seconds(disk)}");
    }

    /// <summary>Whether clients should be sent here.</summary>
    public IEnumerable<HealthCheck> Ready()
    {
        yield return new HealthCheck("running", stop.IsCancellationRequested ? "stops" : null);
        if (view.Newest is not { } figures)
        {
            yield return new HealthCheck("started", $"not yet: {view.Pause}");
            yield break;
        }
        long silence = clock.MonotonicMicros - figures.AtMicros;
        yield return new HealthCheck("loop", silence < HangMicros ? null : $"has been stalled for {Seconds(silence)}");
        long leaderless = figures.LeaderlessMicros;
        yield return new HealthCheck(
            "leader", leaderless < LeaderlessMicrosMax ? null : $"unknown for {Seconds(leaderless)}",
            figures.Status.Leader);
        yield return new HealthCheck(
            "member",
            !figures.IsMember ? "this node is not in the cluster's configuration"
                : ShardSummaries.FenceOf(figures.Status));
        string repair = figures.Status.Repair;
        yield return new HealthCheck("data", repair.Length == 0 ? null : repair);
        yield return new HealthCheck(
            "applied", figures.HasCaughtUp ? null : "still catching up with what was committed when the node started");
        Status status = figures.Status;
        long stall = figures.ApplyStallMicros;
        yield return new HealthCheck(
            "reads",
            status.LogBlocked ? "fail here: the disk is full, so this node is out of date"
                : stall < StallMicrosMax ? null : $"wait here: nothing has been applied for {Seconds(stall)}");
        // At the quota the node stays ready, or the deletes that end this state could not reach it.
        yield return new HealthCheck(
            "writes",
            status.WritesRefused.Length > 0 ? $"are refused: {status.WritesRefused}"
                : status.DiskHangs ? "are not stored here: the disk does not respond"
                : status.CommitsHang ? "wait: no majority stores them" : null,
            status.ClusterQuotaBytes > 0 && status.StateBytes >= status.ClusterQuotaBytes * 0.95
                ? "at the memory quota, except those that grow the state"
                : "");
    }

    private static string Seconds(long micros) => string.Create(
        CultureInfo.InvariantCulture, $"{micros / 1_000_000} s");
}
