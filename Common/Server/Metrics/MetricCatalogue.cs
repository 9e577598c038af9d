namespace Chorus.Common.Metrics;

/// <summary>
/// Every metric, as <c>docs/metrics.md</c> lists them. Names and limits stay as they are: dashboards, alerts and stored
/// data count on them.
/// </summary>
internal static class MetricCatalogue
{
    private static readonly MetricFamily[] Families =
    [
        new("chorus_info", MetricKind.Gauge, "id,cluster,version,zmq",
            "Always 1; the labels identify the program and its version."),
        new("chorus_ready", MetricKind.Gauge, "", "1 if /readyz would return 200."),
        new("chorus_finding", MetricKind.Gauge, "code,severity",
            "Findings of the server with this code; absent while there are none. A leader adds those of its members."),
        new("chorus_grants_digest", MetricKind.Gauge, "cluster_id,member,kind",
            "A hash of the keys, or of the tokens and signers, in force; equal where the same callers are admitted."),
        new("chorus_has_leader", MetricKind.Gauge, "", "1 if the node has a leader."),
        new("chorus_is_leader", MetricKind.Gauge, "", "1 if the node is the leader."),
        new("chorus_is_voter", MetricKind.Gauge, "", "1 if the node is a voter."),
        new("chorus_voters", MetricKind.Gauge, "", "Number of voters in the node's configuration."),
        new("chorus_term", MetricKind.Gauge, "", "Current Raft term."),
        new("chorus_election_timeout_seconds", MetricKind.Gauge, "",
            "Election timeout in force: -election, or a multiple of it after slow elections or late heartbeats."),
        new("chorus_commit_index", MetricKind.Gauge, "", "Highest log index known to be committed."),
        new("chorus_applied_index", MetricKind.Gauge, "", "Highest log index applied to the state."),
        new("chorus_last_index", MetricKind.Gauge, "", "Highest index in the log."),
        new("chorus_durable_index", MetricKind.Gauge, "", "Highest log index that is durable on disk."),
        new(
            "chorus_proposals_pending", MetricKind.Gauge, "",
            "Entries of the leader's log that are not committed yet."),
        new("chorus_sessions", MetricKind.Gauge, "", "Open client sessions."),
        new(
            "chorus_member_up", MetricKind.Gauge, "member,kind",
            "1 if the member has responded recently; reported by the leader."),
        new(
            "chorus_member_lag_entries", MetricKind.Gauge, "member,kind",
            "Replication lag of a member in entries; reported by the leader."),
        new(
            "chorus_member_lag_bytes", MetricKind.Gauge, "member,kind",
            "Replication lag of a member in bytes; reported by the leader."),
        new(
            "chorus_member_lag_seconds", MetricKind.Gauge, "member,kind",
            "Age of the oldest entry that a member lacks; reported by the leader."),
        new(
            "chorus_observer_lag_seconds", MetricKind.Gauge, "member",
            "Same as chorus_member_lag_seconds, for observers only."),
        new(
            "chorus_observer_lacks_messages", MetricKind.Gauge, "member",
            "At the leader: 1 while a Logger reports that it is behind with messages."),
        new(
            "chorus_observer_finding", MetricKind.Gauge, "member,code,severity",
            "At the leader: 1 for each finding that a Logger reports; absent while there are none."),
        new(
            "chorus_clock_ahead_seconds", MetricKind.Gauge, "",
            "How far the clock of the machine is ahead of the time in the log."),
        new(
            "chorus_command_versions_waiting", MetricKind.Gauge, "",
            "Command versions that this program supports, and that are not switched on yet."),
        new("chorus_disk_full", MetricKind.Gauge, "", "1 while the disk has no room for another log segment."),
        new("chorus_disk_hangs", MetricKind.Gauge, "", "1 while a call to one of the node's files does not return."),
        new("chorus_writes_blocked", MetricKind.Gauge, "", "1 while the leader refuses writes for lack of disk space."),
        new("chorus_state_bytes", MetricKind.Gauge, "", "Memory used by keys and values, as counted for the quota."),
        new("chorus_memory_quota_bytes", MetricKind.Gauge, "", "Smallest -maxmemory among the voters; 0: no quota."),
        new("chorus_memory_limit_bytes", MetricKind.Gauge, "", "Heap limit of the process."),
        new("chorus_buffer_bytes", MetricKind.Gauge, "", "Memory used by request bodies, responses and watch events."),
        new("chorus_buffer_budget_bytes", MetricKind.Gauge, "", "Limit of chorus_buffer_bytes."),
        new("chorus_buffer_refusals_total", MetricKind.Counter, "", "Buffers that were refused at that limit."),
        new("chorus_http_streams", MetricKind.Gauge, "", "Open watches, streams of messages and waiting requests."),
        new("chorus_http_streams_limit", MetricKind.Gauge, "", "Limit of chorus_http_streams."),
        new("chorus_http_ticket_streams", MetricKind.Gauge, "", "Streams with a ticket; up to 3/4 of the limit."),
        new("chorus_http_stream_refusals_total", MetricKind.Counter, "", "Streams refused or closed at a limit."),
        new("chorus_kafka_transactional_ids", MetricKind.Gauge, "", "Transactional ids that the cluster remembers."),
        new("chorus_kafka_transactions_open", MetricKind.Gauge, "", "Kafka transactions that have not ended."),
        new("chorus_kafka_transactions_staged_bytes", MetricKind.Gauge, "", "Memory that open transactions hold."),
        new("chorus_kafka_transactions_oldest_seconds", MetricKind.Gauge, "", "Age of the oldest open transaction."),
        new("chorus_kafka_transactions_committed_total", MetricKind.Counter, "", "Transactions that have committed."),
        new("chorus_kafka_transactions_aborted_total", MetricKind.Counter, "",
            "Transactions that were aborted by their producer, by its successor or by a timeout."),
        new("chorus_kafka_transactions_timed_out_total", MetricKind.Counter, "", "Transactions that have timed out."),
        new("chorus_kafka_transactions_refused_total", MetricKind.Counter, "",
            "Batches and offsets that were refused for the size of their transaction, or of all open ones."),
        new("chorus_kafka_limits_reached_total", MetricKind.Counter, "",
            "How often Kafka's clients have reached a limit that they share. The log and Client doctor name it."),
        new("chorus_tls_certificate_start_time_seconds", MetricKind.Gauge, "",
            "When the whole chain of -tls-cert became or becomes valid, in seconds since 1970."),
        new("chorus_tls_certificate_renewal_time_seconds", MetricKind.Gauge, "",
            "When a certificate in the chain of -tls-cert is due for renewal, in seconds since 1970."),
        new("chorus_tls_certificate_expiry_time_seconds", MetricKind.Gauge, "",
            "When the first certificate in the chain of -tls-cert expires, in seconds since 1970."),
        new("chorus_memory_quota_refusals_total", MetricKind.Counter, "", "Writes refused at the memory quota."),
        new("chorus_disk_full_transfers_total", MetricKind.Counter, "", "Leadership transfers caused by a full disk."),
        new("chorus_log_cuts_for_room_total", MetricKind.Counter, "",
            "Log truncations below -keep for lack of disk space."),
        new("chorus_disk_free_bytes", MetricKind.Gauge, "", "Free space on the data disk."),
        new("chorus_disk_size_bytes", MetricKind.Gauge, "", "Size of the data disk."),
        new(
            "chorus_loop_round_seconds_max", MetricKind.Gauge, "",
            "Longest iteration of the replication loop in the last 10 to 20 seconds."),
        new("chorus_uptime_seconds", MetricKind.Gauge, "", "Time since the node started."),
        new("chorus_topics", MetricKind.Gauge, "", "Number of topics."),
        new("chorus_topics_bytes", MetricKind.Gauge, "", "Bytes of the messages that all topics retain."),
        new("chorus_topics_linked_bytes", MetricKind.Gauge, "", "Bytes of large batches that were written only once."),
        new("chorus_topics_linked_waste_bytes", MetricKind.Gauge, "", "Other bytes in the segments of those batches."),
        new("chorus_topics_missing_bytes", MetricKind.Gauge, "", "Retained bytes that the node lacks and is fetching."),
        new("chorus_topics_fetched_files_total", MetricKind.Counter, "", "Message files completed from other nodes."),
        new("chorus_topics_disk_at_reserve", MetricKind.Gauge, "", "1 while the disk has no room for publishes."),
        new("chorus_timers", MetricKind.Gauge, "", "Timers of all topics."),
        new("chorus_timers_bytes", MetricKind.Gauge, "", "Memory of the timers, which counts against the quota."),
        new("chorus_topic_timers", MetricKind.Gauge, "topic", "Timers of a topic."),
        new("chorus_topic_timer_overdue_seconds", MetricKind.Gauge, "topic",
            "How long ago the most overdue timer of a topic should have fired; 0 except at the leader."),
        new("chorus_topic_bytes", MetricKind.Gauge, "topic", "Bytes that a topic retains."),
        new("chorus_topic_messages", MetricKind.Gauge, "topic", "Messages that a topic retains."),
        new("chorus_topic_published_total", MetricKind.Counter, "topic",
            "Messages published since the topic was created."),
        new("chorus_topic_uncompacted_bytes", MetricKind.Gauge, "topic",
            "Bytes of a compacted topic that no pass has covered yet."),
        new("chorus_topic_compaction_time_seconds", MetricKind.Gauge, "topic",
            "Unix time at which the last pass of a compacted topic ended; 0 before the first."),
        new("chorus_consumer_lag_messages", MetricKind.Gauge, "topic,consumer", "Readable messages not yet committed."),
        new("chorus_consumer_members", MetricKind.Gauge, "topic,consumer", "Running processes of an ordered consumer."),
        new("chorus_consumer_jobs", MetricKind.Gauge, "topic,consumer,state",
            "Jobs of a shared consumer: waiting, running, delayed for a retry, or dead and not replayed."),
        new("chorus_consumer_oldest_job_seconds", MetricKind.Gauge, "topic,consumer",
            "Age of the oldest unfinished job of a shared consumer; 0 if there is none."),
        new("chorus_consumer_finished_total", MetricKind.Counter, "topic,consumer",
            "Messages that the consumer has passed: done, given up, or skipped by a reset."),
        new("chorus_consumer_failed_attempts_total", MetricKind.Counter, "topic,consumer",
            "Jobs of a shared consumer that were released, lost their lease or died, in the records that this process "
                + "has applied."),
        new("chorus_consumer_dead_letters", MetricKind.Gauge, "topic,consumer",
            "Dead letters of a consumer of either kind that are not replayed."),
        new("chorus_consumer_dead_letter_time_seconds", MetricKind.Gauge, "topic,consumer",
            "Unix time of the consumer's last dead letter; 0 if all are replayed."),
        new("chorus_consumer_lost_messages_total", MetricKind.Counter, "topic,consumer",
            "Messages that retention removed before the consumer had committed them, and that it cannot get from a "
                + "Logger, in the records that this process has applied."),
        new("chorus_consumer_loss_time_seconds", MetricKind.Gauge, "topic,consumer",
            "Unix time at which the consumer last lost messages to retention; 0 if it has lost none."),
        new("chorus_consumer_stalled_seconds", MetricKind.Gauge, "topic,consumer",
            "For how long this node has seen the consumer finish nothing while messages were waiting."),
        new("chorus_consumer_paused", MetricKind.Gauge, "topic,consumer", "1 while the consumer is paused."),
        new("chorus_consumer_at_limit", MetricKind.Gauge, "topic,consumer",
            "1 while the consumer has filled its topic or its dead-letter topic, or has too many open jobs."),
        new("chorus_shard_slots", MetricKind.Gauge, "group", "Slots that the node's group of a sharded store serves."),
        new("chorus_shard_slots_wanted", MetricKind.Gauge, "group", "Slots that the group will serve after all moves."),
        new("chorus_shard_slots_left", MetricKind.Gauge, "", "Slots of the whole store that still have to move."),
        new("chorus_shard_map_version", MetricKind.Gauge, "", "Version of the node's copy of the shard map."),
        new("chorus_shard_decided_move", MetricKind.Gauge, "",
            "Number of the move that is switching over; 0 if none is."),
        new("chorus_shard_moves_obstructed", MetricKind.Gauge, "", "1 while the shard map names an obstacle to moves."),
        new("chorus_shard_misrouted_writes_total", MetricKind.Counter, "",
            "Logged writes for another group's slots; 0 unless there is a bug."),
        new("chorus_shard_spanning_refusals_total", MetricKind.Counter, "",
            "Writes refused because their keys and topics are in several slots."),
        new("chorus_record_live", MetricKind.Gauge, "observer", "1 while a Logger keeps up with log and messages."),
        new(
            "chorus_record_recording", MetricKind.Gauge, "observer",
            "0 if a Logger is not recording; its status gives the cause."),
        new("chorus_record_first_index", MetricKind.Gauge, "observer", "First entry that a Logger has on its disk."),
        new("chorus_record_last_index", MetricKind.Gauge, "observer", "Last entry that a Logger has on its disk."),
        new(
            "chorus_record_commit_index", MetricKind.Gauge, "observer",
            "Last entry that a Logger knows to be committed."),
        new(
            "chorus_record_lag_entries", MetricKind.Gauge, "observer",
            "Committed entries that a Logger has not recorded."),
        new("process_resident_memory_bytes", MetricKind.Gauge, "", "Resident memory of the process."),
        new("process_open_fds", MetricKind.Gauge, "", "Open files and connections of the process."),
        new("process_start_time_seconds", MetricKind.Gauge, "",
            "Start time of the process, in seconds since the Unix epoch."),
        new("chorus_requests_total", MetricKind.Counter, "", "Requests received from clients."),
        new("chorus_requests_refused_total", MetricKind.Counter, "reason", "Requests that failed."),
        new(
            "chorus_requests_overloaded_total", MetricKind.Counter, "",
            "Requests refused because too many were waiting."),
        new(
            "chorus_proposals_total", MetricKind.Counter, "",
            "Commands that the node has appended to the log as leader."),
        new(
            "chorus_proposals_failed_total", MetricKind.Counter, "",
            "Writes that a leader could not accept, or whose outcome is unknown."),
        new("chorus_applied_total", MetricKind.Counter, "", "Commands applied to the state."),
        new("chorus_reads_total", MetricKind.Counter, "", "Linearizable reads answered."),
        new("chorus_stale_reads_total", MetricKind.Counter, "", "Stale reads answered."),
        new(
            "chorus_session_commands_refused_total", MetricKind.Counter, "",
            "Committed session commands that had no effect; 0 unless there is a bug."),
        new(
            "chorus_leader_changes_total", MetricKind.Counter, "",
            "Leader changes seen by the node."),
        new("chorus_disk_batches_total", MetricKind.Counter, "", "Log batches flushed to disk."),
        new("chorus_log_written_bytes_total", MetricKind.Counter, "", "Bytes of the records written to the log."),
        new("chorus_log_cuts_total", MetricKind.Counter, "", "Log compactions, which remove the oldest entries."),
        new("chorus_snapshots_total", MetricKind.Counter, "", "Snapshots taken."),
        new(
            "chorus_snapshots_for_members_total", MetricKind.Counter, "",
            "Snapshots taken because a member needed one."),
        new(
            "chorus_catch_up_records_total", MetricKind.Counter, "",
            "Records fetched from other members because the node was far behind."),
        new("chorus_catch_up_bytes_total", MetricKind.Counter, "",
            "Bytes of the records fetched from other members."),
        new("chorus_catch_up_streams_total", MetricKind.Counter, "", "Streams opened to fetch records."),
        new(
            "chorus_catch_up_failures_total", MetricKind.Counter, "",
            "Fetch streams that failed."),
        new("chorus_feed_batches_total", MetricKind.Counter, "", "Batches published on the feed."),
        new(
            "chorus_feed_records_skipped_total", MetricKind.Counter, "",
            "Records that the feed left out; subscribers fetch them."),
        new(
            "chorus_feed_watches_refused_total", MetricKind.Counter, "",
            "Key subscriptions refused because there were too many."),
        new("chorus_peer_messages_total", MetricKind.Counter, "", "Messages received from other replicas."),
        new(
            "chorus_peer_messages_refused_total", MetricKind.Counter, "",
            "Messages from other replicas that contradict the node's state."),
        new(
            "chorus_peer_messages_dropped_total", MetricKind.Counter, "",
            "Messages to other replicas dropped before sending."),
        new(
            "chorus_peer_frames_malformed_total", MetricKind.Counter, "",
            "Malformed messages from other replicas."),
        new(
            "chorus_peer_frames_foreign_total", MetricKind.Counter, "",
            "Messages from another cluster, or for another node."),
        new(
            "chorus_peer_frames_of_copies_total", MetricKind.Counter, "",
            "Messages from processes on a copy of a member's data."),
        new(
            "chorus_peer_frames_without_room_total", MetricKind.Counter, "",
            "Messages with entries for which the disk had no room."),
        new(
            "chorus_client_frames_malformed_total", MetricKind.Counter, "",
            "Malformed messages from clients."),
        new(
            "chorus_client_frames_dropped_total", MetricKind.Counter, "",
            "Responses to clients dropped before sending."),
        new(
            "chorus_requests_relayed_total", MetricKind.Counter, "",
            "Requests passed on to a replica that their client cannot reach."),
        new(
            "chorus_connections_gone_total", MetricKind.Counter, "",
            "Incoming connections closed before the handshake completed."),
        new(
            "chorus_connections_foreign_total", MetricKind.Counter, "",
            "Incoming connections refused for a wrong protocol or CURVE key."),
        new(
            "chorus_connections_not_taken_total", MetricKind.Counter, "",
            "Incoming connections that could not be accepted, as when too many files are open."),
        new(
            "chorus_connections_cut_total", MetricKind.Counter, "",
            "Connections closed because they buffered too much data."),
        new(
            "chorus_connections_replaced_total", MetricKind.Counter, "",
            "Connections replaced by one with the same routing id."),
        new(
            "chorus_connections_forged_total", MetricKind.Counter, "",
            "Encrypted connections closed because a frame was changed, repeated or removed on its way."),
        new("chorus_socket_messages_malformed_total", MetricKind.Counter, "", "Messages with unexpected framing."),
        new(
            "chorus_record_commands_total", MetricKind.Counter, "observer",
            "Commands that a Logger has recorded since its start."),
        new("chorus_follower_records_total", MetricKind.Counter, "observer", "Records received."),
        new("chorus_follower_bytes_total", MetricKind.Counter, "observer", "Bytes of the records received."),
        new(
            "chorus_follower_fetched_records_total", MetricKind.Counter, "observer",
            "Records fetched because the feed did not deliver them."),
        new("chorus_follower_fetched_bytes_total", MetricKind.Counter, "observer", "Bytes of the records fetched."),
        new("chorus_follower_fetches_total", MetricKind.Counter, "observer", "Fetches started."),
        new(
            "chorus_follower_batches_old_total", MetricKind.Counter, "observer",
            "Feed batches with no new records."),
        new(
            "chorus_follower_batches_dropped_total", MetricKind.Counter, "observer",
            "Feed batches dropped before they could be used."),
        new(
            "chorus_follower_unsubscriptions_total", MetricKind.Counter, "observer",
            "Times that a Logger left the feed until it had caught up."),
        new(
            "chorus_follower_gaps_found_total", MetricKind.Counter, "observer",
            "Gaps in the feed, filled by a fetch."),
        new(
            "chorus_follower_messages_malformed_total", MetricKind.Counter, "observer",
            "Malformed messages on the feed."),
        new("chorus_follower_messages_foreign_total", MetricKind.Counter, "observer", "Messages from another cluster."),
        new(
            "chorus_follower_chains_wrong_total", MetricKind.Counter, "observer",
            "Times that a source's log differed from the Logger's."),
        new("chorus_follower_source_changes_total", MetricKind.Counter, "observer", "Times that a source was chosen."),
        new(
            "chorus_follower_failovers_total", MetricKind.Counter, "observer",
            "Times that a source was abandoned because it was silent, behind or wrong."),
        new(
            "chorus_logger_unaccepted_gap", MetricKind.Gauge, "observer",
            "1 while its log has a gap that no operator has accepted."),
        new("chorus_archive_bytes", MetricKind.Gauge, "observer", "Bytes of the messages that a Logger has archived."),
        new("chorus_archive_lag_messages", MetricKind.Gauge, "observer", "Messages that it has yet to copy."),
        new(
            "chorus_archive_lag_seconds", MetricKind.Gauge, "observer",
            "For how long it has lacked the oldest of those. 0 while it keeps up within five seconds."),
        new(
            "chorus_archive_first_copy", MetricKind.Gauge, "observer",
            "1 until it has the messages from before its start. Meanwhile that time counts from the start."),
        new(
            "chorus_archive_stalled_seconds", MetricKind.Gauge, "observer",
            "For how long it has been behind with messages without any progress."),
        new(
            "chorus_archive_history_messages", MetricKind.Gauge, "observer",
            "Messages that it or its bucket keeps, and that the replicas have removed."),
        new("chorus_archive_streaming", MetricKind.Gauge, "observer",
            "1 while its source streams messages to it. Otherwise it polls, which adds delay."),
        new(
            "chorus_archive_referenced_bytes_total", MetricKind.Counter, "observer",
            "Bytes of messages that it has taken from its own log, so that they crossed the link only once."),
        new(
            "chorus_archive_reference_failures_total", MetricKind.Counter, "observer",
            "Times that its log could not supply messages, so that they crossed the link twice for a while."),
        new(
            "chorus_archive_lost_messages_total", MetricKind.Counter, "observer",
            "Messages that were trimmed before it could copy them."),
        new(
            "chorus_archive_missing_messages", MetricKind.Gauge, "observer",
            "Messages that neither its files nor its bucket have, and that no operator has given up."),
        new("chorus_archive_damaged_files", MetricKind.Gauge, "observer", "Message files that are damaged or missing."),
        new(
            "chorus_archive_missed_topics_total", MetricKind.Counter, "observer",
            "Times that a deleted topic may have had messages that it could neither copy nor count."),
        new("chorus_archive_stopped", MetricKind.Gauge, "observer", "1 while it cannot store messages."),
        new(
            "chorus_bucket_lag_seconds", MetricKind.Gauge, "observer",
            "Age of the oldest write that cannot be restored from the bucket; 0 if all can."),
        new(
            "chorus_bucket_restorable_index", MetricKind.Gauge, "observer",
            "Last index that can be restored from the bucket with its messages; 0 if none is known."),
        new(
            "chorus_bucket_impaired", MetricKind.Gauge, "observer",
            "1 while uploads lag or fail, a base is overdue, or old messages cannot be read."),
        new(
            "chorus_bucket_refused", MetricKind.Gauge, "observer",
            "1 while the bucket has refused the Logger since its start."),
        new(
            "chorus_bucket_damaged_objects", MetricKind.Gauge, "observer",
            "Objects that readers or audits have found damaged, and that are not replaced."),
        new(
            "chorus_bucket_base_age_seconds", MetricKind.Gauge, "observer",
            "Time from the newest base in the bucket to the Logger's last record."),
        new("chorus_bucket_waiting_bytes", MetricKind.Gauge, "observer", "Bytes of message files that await upload."),
        new("chorus_bucket_requests_total", MetricKind.Counter, "observer", "Requests to the bucket."),
        new("chorus_bucket_errors_total", MetricKind.Counter, "observer", "Requests to the bucket that have failed."),
        new(
            "chorus_bucket_cache_misses_total", MetricKind.Counter, "observer",
            "Downloads of old messages for which a reader had to wait."),
        new("process_cpu_seconds_total", MetricKind.Counter, "", "CPU time of the process."),
        new("chorus_disk_read_bytes_total", MetricKind.Counter, "", "Bytes that the process has read from disks."),
        new("chorus_disk_written_bytes_total", MetricKind.Counter, "", "Bytes that the process has written to disks."),
        new(
            "chorus_flush_duration_seconds", MetricKind.Histogram, "",
            "Time to flush a log batch to disk."),
        new(
            "chorus_commit_duration_seconds", MetricKind.Histogram, "",
            "Time from when the leader accepts a command until it is committed."),
        new(
            "chorus_request_duration_seconds", MetricKind.Histogram, "",
            "Time from receiving a request to sending its response."),
        new(
            "chorus_peer_round_trip_seconds", MetricKind.Histogram, "member",
            "Round-trip time of the leader's heartbeat to a member."),
    ];

    private static readonly Dictionary<string, MetricFamily> ByName = Families.ToDictionary(family => family.Name);

    /// <summary>All of them.</summary>
    public static IReadOnlyList<MetricFamily> All => Families;

    /// <summary>The metric of a name; one that nobody has described yet is a counter without labels.</summary>
    public static MetricFamily Find(string name) => ByName.TryGetValue(name, out MetricFamily? family)
        ? family
        : new MetricFamily(name, MetricKind.Counter, "", name.Replace('_', ' ') + ".");
}
