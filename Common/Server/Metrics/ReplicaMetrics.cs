using Chorus.Common.Health;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;

namespace Chorus.Common.Metrics;

/// <summary>The metrics of a replica, from what its loop shows.</summary>
internal static class ReplicaMetrics
{
    private const string RefusedPrefix = "chorus_requests_refused_";
    private const string TotalSuffix = "_total";

    // Every reason is there from the start: a counter that comes from nowhere hides its first step.
    private static readonly string[] Reasons =
    [
        "not_leader", "bad_request", "too_large", "overloaded", "disk_full", "outcome_unknown", "internal", "refused",
        "session_expired",
    ];

    /// <summary>Adds them.</summary>
    /// <param name="set">Gets them.</param>
    /// <param name="figures">As they were shown; not changed.</param>
    public static void AddTo(MetricSet set, ReplicaFigures figures)
    {
        Status status = figures.Status;
        bool leads = string.Equals(status.Role, "leader", StringComparison.Ordinal);
        set.Add(
            "chorus_info", 1, ("id", status.Id), ("cluster", StatusJson.ClusterIdText(status.ClusterId)),
            ("version", status.Version), ("zmq", status.Zmq));
        set.Add("chorus_has_leader", status.Leader.Length > 0);
        set.Add("chorus_is_leader", leads);
        set.Add("chorus_is_voter", status.Members.Any(member =>
            member.Member.Id == status.Id && member.Member.Kind == Member.Types.Kind.Voter));
        set.Add("chorus_voters", status.Members.Count(member => member.Member.Kind == Member.Types.Kind.Voter));
        set.Add("chorus_term", status.Term);
        set.Add("chorus_election_timeout_seconds", status.ElectionTimeoutMs / 1e3);
        set.Add("chorus_commit_index", status.CommitIndex);
        set.Add("chorus_applied_index", status.AppliedIndex);
        set.Add("chorus_last_index", status.LastIndex);
        set.Add("chorus_durable_index", status.DurableIndex);
        set.Add("chorus_proposals_pending", leads ? status.LastIndex - status.CommitIndex : 0);
        set.Add("chorus_sessions", status.Sessions);
        set.Add("chorus_clock_ahead_seconds", status.ClockAheadMs / 1e3);
        set.Add(
            "chorus_command_versions_waiting",
            status.EnabledCommandVersion == 0 ? 0 : (long)status.CommandVersion - status.EnabledCommandVersion);
        set.Add("chorus_disk_full", status.DiskFull);
        set.Add("chorus_disk_hangs", status.DiskHangs);
        set.Add("chorus_writes_blocked", status.WritesRefused.Length > 0);
        set.Add("chorus_state_bytes", status.StateBytes);
        set.Add("chorus_memory_quota_bytes", status.ClusterQuotaBytes);
        set.Add("chorus_uptime_seconds", status.UptimeS);
        GrantMetrics.AddTo(set, status.ClusterId, status.Id, status.Details);
        if (leads)
            AddMembers(set, status);
        if (ShardSummaries.Of(status) is { } shards)
            AddShards(set, shards);
        if (TopicStatus.Of(status) is { } topics)
            AddTopics(set, topics, TopicStatus.LogTimeOf(status, DateTimeOffset.UtcNow));
        FindingMetrics.AddTo(
            set,
            [
                .. StatusFindings.Of(status), .. ConsumerFindings.Of(status, DateTimeOffset.UtcNow),
                .. TimerFindings.Of(status), .. TopicFindings.Of(status),
            ]);
        AddCounters(set, status);
        foreach ((string name, Durations durations) in status.Durations)
            set.Add(name, durations);
    }

