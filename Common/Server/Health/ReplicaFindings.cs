using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Health;

/// <summary>The rules by which a replica examines itself and, while it leads, its members.</summary>
internal static class ReplicaFindings
{
    /// <summary>An election may take so long before clients are sent elsewhere.</summary>
    public const long LeaderlessMicrosMax = 5_000_000;

    /// <summary>After this long without applying what is committed, reads have reached their default timeout.</summary>
    public const long ApplyStallMicrosMax = 5_000_000;

    /// <summary>What to do at a node that is called by another cluster.</summary>
    public const string OtherClusterCure =
        "If this node has started without its volume, stop it and start it with its data; what clients have written to "
        + "it meanwhile is not in that data. Otherwise stop the callers, or correct their -join and -peer";

    private const double QuotaReachedShare = 0.95;
    private const long UnheardMicrosMax = 2_500_000;
    private const long MemberStallMicrosMax = 10_000_000;
    private const long DiskRefusalMicrosMax = 10_000_000;
    private const ulong LagMsMax = 30_000;

    /// <summary>The value of <see cref="Status.Findings"/> for an otherwise complete status.</summary>
    public static ByteString Encode(Status status, ReplicaFacts facts) => FindingCodec.Encode(Examine(status, facts));

    private static IReadOnlyList<Finding> Examine(Status status, ReplicaFacts facts)
    {
        var server = new ServerFacts
        {
            IsDiskFull = status.DiskFull,
            DiskHangs = status.DiskHangs,
            HungFile = status.HungFile,
            SlowFlushMicros = (long)status.SlowFlushMicros,
            ClockAheadMs = status.ClockAheadMs,
            Process = facts.Process,
        };
        bool leads = string.Equals(status.Role, "leader", StringComparison.OrdinalIgnoreCase);
        return Finding.Sorted(
        [
            .. ServerFindings.Of(status.Id, server), .. OfMembership(status, facts), .. OfReads(status, facts),
            .. OfWrites(status, facts, leads), .. OfMemory(status, facts), .. OfMessages(status, leads),
            .. OfLimits(status), .. leads ? OfMembers(status, facts) : [],
        ]);
    }

    private static IEnumerable<Finding> OfMembership(Status status, ReplicaFacts facts)
    {
        string id = status.Id;
        if (facts.LeaderlessMicros >= LeaderlessMicrosMax)
            yield return StatusFindings.LeaderUnknown(id);
        if (facts.ForeignCallers.Count > 0)
        {
            yield return FindingCatalogue.OtherClusterCalls.At(
                id,
                $"{id}: within the last hour, {string.Join(", ", facts.ForeignCallers)} took it for a member of "
                    + "another cluster",
                OtherClusterCure);
        }
        if (facts.IsUnheard)
        {
            yield return FindingCatalogue.NotHeardByLeader.At(
                id, $"{id} hears the leader, but its responses do not arrive",
                $"Check the network from it to the -raft port of {status.Leader}");
        }
        if (status.Members.Count > 0 && status.Members.All(member => member.Member.Id != id))
        {
            yield return FindingCatalogue.NotAMember.At(
                id, $"{id} is not in the cluster's configuration",
                "If it is joining, wait. If it was removed, stop it");
        }
        if (status.Repair.Length > 0)
            yield return StatusFindings.UnderRepair(status);
        if (ShardSummaries.FenceOf(status) is { } fence)
            yield return FindingCatalogue.ClusterFenced.Of($"{id} {fence}", ShardSummaries.FenceCure);
        else if (ShardSummaries.Of(status) is { Home.IsEmpty: true })
            yield return FindingCatalogue.GroupNotBound.Of(
                "this cluster is a restored group of a sharded store, and serves nothing yet",
                "When all groups run, run Client shards rebind; if the home was restored too, Client shards rebind "
                    + "-no-other-groups. The writes of a group that is left out are lost");
    }

    private static IEnumerable<Finding> OfReads(Status status, ReplicaFacts facts)
    {
        string id = status.Id;
        if (facts.IsStarting)
        {
            yield return FindingCatalogue.ReplicaStarting.At(
                id, $"{id} is still catching up with what was committed when it started",
                "Wait for it before you restart another member");
        }
        if (status.LogBlocked)
        {
            yield return FindingCatalogue.ReadsStalled.At(
                id, $"reads fail at {id}: its disk is full, so it is out of date",
                "Read from another replica, and make room on that disk");
        }
        else if (facts.ApplyStallMicros >= ApplyStallMicrosMax)
        {
            yield return FindingCatalogue.ReadsStalled.At(
                id, $"reads wait at {id}: it has applied nothing for {facts.ApplyStallMicros / 1_000_000} s",
                "Read from another replica. Its log says whether it is fetching a snapshot, or waits for its disk");
        }
    }

