using System.ComponentModel;

namespace Chorus.Common.Metrics;

/// <summary>
/// Every metric, as <c>docs/metrics.md</c> lists them. Names and limits stay as they are: dashboards, alerts and stored
/// data count on them.
/// </summary>
[EditorBrowsable(EditorBrowsableState.Never)]
public static class MetricCatalogue
{
    private static readonly MetricFamily[] Families =
    [
        new("chorus_info", MetricKind.Gauge, "id,cluster,version,zmq", "Always 1; its labels say what runs."),
        new("chorus_ready", MetricKind.Gauge, "", "1 while /readyz would answer 200."),
        new("chorus_has_leader", MetricKind.Gauge, "", "1 while the node knows a leader."),
        new("chorus_is_leader", MetricKind.Gauge, "", "1 while the node leads."),
        new("chorus_is_voter", MetricKind.Gauge, "", "1 while the node votes."),
        new("chorus_voters", MetricKind.Gauge, "", "Voters of the cluster, as the node knows them."),
        new("chorus_term", MetricKind.Gauge, "", "Term of the node."),
        new("chorus_commit_index", MetricKind.Gauge, "", "Last entry that the node knows to be committed."),
        new("chorus_applied_index", MetricKind.Gauge, "", "Last entry applied to the state."),
        new("chorus_last_index", MetricKind.Gauge, "", "Last entry of the log."),
        new("chorus_durable_index", MetricKind.Gauge, "", "Last entry of the log that is on the disk."),
        new(
            "chorus_proposals_pending", MetricKind.Gauge, "",
            "Entries of the leader's log that are not committed yet."),
        new("chorus_sessions", MetricKind.Gauge, "", "Open sessions of clients."),
        new(
            "chorus_member_up", MetricKind.Gauge, "member,kind",
            "1 if a member has answered lately; told by the leader."),
        new(
            "chorus_member_lag_entries", MetricKind.Gauge, "member,kind",
            "Entries that a member lacks; told by the leader."),
        new(
            "chorus_member_lag_bytes", MetricKind.Gauge, "member,kind",
            "Bytes of log that a member lacks; told by the leader."),
        new(
            "chorus_member_lag_seconds", MetricKind.Gauge, "member,kind",
            "Age of the oldest entry that a member lacks; told by the leader."),
        new(
            "chorus_observer_lag_seconds", MetricKind.Gauge, "member",
            "As chorus_member_lag_seconds, of observers only."),
        new(
            "chorus_clock_ahead_seconds", MetricKind.Gauge, "",
            "How far the clock of the machine is ahead of the time in the log."),
        new("chorus_disk_full", MetricKind.Gauge, "", "1 while the disk has no room for another log segment."),
        new("chorus_writes_blocked", MetricKind.Gauge, "", "1 while the leader refuses writes for lack of disk space."),
        new("chorus_state_bytes", MetricKind.Gauge, "", "Memory of keys and values, as the quota counts it."),
        new("chorus_memory_quota_bytes", MetricKind.Gauge, "", "Smallest -maxmemory among the voters; 0: no quota."),
        new("chorus_memory_limit_bytes", MetricKind.Gauge, "", "Memory that the heap of the process may use."),
        new("chorus_buffer_bytes", MetricKind.Gauge, "", "Memory of request bodies, responses and watch events."),
        new("chorus_buffer_budget_bytes", MetricKind.Gauge, "", "Limit of chorus_buffer_bytes."),
        new("chorus_buffer_refusals_total", MetricKind.Counter, "", "Buffers that were refused at that limit."),
        new("chorus_memory_quota_refusals_total", MetricKind.Counter, "", "Writes refused at the memory quota."),
        new("chorus_disk_full_transfers_total", MetricKind.Counter, "", "Leadership transfers for a full disk."),
        new("chorus_log_cuts_for_room_total", MetricKind.Counter, "", "Log cuts below -keep for lack of disk space."),
        new("chorus_disk_free_bytes", MetricKind.Gauge, "", "Free space on the disk with the data."),
        new("chorus_disk_size_bytes", MetricKind.Gauge, "", "Size of the disk with the data."),
        new(
            "chorus_loop_round_seconds_max", MetricKind.Gauge, "",
            "Longest round of the replicating thread in the last 10 to 20 seconds."),
        new("chorus_uptime_seconds", MetricKind.Gauge, "", "Time since the node began to take part."),
        new("chorus_record_live", MetricKind.Gauge, "observer", "1 while a Logger follows the cluster live."),
        new(
            "chorus_record_recording", MetricKind.Gauge, "observer",
            "0 while a Logger does not record; its status names the cause."),
        new("chorus_record_first_index", MetricKind.Gauge, "observer", "First entry that a Logger has on its disk."),
        new("chorus_record_last_index", MetricKind.Gauge, "observer", "Last entry that a Logger has on its disk."),
        new(
            "chorus_record_commit_index", MetricKind.Gauge, "observer",
            "Last entry that a Logger knows to be committed."),
        new(
            "chorus_record_lag_entries", MetricKind.Gauge, "observer",
            "Committed entries that a Logger has not recorded."),
        new("process_resident_memory_bytes", MetricKind.Gauge, "", "Memory of the process."),
        new("process_open_fds", MetricKind.Gauge, "", "Open files and connections of the process."),
        new("process_start_time_seconds", MetricKind.Gauge, "", "Start of the process, in seconds since 1970."),
        new("chorus_requests_total", MetricKind.Counter, "", "Requests taken from clients."),
        new("chorus_requests_refused_total", MetricKind.Counter, "reason", "Requests answered with a failure."),
        new(
            "chorus_requests_overloaded_total", MetricKind.Counter, "",
            "Requests refused because too many were waiting."),
        new(
            "chorus_proposals_total", MetricKind.Counter, "",
            "Commands that the node has put into the log as the leader."),
        new(
            "chorus_proposals_failed_total", MetricKind.Counter, "",
            "Writes that a leader could not take, or whose outcome is unknown."),
        new("chorus_applied_total", MetricKind.Counter, "", "Commands applied to the state."),
        new("chorus_reads_total", MetricKind.Counter, "", "Linearizable reads answered."),
        new("chorus_stale_reads_total", MetricKind.Counter, "", "Stale reads answered."),
        new(
            "chorus_session_commands_refused_total", MetricKind.Counter, "",
            "Committed commands of sessions without effect; 0, unless there is a defect."),
        new(
            "chorus_leader_changes_total", MetricKind.Counter, "",
            "Times that the node has come to know another leader, or has become one."),
        new("chorus_disk_batches_total", MetricKind.Counter, "", "Batches of the log that the disk has made durable."),
        new("chorus_log_cuts_total", MetricKind.Counter, "", "Times that the beginning of the log was removed."),
        new("chorus_snapshots_total", MetricKind.Counter, "", "Snapshots taken."),
        new(
            "chorus_snapshots_for_members_total", MetricKind.Counter, "",
            "Of them, those taken because a member had to begin from one."),
        new(
            "chorus_catch_up_records_total", MetricKind.Counter, "",
            "Records fetched from other members because the node was far behind."),
        new("chorus_catch_up_bytes_total", MetricKind.Counter, "", "Bytes of these records."),
        new("chorus_catch_up_streams_total", MetricKind.Counter, "", "Streams opened to fetch them."),
        new(
            "chorus_catch_up_failures_total", MetricKind.Counter, "",
            "Streams that ended without what they were opened for."),
        new("chorus_feed_batches_total", MetricKind.Counter, "", "Batches published on the feed."),
        new(
            "chorus_feed_records_skipped_total", MetricKind.Counter, "",
            "Records that the feed left out; subscribers fetch them."),
        new(
            "chorus_feed_watches_refused_total", MetricKind.Counter, "",
            "Subscriptions to keys refused because there were too many."),
        new("chorus_peer_messages_total", MetricKind.Counter, "", "Messages taken from other replicas."),
        new(
            "chorus_peer_messages_refused_total", MetricKind.Counter, "",
            "Messages from other replicas that contradict what the node knows."),
        new(
            "chorus_peer_messages_dropped_total", MetricKind.Counter, "",
            "Messages to other replicas that were lost before they left."),
        new(
            "chorus_peer_frames_malformed_total", MetricKind.Counter, "",
            "Messages from other replicas that cannot be read."),
        new(
            "chorus_peer_frames_foreign_total", MetricKind.Counter, "",
            "Messages of another cluster, or for another node."),
        new(
            "chorus_peer_frames_of_copies_total", MetricKind.Counter, "",
            "Messages from processes on a copy of a member's data."),
        new(
            "chorus_peer_frames_without_room_total", MetricKind.Counter, "",
            "Messages with entries for which the disk had no room."),
        new(
            "chorus_client_frames_malformed_total", MetricKind.Counter, "",
            "Messages from clients that cannot be read."),
        new(
            "chorus_client_frames_dropped_total", MetricKind.Counter, "",
            "Answers to clients that were lost before they left."),
        new(
            "chorus_connections_gone_total", MetricKind.Counter, "",
            "Incoming connections that ended before they greeted."),
        new(
            "chorus_connections_foreign_total", MetricKind.Counter, "",
            "Incoming connections refused because they do not speak ZeroMQ, or not with the right key."),
        new(
            "chorus_connections_not_taken_total", MetricKind.Counter, "",
            "Incoming connections that the system did not hand over, as when too many files are open."),
        new(
            "chorus_connections_cut_total", MetricKind.Counter, "",
            "Connections ended because too much waited on them."),
        new(
            "chorus_connections_replaced_total", MetricKind.Counter, "",
            "Connections replaced by one of the same name."),
        new("chorus_socket_messages_malformed_total", MetricKind.Counter, "", "Messages of an unknown shape."),
        new(
            "chorus_record_commands_total", MetricKind.Counter, "observer",
            "Commands that a Logger has recorded since its start."),
        new("chorus_follower_records_total", MetricKind.Counter, "observer", "Records taken."),
        new("chorus_follower_bytes_total", MetricKind.Counter, "observer", "Bytes of the records taken."),
        new(
            "chorus_follower_fetched_records_total", MetricKind.Counter, "observer",
            "Of the records taken, those fetched because the feed did not bring them."),
        new("chorus_follower_fetched_bytes_total", MetricKind.Counter, "observer", "Bytes of these records."),
        new("chorus_follower_fetches_total", MetricKind.Counter, "observer", "Fetches begun."),
        new(
            "chorus_follower_batches_old_total", MetricKind.Counter, "observer",
            "Batches of the feed that brought nothing new."),
        new(
            "chorus_follower_batches_dropped_total", MetricKind.Counter, "observer",
            "Batches of the feed that could not be kept until they were needed."),
        new(
            "chorus_follower_unsubscriptions_total", MetricKind.Counter, "observer",
            "Times that a Logger left the feed until it had caught up."),
        new(
            "chorus_follower_gaps_found_total", MetricKind.Counter, "observer",
            "Gaps in the feed, filled by a fetch."),
        new(
            "chorus_follower_messages_malformed_total", MetricKind.Counter, "observer",
            "Messages that are none of the feed."),
        new("chorus_follower_messages_foreign_total", MetricKind.Counter, "observer", "Messages of another cluster."),
        new(
            "chorus_follower_chains_wrong_total", MetricKind.Counter, "observer",
            "Times that a source had another log than the Logger."),
        new("chorus_follower_source_changes_total", MetricKind.Counter, "observer", "Times that a source was chosen."),
        new(
            "chorus_follower_failovers_total", MetricKind.Counter, "observer",
            "Times that a source was left because it was silent, behind or wrong."),
        new("process_cpu_seconds_total", MetricKind.Counter, "", "Processor time of the process."),
        new("chorus_disk_read_bytes_total", MetricKind.Counter, "", "Bytes that the process has read from disks."),
        new("chorus_disk_written_bytes_total", MetricKind.Counter, "", "Bytes that the process has written to disks."),
        new(
            "chorus_flush_duration_seconds", MetricKind.Histogram, "",
            "Time that the disk takes to make a batch of the log durable."),
        new(
            "chorus_commit_duration_seconds", MetricKind.Histogram, "",
            "Time from when the leader takes a command until it is committed."),
        new(
            "chorus_request_duration_seconds", MetricKind.Histogram, "",
            "Time from when a request is taken until its answer leaves."),
        new(
            "chorus_peer_round_trip_seconds", MetricKind.Histogram, "member",
            "Time that a member takes to answer a heartbeat of the leader."),
    ];

    private static readonly Dictionary<string, MetricFamily> ByName = Families.ToDictionary(family => family.Name);

    /// <summary>All of them.</summary>
    public static IReadOnlyList<MetricFamily> All => Families;

    /// <summary>The metric of a name; one that nobody has described yet is a counter without labels.</summary>
    public static MetricFamily Find(string name) => ByName.TryGetValue(name, out MetricFamily? family)
        ? family
        : new MetricFamily(name, MetricKind.Counter, "", name.Replace('_', ' ') + ".");
}
