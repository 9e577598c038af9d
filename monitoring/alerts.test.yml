# promtool test rules monitoring/alerts.test.yml. Each case lists all alerts that fire at a time.
rule_files: [alerts.yml]
tests:
  - name: all replicas go down
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x9 0+0x30'}
      - {series: 'up{job="chorus",instance="b"}', values: '1+0x9 0+0x30'}
      - {series: 'up{job="chorus",instance="c"}', values: '1+0x9 0+0x30'}
      - {series: 'chorus_is_voter{job="chorus",instance="a"}', values: '1+0x9 stale'}
      - {series: 'chorus_voters{job="chorus",instance="a"}', values: '1+0x9 stale'}
    promql_expr_test:
      - expr: &firing group by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []
      - {expr: *firing, eval_time: 13m, exp_samples: [
          {labels: '{alertname="ChorusAllDown",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: [
          {labels: '{alertname="ChorusAllDown",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusDown",severity="warning"}', value: 1}]}
  - name: all targets disappear
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x9 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 13m, exp_samples: [
          {labels: '{alertname="ChorusAllDown",severity="critical"}', value: 1}]}
  - name: one voter of three is down, then two
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'up{job="chorus",instance="b"}', values: '1+0x29 0+0x10'}
      - {series: 'up{job="chorus",instance="c"}', values: '0+0x40'}
      - {series: 'chorus_voters{job="chorus",instance="a"}', values: '3+0x40'}
      - {series: 'chorus_is_voter{job="chorus",instance="a"}', values: '1+0x40'}
      - {series: 'chorus_is_voter{job="chorus",instance="b"}', values: '1+0x29 stale'}
      - {series: 'chorus_has_leader{job="chorus",instance="a"}', values: '1+0x29 0+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 25m, exp_samples: [
          {labels: '{alertname="ChorusDown",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: [
          {labels: '{alertname="ChorusDown",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusTooFewMembers",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusNoLeader",severity="critical"}', value: 1}]}
  - name: only a learner is left
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_voters{job="chorus",instance="a"}', values: '3+0x10'}
      - {series: 'chorus_is_voter{job="chorus",instance="a"}', values: '0+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [
          {labels: '{alertname="ChorusTooFewMembers",severity="critical"}', value: 1}]}
  - name: a disk fills and stays full
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_disk_full{job="chorus",instance="a"}', values: '0+0x59 1+0x340'}
      - {series: 'chorus_disk_free_bytes{job="chorus",instance="a"}', values: '6001000000-100000000x59 1000000+0x340'}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: [
          {labels: '{alertname="ChorusDiskFillsUp",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 6h, exp_samples: [
          {labels: '{alertname="ChorusDiskFull",severity="critical"}', value: 1}]}
  - name: a disk stalls briefly, and later hangs
    interval: 30s
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x20'}
      - {series: 'chorus_disk_hangs{job="chorus",instance="a"}', values: '0 0 1 0+0x6 1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [
          {labels: '{alertname="ChorusDiskHangs",severity="critical"}', value: 1}]}
  - name: the state grows towards the memory quota
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_memory_quota_bytes{job="chorus",instance="a"}', values: '100+0x30'}
      - {series: 'chorus_state_bytes{job="chorus",instance="a"}', values: '50+0x9 85+0x9 96+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 18m, exp_samples: [
          {labels: '{alertname="ChorusMemoryQuotaNear",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 22m, exp_samples: [
          {labels: '{alertname="ChorusMemoryQuotaNear",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusMemoryQuotaReached",severity="critical"}', value: 1}]}
  - name: large writes are refused below 95 % of the memory quota
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_memory_quota_bytes{job="chorus",instance="a"}', values: '100+0x10'}
      - {series: 'chorus_state_bytes{job="chorus",instance="a"}', values: '70+0x10'}
      - {series: 'chorus_finding{job="chorus",instance="a",code="memory_quota_reached",severity="critical"}', values: '1x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: [
          {labels: '{alertname="ChorusMemoryQuotaReached",severity="critical"}', value: 1}]}
  - name: a consumer loses messages while the time in the log lags by two days
    interval: 1h
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x60'}
      - {series: 'chorus_clock_ahead_seconds{job="chorus",instance="a"}', values: '172800x60'}
      - {series: 'chorus_consumer_loss_time_seconds{job="chorus",instance="a",topic="t",consumer="c"}', values: '0x49 7200x10'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="ChorusUnreadMessagesRemoved"})', eval_time: 50h2m, exp_samples: [{labels: '{}', value: 1}]}
  - name: there is no memory quota
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_memory_quota_bytes{job="chorus",instance="a"}', values: '0+0x10'}
      - {series: 'chorus_state_bytes{job="chorus",instance="a"}', values: '96+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
  - name: disk and network are slow
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="0.8192"}', values: '0+0x40'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="1.6384"}', values: '0+60x40'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="+Inf"}', values: '0+60x40'}
      - {series: 'chorus_peer_round_trip_seconds_bucket{job="chorus",instance="a",le="0.2048"}', values: '0+0x40'}
      - {series: 'chorus_peer_round_trip_seconds_bucket{job="chorus",instance="a",le="0.4096"}', values: '0+60x40'}
      - {series: 'chorus_peer_round_trip_seconds_bucket{job="chorus",instance="a",le="+Inf"}', values: '0+60x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: [
          {labels: '{alertname="ChorusSlowFlushes",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusVerySlowFlushes",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusSlowMember",severity="warning"}', value: 1}]}
  - name: flushes take 150 ms
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="0.1024"}', values: '0+0x40'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="0.2048"}', values: '0+60x40'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="+Inf"}', values: '0+60x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="ChorusSlowFlushes",severity="warning"}', value: 1}]}
  - name: leaders change, writes fail and callers are refused
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_leader_changes_total{job="chorus",instance="a"}', values: '0+1x30'}
      - {series: 'chorus_proposals_failed_total{job="chorus",instance="a"}', values: '0+600x30'}
      - {series: 'chorus_connections_foreign_total{job="chorus",instance="a"}', values: '0+1x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 25m, exp_samples: [
          {labels: '{alertname="ChorusLeaderChanges",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusFailedProposals",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusGreetingRefused",severity="warning"}', value: 1}]}
  - name: a logger stops and a clock is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_observer_lag_seconds{job="chorus",instance="a"}', values: '0+60x20'}
      - {series: 'chorus_record_recording{job="chorus",instance="a"}', values: '1 0+0x20'}
      - {series: 'chorus_archive_damaged_files{job="chorus",instance="a"}', values: '0 1+0x20'}
      - {series: 'chorus_archive_stopped{job="chorus",instance="a"}', values: '0+0x20'}
      - {series: 'chorus_archive_missing_messages{job="chorus",instance="a"}', values: '0 9+0x20'}
      - {series: 'chorus_bucket_impaired{job="chorus",instance="a"}', values: '0 1+0x20'}
      - {series: 'chorus_clock_ahead_seconds{job="chorus",instance="a"}', values: '0 -2+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: [
          {labels: '{alertname="ChorusObserverLags",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusLoggerDoesNotRecord",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusArchiveImpaired",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusMessagesLost",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusBucketLags",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusClockDiffers",severity="warning"}', value: 1}]}
  - name: a logger has the log, and stays behind with messages
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_record_recording{job="chorus",instance="a"}', values: '1+0x20'}
      - {series: 'chorus_archive_lag_seconds{job="chorus",instance="a"}', values: '0+60x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: [
          {labels: '{alertname="ChorusArchiveLags",severity="warning"}', value: 1}]}
  - name: only the leader tells of a logger that stays behind with messages
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_observer_lacks_messages{job="chorus",instance="a",member="log0"}', values: '1+0x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 10m, exp_samples: [
          {labels: '{alertname="ChorusArchiveLags",severity="warning"}', value: 1}]}
  - name: moves of slots succeed, then one is stuck, and a write is misrouted
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_is_leader{job="chorus",instance="a"}', values: '1+0x40'}
      - {series: 'chorus_shard_decided_move{job="chorus",instance="a"}', values: '3+3x5 21+0x30'}
      - {series: 'chorus_shard_moves_obstructed{job="chorus",instance="a"}', values: '0+0x5 1+0x30'}
      - {series: 'chorus_shard_misrouted_writes_total{job="chorus",instance="a"}', values: '0+0x20 1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: [
          {labels: '{alertname="ChorusShardMoveStuck",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: [
          {labels: '{alertname="ChorusShardMoveStuck",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusShardMovesObstructed",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusShardMisroutedWrites",severity="critical"}', value: 1}]}
  - name: a repair of messages ends, another does not, and the disk reaches the reserve
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_topics_missing_bytes{job="chorus",instance="a"}', values: '900-90x10 4096+0x40'}
      - {series: 'chorus_topics_disk_at_reserve{job="chorus",instance="a"}', values: '0+0x30 1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - {expr: *firing, eval_time: 28m, exp_samples: [
          {labels: '{alertname="ChorusMessagesMissing",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: [
          {labels: '{alertname="ChorusMessagesMissing",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusNoRoomForMessages",severity="critical"}', value: 1}]}
  - name: one of two groups loses its majority, then its last replica
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_info{job="chorus",instance="a",cluster="g"}', values: '1+0x40'}
      - {series: 'chorus_is_voter{job="chorus",instance="a"}', values: '1+0x40'}
      - {series: 'chorus_voters{job="chorus",instance="a"}', values: '3+0x40'}
      - {series: 'chorus_shard_slots{job="chorus",instance="a",group="g"}', values: '512+0x40'}
      - {series: 'chorus_info{job="chorus",instance="b",cluster="g"}', values: '1+0x40'}
      - {series: 'chorus_is_voter{job="chorus",instance="b"}', values: '1+0x40'}
      - {series: 'chorus_voters{job="chorus",instance="b"}', values: '3+0x40'}
      - {series: 'chorus_shard_slots{job="chorus",instance="b",group="g"}', values: '512+0x40'}
      - {series: 'chorus_info{job="chorus",instance="c",cluster="h"}', values: '1+0x19 stale'}
      - {series: 'chorus_is_voter{job="chorus",instance="c"}', values: '1+0x19 stale'}
      - {series: 'chorus_voters{job="chorus",instance="c"}', values: '3+0x19 stale'}
      - {series: 'chorus_shard_slots{job="chorus",instance="c",group="h"}', values: '512+0x19 stale'}
      - {series: 'chorus_info{job="chorus",instance="d",cluster="h"}', values: '1+0x9 stale'}
      - {series: 'chorus_is_voter{job="chorus",instance="d"}', values: '1+0x9 stale'}
      - {series: 'chorus_voters{job="chorus",instance="d"}', values: '3+0x9 stale'}
      - {series: 'chorus_shard_slots{job="chorus",instance="d",group="h"}', values: '512+0x9 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 15m, exp_samples: [
          {labels: '{alertname="ChorusTooFewMembers",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: [
          {labels: '{alertname="ChorusShardSlotsNotServed",severity="critical"}', value: 1}]}
  - name: slots keep moving, and the source is always scraped after the target
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_shard_slots{job="chorus",instance="a",group="g"}', values: '1024-64x15'}
      - {series: 'chorus_shard_slots{job="chorus",instance="b",group="h"}', values: '0 0+64x14'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
  - name: a group that has left keeps an old map
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_shard_slots{job="chorus",instance="a",group="g"}', values: '1024+0x30'}
      - {series: 'chorus_shard_slots{job="chorus",instance="b",group="h"}', values: '0+0x30'}
      - {series: 'chorus_is_leader{job="chorus",instance="b"}', values: '1+0x30'}
      - {series: 'chorus_shard_decided_move{job="chorus",instance="b"}', values: '7+0x30'}
      - {series: 'chorus_shard_moves_obstructed{job="chorus",instance="b"}', values: '1+0x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 25m, exp_samples: []}
  - name: only a Logger in the same job is left
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '0+0x10'}
      - {series: 'up{job="chorus",instance="b",role="logger"}', values: '1+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [
          {labels: '{alertname="ChorusAllDown",severity="critical"}', value: 1}]}
  - name: a learner has no room for the state
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_is_voter{job="chorus",instance="a"}', values: '0+0x10'}
      - {series: 'chorus_memory_quota_bytes{job="chorus",instance="a"}', values: '100+0x10'}
      - {series: 'chorus_state_bytes{job="chorus",instance="a"}', values: '200+0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 8m, exp_samples: [
          {labels: '{alertname="ChorusMemoryQuotaNear",severity="warning"}', value: 1}]}
  - name: a certificate that lives for an hour is not renewed
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x60'}
      - {series: 'chorus_tls_certificate_start_time_seconds{job="chorus",instance="a"}', values: '0x60'}
      - {series: 'chorus_tls_certificate_renewal_time_seconds{job="chorus",instance="a"}', values: '2700x60'}
      - {series: 'chorus_tls_certificate_expiry_time_seconds{job="chorus",instance="a"}', values: '3600x60'}
    promql_expr_test:
      - {expr: *firing, eval_time: 44m, exp_samples: []}
      - {expr: *firing, eval_time: 50m, exp_samples: [
          {labels: '{alertname="ChorusCertificateExpires",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 56m, exp_samples: [
          {labels: '{alertname="ChorusCertificateExpires",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusCertificateInvalid",severity="critical"}', value: 1}]}

  - name: grants that differ within a cluster fire after ten minutes
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1x20'}
      - {series: 'chorus_grants_digest{cluster_id="x",member="a",kind="keys"}', values: '7x20'}
      - {series: 'chorus_grants_digest{cluster_id="x",member="b",kind="keys"}', values: '8x14 7x5'}
      - {series: 'chorus_grants_digest{cluster_id="x",member="a",kind="tokens"}', values: '5x20'}
      - {series: 'chorus_grants_digest{cluster_id="y",member="a",kind="keys"}', values: '9x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 12m, exp_samples: [
          {labels: '{alertname="ChorusGrantsDiffer",severity="notice"}', value: 1}]}
      - {expr: *firing, eval_time: 18m, exp_samples: []}

  - name: the jobs of a queue fail for over an hour, some die, and all are replayed while one replica is cut off
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x100'}
      - {series: 'chorus_consumer_stalled_seconds{job="chorus",instance="a",topic="jobs",consumer="mail"}', values: '0+60x79 0x20'}
      - {series: 'chorus_consumer_stalled_seconds{job="chorus",instance="b",topic="jobs",consumer="mail"}', values: '0+60x100'}
      - {series: 'chorus_ready{job="chorus",instance="b"}', values: '1x78 0x21'}
      - {series: 'chorus_consumer_oldest_job_seconds{job="chorus",instance="a",topic="jobs",consumer="mail"}', values: '0+60x79 0x20'}
      - {series: 'chorus_consumer_at_limit{job="chorus",instance="a",topic="jobs",consumer="mail"}', values: '0x54 1x24 0x20'}
      - {series: 'chorus_consumer_dead_letter_time_seconds{job="chorus",instance="a",topic="jobs",consumer="mail"}', values: '0x69 4200x19 0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: [
          {labels: '{alertname="ChorusConsumerStalled",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 65m, exp_samples: [
          {labels: '{alertname="ChorusConsumerStalled",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusOldJob",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusConsumerAtLimit",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 85m, exp_samples: [
          {labels: '{alertname="ChorusNewDeadLetters",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 95m, exp_samples: []}

  - name: retention overtakes a consumer once, and one replica has restarted since
    interval: 1h
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x30'}
      - {series: 'chorus_consumer_loss_time_seconds{job="chorus",instance="a",topic="orders",consumer="mail"}', values: '0x1 7000x28'}
      - {series: 'chorus_consumer_loss_time_seconds{job="chorus",instance="b",topic="orders",consumer="mail"}', values: '0x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 1h, exp_samples: []}
      - {expr: *firing, eval_time: 3h, exp_samples: [
          {labels: '{alertname="ChorusUnreadMessagesRemoved",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 27h, exp_samples: []}

  - name: a certificate nears its end, and its successor is not valid yet
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_tls_certificate_expiry_time_seconds{job="chorus",instance="a"}', values: '9000000x9 86400x9 7200x9 9000000x9'}
      - {series: 'chorus_tls_certificate_start_time_seconds{job="chorus",instance="a"}', values: '-9000000x29 3600x9'}
      - {series: 'chorus_tls_certificate_renewal_time_seconds{job="chorus",instance="a"}', values: '7790400x9 -1123200x9 -1202400x9 7790400x9'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 15m, exp_samples: [
          {labels: '{alertname="ChorusCertificateExpires",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 25m, exp_samples: [
          {labels: '{alertname="ChorusCertificateExpires",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusCertificateInvalid",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 35m, exp_samples: [
          {labels: '{alertname="ChorusCertificateInvalid",severity="critical"}', value: 1}]}

  - name: flushes take 52 ms and responses 103 ms, just above the bounds of their buckets
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x400'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="0.0512"}', values: '0+0x40'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="0.1024"}', values: '0+60x40'}
      - {series: 'chorus_flush_duration_seconds_bucket{job="chorus",instance="a",le="+Inf"}', values: '0+60x40'}
      - {series: 'chorus_peer_round_trip_seconds_bucket{job="chorus",instance="a",le="0.1024"}', values: '0+0x40'}
      - {series: 'chorus_peer_round_trip_seconds_bucket{job="chorus",instance="a",le="0.2048"}', values: '0+60x40'}
      - {series: 'chorus_peer_round_trip_seconds_bucket{job="chorus",instance="a",le="+Inf"}', values: '0+60x40'}
    promql_expr_test:
      - {expr: *firing, eval_time: 30m, exp_samples: []}

  - name: a queue is stalled, and one replica has just restarted
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x10'}
      - {series: 'chorus_consumer_stalled_seconds{job="chorus",instance="a",topic="jobs",consumer="mail"}', values: '4000+60x10'}
      - {series: 'chorus_consumer_stalled_seconds{job="chorus",instance="b",topic="jobs",consumer="mail"}', values: '0+60x10'}
      - {series: 'chorus_consumer_oldest_job_seconds{job="chorus",instance="a",topic="jobs",consumer="mail"}', values: '4000+60x10'}
      - {series: 'chorus_consumer_oldest_job_seconds{job="chorus",instance="b",topic="jobs",consumer="mail"}', values: '0x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [
          {labels: '{alertname="ChorusConsumerStalled",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusOldJob",severity="warning"}', value: 1}]}

  - name: a timer is overdue at the leader, and then fires
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x30'}
      - {series: 'chorus_topic_timer_overdue_seconds{job="chorus",instance="a",topic="mails"}', values: '0+60x10 0x10'}
      - {series: 'chorus_topic_timer_overdue_seconds{job="chorus",instance="b",topic="mails"}', values: '0x20'}
      - {series: 'chorus_finding{job="chorus",instance="a",code="timer_overdue",severity="warning"}', values: '1x10'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: [
          {labels: '{alertname="ChorusTimerOverdue",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 13m, exp_samples: []}

  - name: findings without an alert of their own fire that of their severity
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x30'}
      - {series: 'chorus_finding{job="chorus",instance="a",code="commits_hang",severity="critical"}', values: '1x30'}
      - {series: 'chorus_finding{job="chorus",instance="a",code="logger_down",severity="warning"}', values: '1x30'}
      - {series: 'chorus_finding{job="chorus",instance="a",code="memory_low",severity="notice"}', values: '1x30'}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: [
          {labels: '{alertname="ChorusCriticalFinding",severity="critical"}', value: 1}]}
      - {expr: *firing, eval_time: 20m, exp_samples: [
          {labels: '{alertname="ChorusCriticalFinding",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusWarningFinding",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusNoticeFinding",severity="notice"}', value: 1}]}

  - name: a full disk fires no second alert at a replica, and later one at a Logger
    interval: 1m
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x30'}
      - {series: 'chorus_info{job="chorus",instance="a"}', values: '1x30'}
      - {series: 'chorus_finding{job="chorus",instance="a",code="disk_full",severity="warning"}', values: '1x30'}
      - {series: 'chorus_finding{job="loggers",instance="b",code="disk_full",severity="warning"}', values: '_x10 1x20'}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: [
          {labels: '{alertname="ChorusWarningFinding",severity="warning"}', value: 1}]}

  - name: the findings of a Logger that is not scraped fire at the leader, also over an election
    interval: 30s
    input_series:
      - {series: 'up{job="chorus",instance="a"}', values: '1+0x50'}
      - {series: 'chorus_finding{job="chorus",instance="b",code="logger_impaired",severity="warning"}', values: '_x8 1x32 stale'}
      - {series: 'chorus_observer_finding{job="chorus",instance="a",member="log0",code="bucket_impaired",severity="warning"}', values: '1x5 stale'}
      - {series: 'chorus_observer_finding{job="chorus",instance="b",member="log0",code="bucket_impaired",severity="warning"}', values: '_x8 1x32 stale'}
      - {series: 'chorus_observer_finding{job="chorus",instance="b",member="log0",code="messages_lost",severity="critical"}', values: '_x8 1x32 stale'}
      - {series: 'chorus_observer_finding{job="chorus",instance="b",member="log0",code="bucket_damaged",severity="notice"}', values: '_x8 1x32 stale'}
    promql_expr_test:
      - {expr: *firing, eval_time: 6m, exp_samples: [
          {labels: '{alertname="ChorusLoggerWarning",severity="warning"}', value: 1}]}
      - {expr: *firing, eval_time: 20m, exp_samples: [
          {labels: '{alertname="ChorusLoggerCritical",severity="critical"}', value: 1},
          {labels: '{alertname="ChorusLoggerWarning",severity="warning"}', value: 1},
          {labels: '{alertname="ChorusLoggerNotice",severity="notice"}', value: 1}]}
      - {expr: *firing, eval_time: 23m, exp_samples: []}
