using System.Globalization;
using Chorus.Client.Report;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Shards;

namespace Chorus.Client.Commands;

/// <summary>What the answers of the members show.</summary>
internal static class Diagnosis
{
    private const double FlushSecondsMax = 0.025;
    private const double TripSecondsMax = 0.05;
    private const long PercentileSamplesMin = 1_000;
    private const long ClockDifferenceMaxMs = 1_000;
    private const ulong LoopMicrosMax = 100_000;
    private const double QuotaShareMax = 0.8;
    private const double QuotaLikeness = 0.9;

    /// <summary>All findings.</summary>
    public static IEnumerable<Finding> Of(ClusterStatus status) =>
    [
        .. status.Problems(only: false).Select(problem => new Finding("cluster", problem, CureOf(problem, status))),
        .. Voters(status),
        .. Memory(status),
        .. Limits(status),
        .. from node in status.Answered
           from limit in node.Status!.ReachedLimits
           select new Finding(
               node.Status!.Id, KeyText.Printable($"within the last hour, {limit.Key}"),
               KeyText.Printable(limit.Value)),
        .. TopicSpace(status),
        .. History(status),
        .. Consumers(status),
        .. status.Answered.SelectMany(node => OfNode(node.Status!)),
        .. Clocks(status),
        .. Versions(status),
        .. RoundTrips(status.Leader?.Status),
        .. Keys(status, Keyring.ChosenFolder),
        .. status.Loggers.Where(logger => logger.Following is { Why.Length: > 0 })
            .Select(logger => new Finding(
                logger.Id ?? logger.Address, logger.Following!.Why, logger.Following.Cure)),
        .. from logger in status.Loggers
           let trouble = logger.ArchiveTrouble
           where trouble is not null
           select new Finding(logger.Id ?? logger.Address, trouble.Value.Text, trouble.Value.Cure),
        .. from logger in status.Loggers
           where logger.Following?.Notice.Contains(LoggerStatus.DeletionNotice, StringComparison.Ordinal) == true
           select new Finding(
               logger.Id ?? logger.Address, LoggerStatus.DeletionNotice,
               "Take a backup, and enlarge its disk or add -bucket or -keep. Then delete the file "
                   + $"{LoggerStatus.DeletionMark} in its folder"),
    ];

    /// <summary>What to do about the log's time where all clocks differ from it alike; otherwise null.</summary>
    public static Finding? LogTime(ClusterStatus status, long differenceMaxMs)
    {
        long[] ahead = [.. status.Answered.Select(node => -node.Status!.ClockAheadMs)];
        if (ahead.Min() <= differenceMaxMs && ahead.Max() >= -differenceMaxMs)
            return null;
        long ms = status.Leader is { } leader ? -leader.Status!.ClockAheadMs : ahead.MinBy(Math.Abs);
        return new(
            "cluster", $"the time in the log is {ShardClocks.Lead(ms)} the clocks of its members",
            "If their clocks are right, one was wrong earlier, and the log corrects itself in "
                + $"{ShardClocks.CatchUpTime(ms)}. Until then, expiry times are shifted");
    }

    /// <summary>The cure for one of <see cref="ClusterStatus.Problems"/>.</summary>
    public static string CureOf(string problem, ClusterStatus status, bool only = false)
    {
        if (status.Shards is { Fenced: true })
            return ShardSummaries.FenceCure;
        foreach (Status node in status.Answered.Select(node => node.Status!))
        {
            if (problem == TopicStatus.ProblemOf(node) && TopicStatus.TroubleOf(node) is { } trouble)
                return trouble.Cure;
            if (problem == $"{node.Id}: {node.Repair}")
                return $"Keep the other members running, and see the log of {node.Id}";
        }
        if (status.Answered.Any(node => problem == ClusterStatus.DiskFullText(node.Status!.Id)))
            return "Make room on it, or enlarge it; the node resumes without a restart";
        if (status.Answered.Any(node => problem == ClusterStatus.DiskHangsText(node.Status!.Id)))
            return "See the node's log and the kernel's. Writes wait while the disks of a majority hang";
        if (problem == WriteTrouble.CommitsHang)
            return "No majority of the voters stores them. See the other findings, and the logs of the voters";
        Status newest = (status.Leader ?? status.Answered.MaxBy(node => node.Status!.ConfigurationIndex)!).Status!;
        string[] voters =
        [
            .. from member in newest.Members
               where member.Member.Kind == Member.Types.Kind.Voter
               select member.Member.Id,
        ];
        int running = status.Answered.Count(node => voters.Contains(node.Status!.Id));
        if (newest.Members.Any(member => member.RecentlyActive && problem == ClusterStatus.SilenceText(member.Member))
            && status.Leader is not null)
            return "It runs, and the leader hears it. Check its -port, and the network from this machine to it";
        // A leader proves a majority, even if its voters cannot be reached from here.
        if (status.Leader is not null || (only && status.Answered.Any(node => node.Status!.Leader.Length > 0)))
            return "Start the missing members; remove members that are gone for good: Client members remove";
        return running > voters.Length / 2
            ? "A majority is running: check the network between the voters, and their logs"
            : Text($"Start voters until {(voters.Length / 2) + 1} of {voters.Length} run: the members cannot be ")
                + "changed without a majority. If their data is lost for good, see Client force-recovery -h";
    }

