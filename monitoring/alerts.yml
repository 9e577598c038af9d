# Alerts for Prometheus: rule_files: [alerts.yml]. The job that scrapes the servers is called chorus, and has all
# groups of a sharded store. Label an instance of Logger with role="logger", or scrape it by a job of its own; see
# docs/monitoring.md.
groups:
  - name: chorus
    rules:
      # The other rules need a replica that still reports.
      - alert: ChorusAllDown
        expr: max by (job) (up{job="chorus",role!="logger"}) == 0 or absent(up{job="chorus",role!="logger"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No replica answers Prometheus
          description: Start the replicas. If they run, check the targets, token and certificate of the job chorus.
      # For each cluster, since a job may have several. If targets have a label cluster, ours is exported_cluster.
      - alert: ChorusTooFewMembers
        expr: |
          sum by (job, cluster, exported_cluster) (
            chorus_is_voter * on (job, instance) group_left (cluster, exported_cluster) chorus_info
            or on (job, instance) chorus_is_voter)
          <= max by (job, cluster, exported_cluster) (
            chorus_voters * on (job, instance) group_left (cluster, exported_cluster) chorus_info
            or on (job, instance) chorus_voters) / 2
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Fewer than a majority of the voters run in cluster {{ $labels.cluster }}"
          description: Writes stand still. Start the voters that are down.
      - alert: ChorusNoLeader
        expr: chorus_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader"
          description: A majority of the voters must run and reach each other. See Client status and Client doctor.
      - alert: ChorusLeaderChanges
        expr: increase(chorus_leader_changes_total[15m]) >= 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has seen {{ $value | humanize }} changes of the leader in 15 minutes"
          description: Look for slow disks, busy machines and a network that loses packets. See Client doctor.
      # The thresholds of these three are bounds of buckets. Between two bounds, a quantile is only a guess.
      - alert: ChorusSlowFlushes
        expr: histogram_quantile(0.99, rate(chorus_flush_duration_seconds_bucket[5m])) > 0.1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a flush (p99)"
          description: Every write waits for the disks of a majority. Give the log a faster disk, or one of its own.
      - alert: ChorusVerySlowFlushes
        expr: histogram_quantile(0.99, rate(chorus_flush_duration_seconds_bucket[5m])) > 0.8192
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a flush (p99)"
          description: If a majority is so slow, each write takes seconds. Check whether the disk is throttled or failing.
      - alert: ChorusSlowMember
        expr: histogram_quantile(0.99, rate(chorus_peer_round_trip_seconds_bucket[5m])) > 0.2048
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} answers the leader after {{ $value | humanizeDuration }} (p99)"
          description: Check the network between the two, and the load on both machines.
      - alert: ChorusFailedProposals
        expr: rate(chorus_proposals_failed_total[5m]) > 5
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} fails {{ $value | humanize }} writes a second"
          description: chorus_requests_refused_total names the reasons.
      - alert: ChorusDiskFillsUp
        expr: predict_linear(chorus_disk_free_bytes[4h], 4 * 3600) < 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full within four hours"
          description: Make room, or keep less log (-keep, -keepfor). A full disk refuses writes.
      - alert: ChorusDiskFull
        expr: chorus_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} is full"
          description: Make room, or enlarge the disk. Writes stop when a majority of the voters has no room.
      - alert: ChorusDiskHangs
        expr: chorus_disk_hangs == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} does not respond"
          description: See the node's log and the kernel's. Writes wait while the disks of a majority hang.
      - alert: ChorusMemoryQuotaNear
        expr: chorus_state_bytes / (chorus_memory_quota_bytes > 0) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The state of {{ $labels.instance }} takes {{ $value | humanizePercentage }} of the memory quota"
          description: Delete keys, or restart the replicas one by one with more memory or a higher -maxmemory.
      - alert: ChorusMemoryQuotaReached
        # Large writes are refused well below 95 %, which only the finding shows.
        expr: |
          (chorus_state_bytes / (chorus_memory_quota_bytes > 0) > 0.95 unless chorus_is_voter == 0)
          or (chorus_state_bytes / (chorus_memory_quota_bytes > 0)
            and on (job, instance) chorus_finding{code="memory_quota_reached"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The state of {{ $labels.instance }} takes {{ $value | humanizePercentage }} of the memory quota"
          description: At the quota, writes that grow the state are refused. Delete keys, or raise -maxmemory.
      - alert: ChorusMessagesMissing
        expr: chorus_topics_missing_bytes > 0
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lacked messages for 15 minutes, now {{ $value | humanize1024 }}B"
          description: It fetches them from members and Loggers; start those that are down. Its log names the files.
      - alert: ChorusNoRoomForMessages
        expr: chorus_topics_disk_at_reserve == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.instance }} has no room for messages"
          description: It refuses publishes while it leads. Trim or delete a topic, lower its size, or enlarge the disk.
      # A group that is down reports nothing, but its slots are missing from the sum. The range covers moves between
      # the scrapes of source and target.
      - alert: ChorusShardSlotsNotServed
        expr: 1024 - sum by (job) (max by (job, group, exported_group) (max_over_time(chorus_shard_slots[2m]))) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No replica that answers Prometheus serves {{ $value }} of the 1,024 slots"
          description: >-
            Client shards status names the group that is down, or that needs a rebind. If all groups serve, add the
            missing ones to the job.
      # A group without slots may have left or been replaced, and then keeps the last map that it got.
      - alert: ChorusShardMoveStuck
        expr: >-
          chorus_shard_decided_move > 0 and chorus_shard_decided_move == chorus_shard_decided_move offset 1m
          and chorus_is_leader == 1 unless on (job, instance) chorus_shard_slots == 0
        labels: {severity: critical}
        annotations:
          summary: "A move of slots has been switching over for a minute, as seen by {{ $labels.instance }}"
          description: Its slots may not be served. Client shards status names the group that must return.
      # Each new attempt clears the obstacle for a moment.
      - alert: ChorusShardMovesObstructed
        expr: >-
          max_over_time(chorus_shard_moves_obstructed[2m]) == 1
          and chorus_is_leader == 1 unless on (job, instance) chorus_shard_slots == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Slots cannot move, as seen by {{ $labels.instance }}"
          description: Client shards status names the obstacle.
      - alert: ChorusShardMisroutedWrites
        expr: chorus_shard_misrouted_writes_total > 0
        labels: {severity: critical}
        annotations:
          summary: "The log of {{ $labels.instance }} has writes for the slots of another group"
          description: They were not applied, but subscribers may have taken them for changes. Keep the log, and report it.
      - alert: ChorusDown
        expr: up{job="chorus"} == 0
        for: 20m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is down"
          description: Start it again with the same command line, or replace it. If it has left, remove the target.
      - alert: ChorusObserverLags
        expr: chorus_observer_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.member }} is {{ $value | humanizeDuration }} behind"
          description: See Client status. If it stays behind, it cannot keep up with the writes.
      # The leader exports the findings of its Loggers. These alerts last through an election.
      - alert: ChorusLoggerCritical
        expr: max without (instance) (max_over_time(chorus_observer_finding{severity="critical"}[1m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The Logger {{ $labels.member }} reports {{ $labels.code }}"
          description: Client status names the cause and the cure.
      - alert: ChorusLoggerWarning
        expr: max without (instance) (max_over_time(chorus_observer_finding{severity="warning"}[1m]))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The Logger {{ $labels.member }} reports {{ $labels.code }}"
          description: Client status names the cause and the cure.
      - alert: ChorusLoggerNotice
        expr: max without (instance) (max_over_time(chorus_observer_finding{severity="notice"}[1m]))
        for: 15m
        labels: {severity: notice}
        annotations:
          summary: "The Logger {{ $labels.member }} reports {{ $labels.code }}"
          description: Client status names the cause and the cure.
      # The next five alerts need the metrics of the Loggers themselves.
      - alert: ChorusArchiveLags
        # Prometheus may not reach a Logger off site, so the leader's word counts too.
        expr: >-
          (chorus_archive_lag_seconds > 30 unless chorus_record_recording == 0)
          or on (job, observer) label_replace(chorus_observer_lacks_messages == 1, "observer", "$1", "member", "(.*)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.observer }} is behind with messages"
          description: See Client status. Until it has them, it may be unable to restore the cluster. If it stays behind, its link or disk is too slow.
      - alert: ChorusLoggerDoesNotRecord
        expr: chorus_record_recording == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.observer }} does not record"
          description: Client status names the cause. Fix it before the replicas remove the records that it needs.
      - alert: ChorusArchiveImpaired
        expr: chorus_archive_damaged_files + chorus_archive_stopped > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.observer }} lacks message files, or cannot store messages"
          description: Client status names the cause. Fix it before the replicas trim the messages.
      - alert: ChorusMessagesLost
        expr: chorus_archive_missing_messages > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.observer }} has lost messages"
          description: Client status names them. Start a Logger that has them, put the bucket's objects back, or give them up with Client topic accept-loss.
      - alert: ChorusBucketLags
        expr: chorus_bucket_impaired > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.observer }} has trouble with its bucket"
          description: Client status names the cause. Until it is fixed, a restore may lack the newest writes, the Logger's disk may fill, and readers of old messages may wait.
      # Every replica reports the consumers. Client doctor and the console have the same thresholds.
      # These two times are those of the log, which can lag behind the clock by days.
      - alert: ChorusNewDeadLetters
        expr: |
          max by (job, topic, consumer) (
            (chorus_consumer_dead_letter_time_seconds > 0) + on (job, instance) group_left () chorus_clock_ahead_seconds
            or chorus_consumer_dead_letter_time_seconds > 0) > time() - 24 * 3600
        labels: {severity: warning}
        annotations:
          summary: "Consumer {{ $labels.consumer }} of topic {{ $labels.topic }} has new dead letters"
          description: Client consumer jobs with -state dead shows their errors, and Client doctor prints the command that replays them.
      - alert: ChorusUnreadMessagesRemoved
        expr: |
          max by (job, topic, consumer) (
            (chorus_consumer_loss_time_seconds > 0) + on (job, instance) group_left () chorus_clock_ahead_seconds
            or chorus_consumer_loss_time_seconds > 0) > time() - 24 * 3600
        labels: {severity: critical}
        annotations:
          summary: "Retention has removed messages that consumer {{ $labels.consumer }} of topic {{ $labels.topic }} had not read"
          description: Raise the topic's limits or run a Logger, or delete the consumer if it is not used. Client doctor counts the messages.
      # A replica that is cut off sees no progress either, and one that has restarted counts from 0.
      - alert: ChorusOldJob
        expr: max by (job, topic, consumer) (chorus_consumer_oldest_job_seconds unless on (job, instance) chorus_ready == 0) >= 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A job of consumer {{ $labels.consumer }} of topic {{ $labels.topic }} is {{ $value | humanizeDuration }} old"
          description: The topic keeps all later messages. Client consumer jobs shows whether the job keeps failing.
      - alert: ChorusTimerOverdue
        expr: max by (job, topic) (chorus_topic_timer_overdue_seconds) >= 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A timer of topic {{ $labels.topic }} is {{ $value | humanizeDuration }} overdue"
          description: It is kept, and fires when the cause is gone. Client doctor names the timer and the cause.
      - alert: ChorusConsumerStalled
        expr: max by (job, topic, consumer) (chorus_consumer_stalled_seconds unless on (job, instance) chorus_ready == 0) >= 900
        labels: {severity: warning}
        annotations:
          summary: "Consumer {{ $labels.consumer }} of topic {{ $labels.topic }} finishes nothing, although messages wait"
          description: Client doctor names a message that holds it up. Otherwise start its processes, or delete the consumer if it is not used.
      - alert: ChorusConsumerAtLimit
        expr: max by (job, topic, consumer) (chorus_consumer_at_limit) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "A limit stops consumer {{ $labels.consumer }} of topic {{ $labels.topic }}, or that topic's producers"
          description: Client doctor names the limit, the job and the cure.
      - alert: ChorusClockDiffers
        expr: chorus_clock_ahead_seconds < -1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The time in the log is ahead of the clock of {{ $labels.instance }}"
          description: >-
            Check the clocks of all members. If they are right, one was wrong earlier, and the log corrects itself by
            15 s a minute.
      - alert: ChorusCertificateExpires
        expr: chorus_tls_certificate_renewal_time_seconds < time()
        labels: {severity: warning}
        annotations:
          summary: "A certificate in the TLS chain of {{ $labels.instance }} expires soon"
          description: Client doctor names it. Replace it in the file of -tls-cert; the server needs no restart.
      # Before the expiry, because Prometheus itself refuses the certificate afterwards.
      - alert: ChorusCertificateInvalid
        expr: >-
          chorus_tls_certificate_expiry_time_seconds - time() < clamp_max(
            (chorus_tls_certificate_expiry_time_seconds - chorus_tls_certificate_start_time_seconds) / 8, 6 * 3600)
          or chorus_tls_certificate_start_time_seconds > time()
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A certificate in the TLS chain of {{ $labels.instance }} is not valid, or is about to expire"
          description: Client doctor names it. Replace it, or if it is not valid yet, check the clocks.
      - alert: ChorusGreetingRefused
        expr: increase(chorus_connections_foreign_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses connections"
          description: A caller uses a wrong CURVE key, or does not speak ZeroMQ. The log of the node names the address.
      - alert: ChorusGrantsDiffer
        expr: max by (cluster_id, kind) (chorus_grants_digest) != min by (cluster_id, kind) (chorus_grants_digest)
        for: 10m
        labels: {severity: notice}
        annotations:
          summary: "The servers of cluster {{ $labels.cluster_id }} trust different {{ $labels.kind }}"
          description: A revoked caller may still be admitted. Client doctor names the servers and the callers.
      # One alert for each severity covers the findings that have no alert above. The alerts for disks read metrics
      # that only replicas have, so these rules also cover the disks of servers without chorus_info: the Loggers.
      - alert: ChorusCriticalFinding
        expr: |
          chorus_finding{severity="critical",
            code!~"memory_quota_reached|publishes_refused|group_not_bound|messages_lost|consumer_losing_messages|consumer_at_limit|certificate_invalid"}
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}"
          description: Client doctor names the cause and the cure.
      - alert: ChorusWarningFinding
        expr: |
          chorus_finding{severity="warning",
            code!~"disk_full|disk_hangs|leader_unknown|messages_missing|no_room_for_messages|logger_impaired|logger_not_recording|logger_behind|archive_stopped|archive_damaged|bucket_impaired|partition_held|timer_overdue"}
          or (chorus_finding{code=~"disk_full|disk_hangs"} unless on (job, instance) chorus_info)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}"
          description: Client doctor names the cause and the cure.
      - alert: ChorusNoticeFinding
        expr: |
          chorus_finding{severity="notice",
            code!~"memory_quota_near|disk_slow|link_slow|certificate_expires|consumer_lost_messages|consumer_stalled|old_job|dead_letters"}
          or (chorus_finding{code=~"disk_slow"} unless on (job, instance) chorus_info)
        for: 15m
        labels: {severity: notice}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $labels.code }}"
          description: Client doctor names the cause and the cure.