    private static IEnumerable<Finding> OfWrites(Status status, ReplicaFacts facts, bool leads)
    {
        if (status.WritesRefused.Length > 0 || facts.DiskRefusalMicros >= DiskRefusalMicrosMax)
        {
            string cause = status.WritesRefused.Length > 0
                ? status.WritesRefused
                : "the leader's disk is full, and it has not managed to make room";
            yield return FindingCatalogue.WritesRefused.Of(
                $"writes are refused: {cause}",
                "Make room on the disk, or enlarge it; writes resume without a restart");
        }
        if (FindingCodec.DecodeDetails(status.Details) is { HasRefusingLagMs: true } details)
        {
            yield return FindingCatalogue.ClocksUnconfirmed.Of(
                $"the voters' clocks are {Plural.Grouped((long)details.RefusingLagMs / 3_600_000, "hour")} ahead of "
                    + "the time in the log, so publishes, new timers and keys that have expired by them are refused",
                "If the clocks are wrong, correct them. If they are right, run Client accept-clocks");
        }
        if (status.CommitsHang)
        {
            yield return FindingCatalogue.CommitsHang.Of(
                "writes wait, and none has been committed for over 10 s",
                "No majority of the voters stores them. See the other findings, and the logs of the voters");
        }
        if (leads && (status.DiskHangs || facts.ApplyStallMicros >= ApplyStallMicrosMax))
        {
            string cause = status.DiskHangs && !facts.Process.IsOutOfDescriptors
                ? $"the disk of {status.Id} does not respond"
                : $"{status.Id} does not apply them";
            yield return FindingCatalogue.LeaderStalled.Of(
                $"writes wait at the leader: {cause}",
                "See its log and the kernel's. If another voter is healthy, run Client transfer-leader");
        }
    }

    private static IEnumerable<Finding> OfMemory(Status status, ReplicaFacts facts)
    {
        bool isLearner = status.Role == "learner";
        double clusterShare = ShareOf(status.StateBytes, status.ClusterQuotaBytes);
        // A learner counts its own quota in, which limits no write.
        if (!isLearner && (facts.RefusesAtQuota || clusterShare >= QuotaReachedShare))
        {
            yield return FindingCatalogue.MemoryQuotaReached.Of(
                $"the state takes {FindingText.Size(status.StateBytes)} of the memory quota of "
                    + $"{FindingText.Size(status.ClusterQuotaBytes)}, and writes that would exceed it are refused",
                "Delete keys or timers, or restart the replicas one by one with more memory or a higher -maxmemory"
                    + ProducerAdvice(status));
            yield break;
        }
        double share = ShareOf(status.StateBytes, status.MemoryQuotaBytes);
        if (share < StatusFindings.QuotaNearShare)
            yield break;
        yield return FindingCatalogue.MemoryQuotaNear.At(
            status.Id,
            FindingText.Invariant($"{status.Id}: its state takes {share * 100:0} % of its memory quota of ")
                + FindingText.Invariant($"{status.MemoryQuotaBytes / 1048576.0:0.#} MiB, beyond which ")
                + (isLearner ? "it does not become a voter" : "writes are refused"),
            "Delete keys or timers, or restart it with more memory or a higher -maxmemory" + ProducerAdvice(status));
    }

    private static string ProducerAdvice(Status status) =>
        TopicSummary.Parser.ParseOrNull(status.Topics.Span) is { ProducerBytes: > 0 } topics
            ? $". {FindingText.Size(topics.ProducerBytes)} are the idempotency keys and producer names of publishes, "
                + "which expire after ten minutes and seven days; use fewer of them"
            : "";

    private static IEnumerable<Finding> OfMessages(Status status, bool leads)
    {
        string id = status.Id;
        if (TopicSummary.Parser.ParseOrNull(status.Topics.Span) is not { } topics)
            yield break;
        if (leads && topics.Transactions is { } transactions)
        {
            foreach (Finding finding in TransactionFindings.Of(transactions))
                yield return finding;
        }
        if (topics.MissingBytes > 0)
        {
            yield return FindingCatalogue.MessagesMissing.At(
                id, $"{id} lacks {FindingText.Size(topics.MissingBytes)} of messages, and is trying to fetch them",
                "Start the members and Loggers that have them. If none has, its log names the files, and Client topic "
                    + "trim deletes the messages for good, with all earlier ones of their partition");
        }
        if (topics.LinkRefused)
        {
            yield return FindingCatalogue.HardLinksRefused.At(
                id, $"{id} cannot make hard links from its folder topics to its log, so it writes large batches twice",
                "Keep the whole data directory on one file system that has hard links");
        }
        if (!topics.AtReserve)
            yield break;
        (string room, string makeRoom) = status.Durable
            ? ("disk space", "Free space on that disk or enlarge it")
            : ("memory", "Start it without -inmem, which loses any data that no other replica has");
        string cure = $"{makeRoom}. Trimming or deleting topics frees up to "
            + $"{FindingText.Size(topics.Bytes)}, and their messages are lost: Client topic delete TOPIC";
        yield return leads
            ? FindingCatalogue.PublishesRefused.Of(
                $"publishes are refused: the leader {id} has no {room} left for messages", cure)
            : FindingCatalogue.NoRoomForMessages.At(
                id, $"{id} has no {room} left for messages, and refuses publishes while it leads", cure);
    }