    private static void AddShards(MetricSet set, ShardSummary shards)
    {
        set.Add("chorus_shard_slots", shards.Slots, ("group", shards.Group));
        set.Add("chorus_shard_slots_wanted", shards.WantedSlots, ("group", shards.Group));
        set.Add("chorus_shard_slots_left", shards.SlotsLeft);
        set.Add("chorus_shard_map_version", shards.MapVersion);
        set.Add("chorus_shard_decided_move", shards.DecidedMove);
        set.Add("chorus_shard_moves_obstructed", shards.Obstructed);
    }

    private static void AddTopics(MetricSet set, TopicSummary topics, DateTimeOffset logTime)
    {
        set.Add("chorus_topics", topics.Topics);
        set.Add("chorus_topics_bytes", topics.Bytes);
        set.Add("chorus_topics_missing_bytes", topics.MissingBytes);
        AddTransactions(set, topics.Transactions ?? new TransactionSummary());
        set.Add("chorus_topics_linked_bytes", topics.LinkedBytes);
        set.Add("chorus_topics_linked_waste_bytes", topics.LinkedWasteBytes);
        set.Add("chorus_topics_fetched_files_total", topics.FetchedFiles);
        set.Add("chorus_topics_disk_at_reserve", topics.AtReserve);
        set.Add("chorus_timers", topics.Timers);
        set.Add("chorus_timers_bytes", topics.TimerBytes);
        foreach (TimerUsage timers in topics.TimerTopics)
        {
            set.Add("chorus_topic_timers", timers.Count, ("topic", timers.Topic));
            set.Add("chorus_topic_timer_overdue_seconds", timers.OverdueMs / 1e3, ("topic", timers.Topic));
        }
        foreach (TopicUsage topic in topics.Largest)
        {
            set.Add("chorus_topic_bytes", topic.Bytes, ("topic", topic.Name));
            set.Add("chorus_topic_messages", topic.Messages, ("topic", topic.Name));
            set.Add("chorus_topic_published_total", topic.Published, ("topic", topic.Name));
            if (!topic.HasUncompactedBytes)
                continue;
            set.Add("chorus_topic_uncompacted_bytes", topic.UncompactedBytes, ("topic", topic.Name));
            set.Add("chorus_topic_compaction_time_seconds", topic.CompactedMicros / 1e6, ("topic", topic.Name));
        }
        foreach (ConsumerLag one in topics.Lags)
        {
            set.Add("chorus_consumer_lag_messages", one.Lag, ("topic", one.Topic), ("consumer", one.Consumer));
            set.Add("chorus_consumer_members", one.Members, ("topic", one.Topic), ("consumer", one.Consumer));
            if (one.Jobs is { } jobs)
                AddJobs(set, jobs, logTime, ("topic", one.Topic), ("consumer", one.Consumer));
            if (one.Progress is not null)
                AddProgress(set, one, ("topic", one.Topic), ("consumer", one.Consumer));
        }
    }

    private static void AddProgress(MetricSet set, ConsumerLag one, (string, string) topic, (string, string) consumer)
    {
        ConsumerProgress progress = one.Progress;
        set.Add("chorus_consumer_finished_total", progress.Finished, topic, consumer);
        if (one.Jobs is not null)
            set.Add("chorus_consumer_failed_attempts_total", progress.Failed, topic, consumer);
        set.Add("chorus_consumer_dead_letters", progress.Dead, topic, consumer);
        set.Add("chorus_consumer_dead_letter_time_seconds", progress.DeadMicros / 1e6, topic, consumer);
        set.Add("chorus_consumer_lost_messages_total", progress.Lost, topic, consumer);
        set.Add("chorus_consumer_loss_time_seconds", progress.LostMicros / 1e6, topic, consumer);
        set.Add("chorus_consumer_stalled_seconds", progress.StalledSeconds, topic, consumer);
        set.Add("chorus_consumer_paused", progress.Paused ? 1 : 0, topic, consumer);
        set.Add("chorus_consumer_at_limit", progress.Limits.Count > 0 ? 1 : 0, topic, consumer);
    }