    private static IEnumerable<Finding> Memory(ClusterStatus status)
    {
        foreach (Status node in status.Answered.Select(node => node.Status!).Where(node => node.MemoryQuotaBytes > 0))
        {
            double share = (double)node.StateBytes / node.MemoryQuotaBytes;
            if (share >= QuotaShareMax)
                yield return new(
                    node.Id,
                    Text($"its state takes {share * 100:0} % of its memory quota of ")
                        + Text($"{node.MemoryQuotaBytes / 1048576.0:0.#} MiB, beyond which ")
                        + (node.Role == "learner" ? "it does not become a voter" : "writes are refused"),
                    "Delete keys, or restart it with more memory or a higher -maxmemory");
        }
    }

    private static IEnumerable<Finding> Limits(ClusterStatus status)
    {
        Status[] nodes = [.. status.Answered.Select(node => node.Status!)];
        foreach (IGrouping<string, (string Id, string Value)> flag in nodes
            .SelectMany(node => node.Limits.Select(limit => (node.Id, Flag: limit.Key, Value: Text($"{limit.Value}"))))
            .GroupBy(one => one.Flag, one => (one.Id, one.Value)).OrderBy(flag => flag.Key, StringComparer.Ordinal))
        {
            if (Variants(flag) is { } variants)
                yield return new(
                    "cluster", KeyText.Printable($"{flag.Key} differs between its members: {variants}"),
                    "What clients see changes with the leader. Restart the members one by one with the same value");
        }
        // The default follows the machine's memory, which differs a little between equal machines.
        Status[] measured = [.. nodes.Where(node => node.MemoryQuotaBytes > 0 || node.Limits.ContainsKey("-keymax"))];
        double[] quotas =
            [.. measured.Select(node => node.MemoryQuotaBytes > 0 ? node.MemoryQuotaBytes : double.MaxValue)];
        if (quotas.Length > 0 && quotas.Min() < QuotaLikeness * quotas.Max()
            && nodes.Max(node => node.StateBytes) >= QuotaShareMax * quotas.Min())
        {
            string? variants = Variants(measured.Select(
                node => (node.Id, node.MemoryQuotaBytes > 0 ? ShardText.Size(node.MemoryQuotaBytes) : "none")));
            yield return new(
                "cluster", $"the memory quota differs between its members: {variants}",
                "The smallest among the voters counts. Give all members the same memory and the same -maxmemory");
        }
    }

    // Each value with the members that have it; null if all have the same.
    private static string? Variants(IEnumerable<(string Id, string Value)> members) =>
        members.GroupBy(one => one.Value, one => one.Id).OrderBy(same => same.Key, StringComparer.Ordinal)
            .Select(same => $"{same.Key} ({string.Join(", ", same)})").ToArray() is { Length: > 1 } variants
            ? string.Join(", ", variants)
            : null;

    private static IEnumerable<Finding> TopicSpace(ClusterStatus status) =>
        from node in status.Answered
        let topics = TopicStatus.Of(node.Status)
        where topics is not null && topics.LimitBytes > topics.RoomBytes
        select new Finding(
            node.Status!.Id,
            $"the size limits of the topics add up to {ShardText.Size(topics.LimitBytes)}, but beside the log its "
                + $"disk has room for {ShardText.Size(topics.RoomBytes)}, after which publishes are refused",
            "Lower them with Client topic set NAME -size SIZE, lower -keep, or enlarge the disk");