    private static IEnumerable<Finding> OfLimits(Status status) => status.ReachedLimits.Select(limit =>
        FindingCatalogue.LimitReached.At(status.Id, $"{status.Id}: within the last hour, {limit.Key}", limit.Value));

    private static IEnumerable<Finding> OfMembers(Status leader, ReplicaFacts facts)
    {
        foreach (MemberStatus member in leader.Members.Where(member => member.Member.Id != leader.Id))
        {
            string id = member.Member.Id;
            MemberProgress progress = facts.Members.GetValueOrDefault(id);
            Finding? finding = member.Member.Kind switch
            {
                Member.Types.Kind.Observer => OfLogger(member),
                Member.Types.Kind.Learner => OfLearner(leader.Id, id, progress),
                _ => OfVoter(leader.Id, member, progress),
            };
            if (finding is not null)
                yield return finding;
            if (OfLoggerReport(leader, id) is { } reported)
                yield return reported;
            if (member.SlowRoundTripMicros == 0)
                continue;
            yield return FindingCatalogue.LinkSlow.At(
                id,
                $"{id}: its link to {leader.Id} is slow: round trips take "
                    + $"{FindingText.Duration(member.SlowRoundTripMicros)} or longer",
                "Check the delay and the bandwidth between the two, and the load on both machines");
        }
    }

    private static Finding? OfVoter(string leader, MemberStatus member, MemberProgress progress)
    {
        const string Caution = "Restart no other voter meanwhile";
        string id = member.Member.Id;
        FindingKind kind = FindingCatalogue.VoterNotReplicating;
        if (progress.UnheardMicros >= UnheardMicrosMax)
        {
            return kind.At(
                id, $"{id} (voter) stores no writes: the leader {leader} does not hear it",
                $"Check that it runs, and the network between their -raft ports. {Caution}");
        }
        if (progress.StalledMicros >= MemberStallMicrosMax)
        {
            return kind.At(
                id, $"{id} (voter) has stored no writes for {progress.StalledMicros / 1_000_000} s",
                $"Its log says whether it waits for its disk, or is fetching a snapshot. {Caution}");
        }
        if (member.LagMs <= LagMsMax)
            return null;
        return kind.At(
            id, $"{id} (voter) is {member.LagMs / 1_000} s behind the leader",
            $"If the lag does not shrink, check its disk and its link. {Caution}");
    }

    private static Finding? OfLearner(string leader, string id, MemberProgress progress)
    {
        if (progress.UnheardMicros < UnheardMicrosMax)
            return null;
        return FindingCatalogue.LearnerNotReplicating.At(
            id, $"{id} (learner) stores no writes: the leader {leader} does not hear it",
            "Check that it runs, and the network between their -raft ports");
    }

    private static Finding? OfLogger(MemberStatus member)
    {
        string id = member.Member.Id;
        if (!member.RecentlyActive)
        {
            return FindingCatalogue.LoggerDown.At(
                id, $"{id} (observer) does not answer",
                "Start that Logger. If it runs, check that it reaches the -hrecov ports of the replicas. If it will "
                    + $"not return, run Client members remove {id}");
        }
        if (member.LagMs <= LagMsMax)
            return null;
        return FindingCatalogue.LoggerBehind.At(
            id, $"{id} (observer) is {member.LagMs / 1_000} s behind the leader",
            "If the lag does not shrink, check its disk and its link before the replicas remove what it lacks");
    }

    // Under a code of its own, because a script would take disk_full in a replica's status for the replica's disk.
    private static Finding? OfLoggerReport(Status leader, string id)
    {
        string[] codes =
        [
            .. ReportedFindings.Of(leader, id).Where(kind => kind.FailsCheck).Select(kind => kind.Code),
        ];
        if (codes.Length == 0)
            return null;
        return FindingCatalogue.LoggerImpaired.At(
            id, $"{id} (observer) reports {string.Join(", ", codes)}",
            "For the cause and the cure, see its log, or run Client status on a machine that reaches its -hrecov port");
    }

    private static double ShareOf(ulong bytes, ulong quotaBytes) => quotaBytes == 0 ? 0 : (double)bytes / quotaBytes;
}