    private static void AddJobs(
        MetricSet set, JobCounts jobs, DateTimeOffset logTime, (string, string) topic, (string, string) consumer)
    {
        set.Add("chorus_consumer_jobs", jobs.Waiting, topic, consumer, ("state", "waiting"));
        set.Add("chorus_consumer_jobs", jobs.Running, topic, consumer, ("state", "running"));
        set.Add("chorus_consumer_jobs", jobs.Delayed, topic, consumer, ("state", "delayed"));
        set.Add("chorus_consumer_jobs", jobs.Dead, topic, consumer, ("state", "dead"));
        TimeSpan age = jobs.AgeOfOldest(logTime);
        set.Add("chorus_consumer_oldest_job_seconds", age.TotalSeconds, topic, consumer);
    }

    private static void AddMembers(MetricSet set, Status leader)
    {
        foreach (MemberStatus member in leader.Members.Where(member => member.Member.Id != leader.Id))
        {
            string id = member.Member.Id;
            (string, string)[] labels = [("member", id), ("kind", member.Member.Kind.ToString().ToLowerInvariant())];
            set.Add("chorus_member_up", member.RecentlyActive, labels);
            if (member.Member.Kind == Member.Types.Kind.Observer)
                set.Add("chorus_observer_lacks_messages", ReportedFindings.LacksMessages(leader, id), ("member", id));
            foreach (FindingKind kind in ReportedFindings.Of(leader, id))
            {
                set.Add(
                    "chorus_observer_finding", 1, ("member", id), ("code", kind.Code), ("severity", kind.SeverityName));
            }
            if (member.RoundTrip is { } trip)
                set.Add("chorus_peer_round_trip_seconds", trip, ("member", id));
            if (!ClusterStatus.IsLagKnown(leader, member))
                continue;
            set.Add("chorus_member_lag_entries", member.LagEntries, labels);
            set.Add("chorus_member_lag_bytes", member.LagBytes, labels);
            set.Add("chorus_member_lag_seconds", member.LagMs / 1e3, labels);
            if (member.Member.Kind == Member.Types.Kind.Observer)
                set.Add("chorus_observer_lag_seconds", member.LagMs / 1e3, ("member", id));
        }
    }

    private static void AddCounters(MetricSet set, Status status)
    {
        ulong Refused(string reason) => status.Counters.GetValueOrDefault(RefusedPrefix + reason + TotalSuffix);
        foreach (string reason in Reasons)
            set.Add("chorus_requests_refused_total", Refused(reason), ("reason", reason));
        set.Add(
            "chorus_proposals_failed_total", Refused("overloaded") + Refused("disk_full") + Refused("outcome_unknown"));
        foreach ((string name, ulong value) in status.Counters)
        {
            if (name == "chorus_loop_round_micros_max")
                set.Add("chorus_loop_round_seconds_max", value / 1e6);
            // The histograms say more than the sums by which bench/stages compares the stages of a write.
            else if (!name.StartsWith(RefusedPrefix, StringComparison.Ordinal)
                && !name.EndsWith("_micros_total", StringComparison.Ordinal)
                && !name.EndsWith("_timed_total", StringComparison.Ordinal))
                set.Add(name, value);
        }
    }

    private static void AddTransactions(MetricSet set, TransactionSummary transactions)
    {
        set.Add("chorus_kafka_transactional_ids", transactions.Ids);
        set.Add("chorus_kafka_transactions_open", transactions.Open);
        set.Add("chorus_kafka_transactions_staged_bytes", transactions.StagedBytes);
        set.Add("chorus_kafka_transactions_oldest_seconds", transactions.OldestOpen?.AgeSeconds ?? 0);
        set.Add("chorus_kafka_transactions_committed_total", transactions.Committed);
        set.Add("chorus_kafka_transactions_aborted_total", transactions.Aborted);
        set.Add("chorus_kafka_transactions_timed_out_total", transactions.TimedOut);
        set.Add("chorus_kafka_transactions_refused_total", transactions.Refused);
    }
}