    private static IEnumerable<Finding> Consumers(ClusterStatus status) =>
        from consumer in TopicStatus.Of(status)?.Lags.AsEnumerable() ?? []
        from trouble in ConsumerTroubles.Of(consumer, DateTimeOffset.UtcNow)
        select new Finding("cluster", KeyText.Printable(trouble.Text), KeyText.Printable(trouble.Cure));

    private static IEnumerable<Finding> History(ClusterStatus status)
    {
        Status[] nodes = [.. status.Answered.Select(node => node.Status!)];
        Status newest = nodes.MaxBy(node => node.ConfigurationIndex)!;
        if (!newest.Members.Any(member => member.Member.Kind == Member.Types.Kind.Observer))
        {
            if (nodes.Any(node => node.ServesHistory))
                yield return new(
                    "cluster", "it runs with -history but has no Logger, so readers of trimmed messages wait for one",
                    "Start a Logger, or restart the members one by one without -history");
            yield break;
        }
        string lacking = string.Join(
            ", ", from node in nodes where node.KafkaAddress.Length > 0 && !node.ServesHistory select node.Id);
        if (lacking.Length == 0)
            yield break;
        string cure = $"Before the group reads again, restart {lacking} with -history";
        foreach (ConsumerLag group in TopicStatus.Of(status)?.Lags.Where(lag => lag.Trimmed > 0) ?? [])
            yield return new(
                "cluster",
                KeyText.Printable(
                    $"Kafka group {group.Consumer} will skip {Plural.Grouped((long)group.Trimmed, "message")} of topic "
                        + $"{group.Topic} that the replicas have trimmed, although the cluster has a Logger"),
                cure);
        if (nodes.Any(node => node.ServesHistory))
            yield return new(
                "cluster", "only some members run with -history, so Kafka's clients may skip trimmed messages",
                $"Restart {lacking} with -history");
    }

    private static IEnumerable<Finding> Voters(ClusterStatus status)
    {
        MemberStatus[] members = [.. (status.Leader?.Status ?? status.Answered.First().Status!).Members];
        int voters = members.Count(member => member.Member.Kind == Member.Types.Kind.Voter);
        string? waiting = members.FirstOrDefault(member => member.WaitsFor.Length > 0) is { } learner
            ? KeyText.Printable($"Let {learner.Member.Id} become a voter. It waits: {learner.WaitsFor}")
            : null;
        if (voters == 1)
            yield return new(
                "cluster", "it has one voter: any failure stops it", waiting ?? "Add two more nodes with -join");
        else if (voters % 2 == 0)
            yield return new(
                "cluster", Text($"it has {voters} voters, and tolerates no more failures than with {voters - 1}"),
                waiting ?? "Add a node, or make one a learner: Client members demote");
    }

    private static IEnumerable<Finding> OfNode(Status node)
    {
        foreach (string port in node.OpenPorts)
            yield return new(
                node.Id, $"its ZeroMQ ports are encrypted, but {port}",
                "Start it with -auth, and with -tls-cert and -tls-key beyond its machine; or close the port");
        if (node.TlsProblem.Length > 0)
            yield return new(node.Id, KeyText.Printable(node.TlsProblem), KeyText.Printable(node.TlsCure));
        if (!node.Durable)
            yield return new(
                node.Id, "its log is in memory: a restart loses the writes that it acknowledged",
                "Start it without -inmem, except for benchmarks");
        if (node.SlowFlushMicros > 0)
        {
            yield return new(
                node.Id, $"its disk is slow: flushes take {Units.Duration(node.SlowFlushMicros)} or longer",
                "Every write waits for a flush on a majority. Check whether the disk is throttled or shared");
        }
        else if (TailSeconds(node.Durations.GetValueOrDefault("chorus_flush_duration_seconds"))
            is > FlushSecondsMax and var seconds)
        {
            yield return new(
                node.Id, $"1% of its disk flushes since its start took {Units.Duration(seconds * 1e6)} or longer",
                "Every write waits for a flush on a majority. Give the log a dedicated SSD with power-loss protection");
        }
        if (node.Counters.GetValueOrDefault("chorus_loop_round_micros_max") is > LoopMicrosMax and var round)
            yield return new(
                node.Id, $"it was recently unresponsive for {Units.Duration(round)}",
                "Its machine is short of CPU or memory, or was paused. This delays heartbeats");
        if (node.Zmq.Contains("NetMQ", StringComparison.Ordinal))
            yield return new(
                node.Id, "it uses NetMQ, which is slower and less resistant to bad input",
                "Install libzmq on its machine (package libzmq5 or zeromq; not on Windows), and start it again, "
                    + "without -zmq managed or CHORUS_ZMQ=managed");
    }

