using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// The memory quotas and the disks of the other members, from <see cref="MemberSurvey"/>. The leader passes the quotas
/// on in its requests, so that the next leader knows that of a voter which is down. Used by the loop's thread.
/// </summary>
internal sealed class VoterResources(NodeId self, long quotaBytes, RaftNode node, IClock clock)
{
    // While a disk is full, the leader asks several times within this.
    private const long FreshMicros = 1_500_000;

    private readonly Dictionary<NodeId, long> _quotas = [];
    private readonly Dictionary<NodeId, (DiskState State, bool Hangs, long AtMicros)> _disks = [];
    private (string Text, long AtMicros) _leaderRefusal = ("", 0);

    /// <summary>Whether the leader needs fresh reports of the disks.</summary>
    public bool IsUrgent
    {
        get => field || OwnDiskHangs;
        set;
    }

    /// <summary>Whether this node's disk has stopped responding.</summary>
    public bool OwnDiskHangs { get; set; }

    /// <summary>The state of this node's disk.</summary>
    public DiskState OwnDisk { get; set; }

    /// <summary>Why this node, as the leader, refuses writes for lack of disk space; empty if it does not.</summary>
    public string OwnRefusal { get; set; } = "";

    /// <summary>Why the leader refuses writes for lack of disk space; empty if it does not, or has not said.</summary>
    public string Refusal => node.Role == Role.Leader ? OwnRefusal
        : IsFresh(_leaderRefusal.AtMicros) ? _leaderRefusal.Text : "";

    /// <summary>The smallest quota of this node and the voters, and whose it is; 0 bytes if none has one.</summary>
    public (long Bytes, NodeId Owner) SmallestQuota()
    {
        (long Bytes, NodeId Owner) smallest = (quotaBytes, self);
        foreach (NodeId voter in node.Configuration.AllVoters)
        {
            if (_quotas.TryGetValue(voter, out long bytes) && (smallest.Bytes == 0 || bytes < smallest.Bytes))
                smallest = (bytes, voter);
        }
        return smallest;
    }

    /// <summary>The state of another member's disk; null without a recent report.</summary>
    public DiskState? DiskOf(NodeId member) =>
        _disks.TryGetValue(member, out var disk) && IsFresh(disk.AtMicros) ? disk.State : null;

    /// <summary>Whether another member has last reported that its disk does not respond.</summary>
    public bool DiskHangs(NodeId member) => _disks.TryGetValue(member, out var disk) && disk.Hangs;

    /// <summary>The leader's request to the other members.</summary>
    public StatusRequest Request()
    {
        var request = new StatusRequest { WritesRefused = OwnRefusal };
        foreach (NodeId voter in node.Configuration.AllVoters)
        {
            long bytes = voter == self ? quotaBytes : _quotas.GetValueOrDefault(voter);
            if (bytes > 0)
                request.MemoryQuotas.Add(voter.Value, (ulong)bytes);
        }
        return request;
    }

    /// <summary>Takes the leader's request.</summary>
    public void Take(StatusRequest request)
    {
        _leaderRefusal = (request.WritesRefused, clock.MonotonicMicros);
        _quotas.Clear();
        foreach (NodeId voter in node.Configuration.AllVoters)
            SetQuota(voter, request.MemoryQuotas.GetValueOrDefault(voter.Value));
    }

    /// <summary>Adds this node's part to its response.</summary>
    public void Describe(Status status)
    {
        status.MemoryQuotaBytes = (ulong)quotaBytes;
        status.DiskFull |= OwnDisk != DiskState.HasRoom;
        status.LogBlocked = OwnDisk == DiskState.Blocked;
        status.DiskHangs |= OwnDiskHangs;
    }

    /// <summary>Takes a member's response.</summary>
    public void Take(NodeId member, Status status)
    {
        SetQuota(member, status.MemoryQuotaBytes);
        DiskState state = status.LogBlocked ? DiskState.Blocked : status.DiskFull ? DiskState.Full : DiskState.HasRoom;
        _disks[member] = (state, status.DiskHangs, clock.MonotonicMicros);
    }

    private void SetQuota(NodeId member, ulong bytes)
    {
        if (bytes > 0 && member != self)
            _quotas[member] = (long)Math.Min(bytes, long.MaxValue);
        else
            _quotas.Remove(member);
    }

    private bool IsFresh(long atMicros) => clock.MonotonicMicros - atMicros < FreshMicros;
}

/// <summary>How much room a member's disk has for its log.</summary>
internal enum DiskState
{
    /// <summary>There is room for another segment.</summary>
    HasRoom,

    /// <summary>There is none, but the current segment may still take entries.</summary>
    Full,

    /// <summary>The member cannot append the leader's entries.</summary>
    Blocked,
}