    private static IEnumerable<Finding> Clocks(ClusterStatus status)
    {
        NodeStatus[] nodes = [.. status.Answered.OrderBy(node => node.Status!.ClockAheadMs)];
        long difference = nodes[^1].Status!.ClockAheadMs - nodes[0].Status!.ClockAheadMs;
        // Each node reckons the log's time by itself, so until the log is right, differences say nothing of clocks.
        if (LogTime(status, ClockDifferenceMaxMs) is { } log)
            yield return log;
        else if (difference > ClockDifferenceMaxMs)
            yield return new(
                nodes[^1].Id!, Text($"its clock is {difference / 1e3:0.0} s ahead of that of {nodes[0].Id}"),
                "Expiry times shift when the leader changes. Synchronize all clocks with NTP");
    }

    private static IEnumerable<Finding> Versions(ClusterStatus status)
    {
        if (Variants(status.Answered.Select(node => (node.Status!.Id, node.Status.Version))) is { } versions)
            yield return new(
                "cluster", $"its members run several versions: {versions}",
                "This is supported during an upgrade. Finish the upgrade: new commands are unavailable until all "
                    + "members support them");
    }

    /// <summary>Servers that answer without keys let everybody in; an old key is trusted until somebody removes it.
    /// </summary>
    internal static IEnumerable<Finding> Keys(ClusterStatus status, string? folder)
    {
        if (folder is null)
        {
            string[] open =
            [
                .. from member in status.Leader?.Status?.Members ?? []
                   where HostEndpoint.TryParse(member.Member.ClientAddress, out HostEndpoint at, out _)
                       && !at.IsLoopback
                   select member.Member.Id,
            ];
            return open.Length == 0 ? [] :
            [
                new("cluster",
                    $"anyone who can reach {string.Join(", ", open)} can read and write: they use no CURVE keys",
                    "Create CURVE keys (Client access new), and start the servers with -keyring"),
            ];
        }
        string[] folders = [folder, Path.Combine(folder, Keyring.TrustFolder)];
        return
        [
            .. from part in folders.Where(Directory.Exists)
               from file in Directory.EnumerateFiles(part, "*.old.key").Order(StringComparer.Ordinal)
               select new Finding(
                   "keys", $"{file} is still trusted, although its CURVE key has been replaced",
                   "Remove it here and on all servers, once every process has the new CURVE key"),
            .. from file in KeyringFolder.Files(folders[1], KeyFile.PublicEnd)
               where KeyringFolder.ReadIfValid(file) is { Role: null }
               select new Finding(
                   "keys", $"{file} names no role, so its owner may write and change the members",
                   "Choose one: Client access trust FILE -role ROLE"),
        ];
    }

    private static IEnumerable<Finding> RoundTrips(Status? leader)
    {
        foreach (MemberStatus member in leader?.Members ?? [])
        {
            if (member.SlowRoundTripMicros > 0)
            {
                yield return new(
                    member.Member.Id,
                    $"its link to {leader!.Id} is slow: round trips take "
                        + $"{Units.Duration(member.SlowRoundTripMicros)} or longer",
                    "Check the delay and the bandwidth between the two, and the load on both machines");
            }
            else if (TailSeconds(member.RoundTrip) is > TripSecondsMax and var seconds)
            {
                yield return new(
                    member.Member.Id,
                    $"1% of its responses to {leader!.Id} so far took {Units.Duration(seconds * 1e6)} or longer",
                    "Check the network between the two, and the load on both machines");
            }
        }
    }

    // The 99th percentile; 0 for few samples, where it would be the one slow sample of a start.
    private static double TailSeconds(Durations? durations) =>
        durations?.Counts.Sum(count => (long)count) >= PercentileSamplesMin ? Quantiles.SecondsAt(durations, 0.99) : 0;

    private static string Text(FormattableString text) => text.ToString(CultureInfo.InvariantCulture);
}
