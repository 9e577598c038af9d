using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>
/// Every kind of finding, as <c>docs/findings.md</c> lists them. Within a severity, causes come before their effects.
/// </summary>
internal static class FindingCatalogue
{
    // Filled by the initializers below, in their order.
    private static readonly List<FindingKind> Kinds = [];

    public static readonly FindingKind StatesDiffer = Add(new(
        "states_differ", Severity.Critical, FindingSource.Comparison, "Replicas hold different states.",
        "Two replicas have applied the same entries, and their digests differ. `status` fails even without "
            + "`-check`."));

    public static readonly FindingKind ClusterFenced = Add(new(
        "cluster_fenced", Severity.Critical, FindingSource.Server, "This cluster is no longer part of its store.",
        "A rebind has replaced this cluster, so it never serves again.")
    {
        ReadyCheck = ReadyChecks.Member,
    });

    public static readonly FindingKind NoMajority = Add(new(
        "no_majority", Severity.Critical, FindingSource.Comparison, "Writes are blocked: too few voters answer.",
        "There is no leader, and fewer than a majority of the voters respond.")
    {
        Alert = "ChorusTooFewMembers",
    });

    public static readonly FindingKind NoLeader = Add(new(
        "no_leader", Severity.Critical, FindingSource.Comparison, "There is no leader.",
        "A majority of the voters responds, but none of them leads. An election takes about a second; if this "
            + "lasts, the voters cannot reach each other.")
    {
        Alert = "ChorusNoLeader",
    });

    public static readonly FindingKind WritesRefused = Add(new(
        "writes_refused", Severity.Critical, FindingSource.Server, "Writes are refused: disks are full.",
        "The disk of the leader is full and no other voter can take over, or no majority has room.")
    {
        ReadyCheck = ReadyChecks.Writes,
    });

    public static readonly FindingKind ClocksUnconfirmed = Add(new(
        "clocks_unconfirmed", Severity.Critical, FindingSource.Server,
        "Publishes are refused: the clocks are far ahead of the log.",
        "The clocks of a majority are over an hour ahead of the time in the log. The cluster does not follow them by "
            + "itself, because keys would expire or timers fire, or because the step exceeds 30 days."));

    public static readonly FindingKind LeaderStalled = Add(new(
        "leader_stalled", Severity.Critical, FindingSource.Server, "Writes are blocked: the leader is stalled.",
        "The disk of the leader hangs, or the leader has not applied committed writes for 5 seconds."));

    public static readonly FindingKind CommitsHang = Add(new(
        "commits_hang", Severity.Critical, FindingSource.Server, "Writes are blocked: no majority stores them.",
        "Writes are waiting, and none has been committed for 10 seconds.")
    {
        ReadyCheck = ReadyChecks.Writes,
    });

    public static readonly FindingKind MemoryQuotaReached = Add(new(
        "memory_quota_reached", Severity.Critical, FindingSource.Server, "The memory quota is reached.",
        "The state takes 95 % of the smallest quota among the voters, or the leader has refused a write for "
            + "it within 30 seconds. Deletes still work.")
    {
        HoldsWait = false,
        Alert = "ChorusMemoryQuotaReached",
    });

    public static readonly FindingKind PublishesRefused = Add(new(
        "publishes_refused", Severity.Critical, FindingSource.Server, "Publishes are refused: the disk is full.",
        "The disk of the leader has no room for messages. Keys can still be written.")
    {
        Alert = "ChorusNoRoomForMessages",
    });

    public static readonly FindingKind GroupNotBound = Add(new(
        "group_not_bound", Severity.Critical, FindingSource.Server, "A restored group serves nothing yet.",
        "A group of a sharded store was restored, and `shards rebind` has not ended.")
    {
        HoldsWait = false,
        Alert = "ChorusShardSlotsNotServed",
    });

    public static readonly FindingKind GroupDown = Add(new(
        "group_down", Severity.Critical, FindingSource.ShardMap, "A group of the store is down.",
        "A group of a sharded store does not serve reads, so its keys and topics are unavailable.")
    {
        Alert = "ChorusShardSlotsNotServed",
    });

    public static readonly FindingKind GroupNotWriting = Add(new(
        "group_not_writing", Severity.Critical, FindingSource.ShardMap, "A group of the store cannot store writes.",
        "The leader of a group has a critical finding. Views that reach the members of that group show their "
            + "findings instead.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind MoveStuck = Add(new(
        "move_stuck", Severity.Critical, FindingSource.ShardMap, "Slots are not served: their move is stuck.",
        "A move of slots is switching over, and cannot end.")
    {
        Alert = "ChorusShardMoveStuck",
    });

    public static readonly FindingKind MessagesLost = Add(new(
        "messages_lost", Severity.Critical, FindingSource.Server, "A Logger has lost messages.",
        "Neither the Logger nor its bucket has some messages, and no operator has given them up.")
    {
        Alert = "ChorusMessagesLost",
    });

    public static readonly FindingKind TopicLosingKeys = Add(new(
        "topic_losing_keys", Severity.Critical, FindingSource.Server, "A compacted topic is losing keys.",
        "The newest values in a compacted topic exceed its size limit, which removes the keys that were written "
            + "longest ago.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind TopicRefused = Add(new(
        "topic_refused", Severity.Critical, FindingSource.Server, "Publishes to a topic are refused.",
        "A large topic has no size limit, and only a tenth of the leader's disk is left. Small topics and those with "
            + "a size go on.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind ConsumerLosingMessages = Add(new(
        "consumer_losing_messages", Severity.Critical, FindingSource.Server, "A consumer is losing messages.",
        "Within the last 30 seconds, retention has removed messages that a consumer had not read and cannot "
            + "get from a Logger.")
    {
        HoldsWait = false,
        Alert = "ChorusUnreadMessagesRemoved",
    });

    public static readonly FindingKind ConsumerAtLimit = Add(new(
        "consumer_at_limit", Severity.Critical, FindingSource.Server, "A limit stops a consumer or its producers.",
        "A consumer has filled its topic or its dead-letter topic, or has too many open or held-up jobs.")
    {
        HoldsWait = false,
        Alert = "ChorusConsumerAtLimit",
    });

    public static readonly FindingKind CertificateInvalid = Add(new(
        "certificate_invalid", Severity.Critical, FindingSource.Server, "A TLS certificate is not valid.",
        "A certificate has expired or is not valid yet, so connections to the HTTP, memcached and Kafka ports "
            + "of that server fail.")
    {
        HoldsWait = false,
        Alert = "ChorusCertificateInvalid",
    });

    public static readonly FindingKind OtherClusterCalls = Add(new(
        "other_cluster_calls", Severity.Warning, FindingSource.Server, "Nodes of another cluster call a replica.",
        "Within the last hour, a node with the data of another cluster has taken a replica for one of its members. "
            + "That replica may have started without its volume, and founded an empty cluster.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind ConnectionsRefused = Add(new(
        "connections_refused", Severity.Warning, FindingSource.Server, "A server has too many connections.",
        "A replica or Logger has only its reserve of file descriptors left, or has closed a connection for that "
            + "within 30 seconds. Established clients go on.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind StreamsRefused = Add(new(
        "streams_refused", Severity.Warning, FindingSource.Server, "A server has too many streams.",
        "Within 30 seconds, a replica or Logger was at its limit of HTTP streams, and has refused one. Further "
            + "streams of a ticket that already has some do not count.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind CertificateNotReloaded = Add(new(
        "certificate_not_reloaded", Severity.Warning, FindingSource.Server, "A server cannot load its TLS files.",
        "The TLS files of a replica or Logger have changed and cannot be used. It goes on with the previous ones, but "
            + "would not start again.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind VoterDown = Add(new(
        "voter_down", Severity.Warning, FindingSource.Comparison, "A voter does not answer.",
        "A voter does not respond to the machine that asks.")
    {
        Alert = "ChorusDown",
    });

    public static readonly FindingKind LearnerDown = Add(new(
        "learner_down", Severity.Warning, FindingSource.Comparison, "A learner does not answer.",
        "A learner or non-voter does not respond to the machine that asks.")
    {
        Alert = "ChorusDown",
    });

    public static readonly FindingKind ServerDown = Add(new(
        "server_down", Severity.Warning, FindingSource.Comparison, "A server does not answer.",
        "A server that was named with `-only` or `-recov` does not respond.")
    {
        Alert = "ChorusDown",
    });

    public static readonly FindingKind DiskFull = Add(new(
        "disk_full", Severity.Warning, FindingSource.Server, "A disk is full.",
        "A replica or Logger has no room for the next file of its log.")
    {
        Alert = "ChorusDiskFull",
    });

    public static readonly FindingKind DiskHangs = Add(new(
        "disk_hangs", Severity.Warning, FindingSource.Server, "A disk does not respond.",
        "A call to a file has not returned for 5 seconds at a replica, or for 10 seconds at a Logger. A leader "
            + "hands over to a voter whose disk works.")
    {
        ReadyCheck = ReadyChecks.Writes,
        Alert = "ChorusDiskHangs",
    });

    public static readonly FindingKind LogUnderRepair = Add(new(
        "log_under_repair", Severity.Warning, FindingSource.Server, "A replica takes no part.",
        "A replica has lost entries and does not vote until it has them again, or the cluster has removed it.")
    {
        ReadyCheck = ReadyChecks.Data,
    });

    public static readonly FindingKind NotAMember = Add(new(
        "not_a_member", Severity.Warning, FindingSource.Server, "A replica is not a member.",
        "The configuration that a replica knows does not name it: it is joining, or was removed.")
    {
        ReadyCheck = ReadyChecks.Member,
    });

    public static readonly FindingKind VoterNotReplicating = Add(new(
        "voter_not_replicating", Severity.Warning, FindingSource.Server, "A voter stores no writes.",
        "The leader has not heard a voter for 2.5 seconds, the voter has stored none of the waiting entries "
            + "for 10 seconds, or it is 30 seconds behind. It does not count towards a majority, even if it "
            + "responds to you."));

    public static readonly FindingKind LearnerNotReplicating = Add(new(
        "learner_not_replicating", Severity.Warning, FindingSource.Server, "A learner gets no writes.",
        "The leader has not heard a learner or non-voter for 2.5 seconds, so its data is getting stale."));

    public static readonly FindingKind LeaderUnknown = Add(new(
        "leader_unknown", Severity.Warning, FindingSource.Server, "A replica knows no leader.",
        "A replica has known no leader for 5 seconds. Reads and writes fail there.")
    {
        ReadyCheck = ReadyChecks.Leader,
        Alert = "ChorusNoLeader",
    });

    public static readonly FindingKind NotHeardByLeader = Add(new(
        "not_heard_by_leader", Severity.Warning, FindingSource.Server, "The leader does not hear a replica.",
        "A replica hears the leader, but the leader has told it twice that no response arrives. Reads and "
            + "writes fail there.")
    {
        ReadyCheck = ReadyChecks.Leader,
    });

    public static readonly FindingKind LinkBroken = Add(new(
        "link_broken", Severity.Warning, FindingSource.Comparison, "Not all voters can reach each other.",
        "A voter has not heard another one for 2.5 seconds, although both run. The next election may fail."));

    public static readonly FindingKind ReplicaStarting = Add(new(
        "replica_starting", Severity.Warning, FindingSource.Server, "A replica is still starting.",
        "A replica has not yet applied what was committed when it started.")
    {
        ReadyCheck = ReadyChecks.Applied,
    });

    public static readonly FindingKind ReadsStalled = Add(new(
        "reads_stalled", Severity.Warning, FindingSource.Server, "A replica is out of date.",
        "A replica has applied none of the committed writes for 5 seconds, or its disk is too full to follow. "
            + "Linearizable reads wait or fail there.")
    {
        ReadyCheck = ReadyChecks.Reads,
    });

    public static readonly FindingKind MessagesMissing = Add(new(
        "messages_missing", Severity.Warning, FindingSource.Server, "A replica lacks messages.",
        "Message files of a replica are damaged or missing. It fetches them from other members and Loggers.")
    {
        Alert = "ChorusMessagesMissing",
    });

    public static readonly FindingKind NoRoomForMessages = Add(new(
        "no_room_for_messages", Severity.Warning, FindingSource.Server, "A disk has no room for messages.",
        "The disk of a replica is at its reserve. It refuses publishes while it leads.")
    {
        Alert = "ChorusNoRoomForMessages",
    });

    public static readonly FindingKind LoggerDown = Add(new(
        "logger_down", Severity.Warning, FindingSource.Server, "A Logger does not answer.",
        "The leader has had no report from a Logger for 2.5 seconds. Its backup is getting old."));

    public static readonly FindingKind LoggerImpaired = Add(new(
        "logger_impaired", Severity.Warning, FindingSource.Server, "A Logger reports a problem.",
        "A Logger has told the leader of a warning or a critical finding, such as `bucket_impaired`. Views that reach "
            + "the Logger show that finding instead.")
    {
        HoldsWait = false,
        Alert = "ChorusLoggerWarning",
    });

    public static readonly FindingKind LoggerNotRecording = Add(new(
        "logger_not_recording", Severity.Warning, FindingSource.Server, "A Logger does not record.",
        "A Logger runs, but does not store the log. The finding names its state and the cause.")
    {
        ReadyCheck = ReadyChecks.Logger,
        Alert = "ChorusLoggerDoesNotRecord",
    });

    public static readonly FindingKind LoggerMissesShards = Add(new(
        "logger_misses_shards", Severity.Warning, FindingSource.Server, "A Logger misses a shard.",
        "A Logger does not record every shard of its store, and was not started with `-shards=false`."));

    public static readonly FindingKind LoggerGap = Add(new(
        "logger_gap", Severity.Warning, FindingSource.Server, "A Logger's log has a gap.",
        "The replicas had removed records before a Logger got them, so it has begun a new log. No operator has "
            + "accepted that yet.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind LoggerBehind = Add(new(
        "logger_behind", Severity.Warning, FindingSource.Server, "A Logger is behind.",
        "A Logger is over 30 seconds behind the leader. To wait for it, use `wait -lag`.")
    {
        HoldsWait = false,
        Alert = "ChorusObserverLags",
    });

    public static readonly FindingKind ArchiveStopped = Add(new(
        "archive_stopped", Severity.Warning, FindingSource.Server, "A Logger does not archive messages.",
        "A Logger cannot fetch or store message files.")
    {
        Alert = "ChorusArchiveImpaired",
    });

    public static readonly FindingKind ArchiveStalled = Add(new(
        "archive_stalled", Severity.Warning, FindingSource.Server, "A Logger makes no progress with messages.",
        "A Logger records the log, but for a minute it has copied none of the oldest messages that it lacks, or has "
            + "not heard which ones those are.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind ArchiveDamaged = Add(new(
        "archive_damaged", Severity.Warning, FindingSource.Server, "A Logger lacks message files.",
        "Message files of a Logger are damaged or missing. It fetches them from any member that has them.")
    {
        Alert = "ChorusArchiveImpaired",
    });

    public static readonly FindingKind BucketImpaired = Add(new(
        "bucket_impaired", Severity.Warning, FindingSource.Server, "A Logger has trouble with its bucket.",
        "Uploads lag or fail, objects are damaged, or readers wait for the bucket. A restore may lack the "
            + "newest writes.")
    {
        Alert = "ChorusBucketLags",
    });

    public static readonly FindingKind ShardMapStale = Add(new(
        "shard_map_stale", Severity.Warning, FindingSource.ShardMap, "The shard map may be out of date.",
        "The home group has not responded, or no copy of the map can be read.")
    {
        HoldsWait = false,
    });

    public static readonly FindingKind MovesWaiting = Add(new(
        "moves_waiting", Severity.Warning, FindingSource.ShardMap, "Slots cannot move.",
        "Slots have to move, but moves are paused, held by a backup, or obstructed. All keys are served, so "
            + "only `shards status -check` fails.")
    {
        FailsCheck = false,
        HoldsWait = false,
        Alert = "ChorusShardMovesObstructed",
    });

    public static readonly FindingKind TimerOverdue = Add(new(
        "timer_overdue", Severity.Warning, FindingSource.Server, "A timer is overdue.",
        "A timer should have fired a minute ago. It is kept, and fires when the cause is gone, such as a full topic "
            + "or disk, or a time zone that the leader lacks.")
    {
        HoldsWait = false,
        Alert = "ChorusTimerOverdue",
    });

    public static readonly FindingKind PartitionHeld = Add(new(
        "partition_held", Severity.Warning, FindingSource.Server, "A message holds up its partition or its key.",
        "For 15 minutes a failing job of a queue with order, or one message of a running ordered consumer, has held up "
            + "its partition or its key. By default it is retried until it succeeds, or an operator gives it up.")
    {
        HoldsWait = false,
        Alert = "ChorusConsumerStalled",
    });

    public static readonly FindingKind MemoryQuotaNear = Add(new(
        "memory_quota_near", Severity.Notice, FindingSource.Server, "The memory quota is near.",
        "The state takes 80 % of the memory quota of a replica.")
    {
        Alert = "ChorusMemoryQuotaNear",
    });

    public static readonly FindingKind MemoryLow = Add(new(
        "memory_low", Severity.Notice, FindingSource.Server, "A server is short of memory.",
        "After a garbage collection, the heap of a replica or Logger takes 90 % of the memory that it may "
            + "use."));

    public static readonly FindingKind DescriptorsLow = Add(new(
        "descriptors_low", Severity.Notice, FindingSource.Server, "A server is short of file descriptors.",
        "A replica or Logger uses 80 % of the file descriptors that connections may take."));

    public static readonly FindingKind StreamsNearLimit = Add(new(
        "streams_near_limit", Severity.Notice, FindingSource.Server, "A server is near its limit of streams.",
        "A replica or Logger has 80 % of the HTTP streams that it can hold, or of those that may have tickets."));

    public static readonly FindingKind TopicFillingDisk = Add(new(
        "topic_filling_disk", Severity.Notice, FindingSource.Server, "Topics are filling a disk.",
        "The topics without a size limit have used half of the room that they have on the disk of a replica. The "
            + "largest are named."));

    public static readonly FindingKind TopicNearLimit = Add(new(
        "topic_near_limit", Severity.Notice, FindingSource.Server, "A limit is about to remove unread messages.",
        "A consumer is behind by three quarters of its topic's age or size, and the cluster has no Logger. A topic "
            + "without consumers counts if it has seven days and 1 GiB, the defaults before command version 10."));

    public static readonly FindingKind HardLinksRefused = Add(new(
        "hard_links_refused", Severity.Notice, FindingSource.Server, "A replica writes large batches twice.",
        "The file system of a replica has refused a hard link to its log, which about halves the speed of large "
            + "streams."));

    public static readonly FindingKind DiskSlow = Add(new(
        "disk_slow", Severity.Notice, FindingSource.Server, "A disk is slow.",
        "Most recent flushes of a replica or Logger took 100 ms or longer.")
    {
        Alert = "ChorusSlowFlushes",
    });

    public static readonly FindingKind LinkSlow = Add(new(
        "link_slow", Severity.Notice, FindingSource.Server, "A link is slow.",
        "Most recent responses of a member to the leader took 150 ms or longer.")
    {
        Alert = "ChorusSlowMember",
    });

    public static readonly FindingKind CertificateExpires = Add(new(
        "certificate_expires", Severity.Notice, FindingSource.Server, "A TLS certificate expires soon.",
        "A certificate expires within 14 days, or within a quarter of its life if that is shorter.")
    {
        Alert = "ChorusCertificateExpires",
    });

    public static readonly FindingKind LogTimeDiffers = Add(new(
        "log_time_differs", Severity.Notice, FindingSource.Comparison, "The time in the log is wrong.",
        "All clocks differ from the time in the log by over a second, in the same direction.")
    {
        Alert = "ChorusClockDiffers",
    });

    public static readonly FindingKind ClockDiffers = Add(new(
        "clock_differs", Severity.Notice, FindingSource.Server, "A clock is wrong.",
        "The clock of a replica differs from the time in the log by over a second, or that of a Logger by "
            + "over a minute."));

    public static readonly FindingKind LimitReached = Add(new(
        "limit_reached", Severity.Notice, FindingSource.Server, "A limit was reached.",
        "Within the last hour, Kafka clients have reached a limit, or a partition could not be compacted."));

    public static readonly FindingKind TransactionOld = Add(new(
        "transaction_old", Severity.Notice, FindingSource.Server, "A transaction has been open for long.",
        "A Kafka transaction has been open for five minutes. It holds memory, and a group whose offsets it holds "
            + "cannot resume those partitions."));

    public static readonly FindingKind TransactionTimedOut = Add(new(
        "transaction_timed_out", Severity.Notice, FindingSource.Server, "A transaction has timed out.",
        "Within the last hour, a Kafka transaction was aborted at its `transaction.timeout.ms`."));

    public static readonly FindingKind TransactionTooLarge = Add(new(
        "transaction_too_large", Severity.Notice, FindingSource.Server, "A transaction was too large.",
        "Within the last hour, a Kafka transaction was refused for its size, or because the open ones together held "
            + "too much memory. In that case the finding names the largest."));

    public static readonly FindingKind LoggerDeletedHistory = Add(new(
        "logger_deleted_history", Severity.Notice, FindingSource.Server, "A Logger has deleted history.",
        "Before 0.12.0, a Logger with `-unattended` has deleted old log or messages for lack of space."));

    public static readonly FindingKind BucketDamaged = Add(new(
        "bucket_damaged", Severity.Notice, FindingSource.Server, "A bucket has damaged objects.",
        "An audit has found damaged objects that the Logger cannot replace. If they keep it from restoring the "
            + "newest state, it reports `bucket_impaired` instead."));

    public static readonly FindingKind ConsumerLostMessages = Add(new(
        "consumer_lost_messages", Severity.Notice, FindingSource.Server, "A consumer has lost messages.",
        "Within the last day, retention has removed messages that a consumer had not read.")
    {
        Alert = "ChorusUnreadMessagesRemoved",
    });

    public static readonly FindingKind ConsumerStalled = Add(new(
        "consumer_stalled", Severity.Notice, FindingSource.Server, "A consumer is stalled.",
        "For 15 minutes a consumer, or one partition of an ordered one, has finished nothing while messages "
            + "waited.")
    {
        Alert = "ChorusConsumerStalled",
    });

    public static readonly FindingKind JobUndelivered = Add(new(
        "job_undelivered", Severity.Notice, FindingSource.Server, "A job does not reach its workers.",
        "The last download of a job has failed. That costs it no attempt, and it comes again after a delay."));

    public static readonly FindingKind OldJob = Add(new(
        "old_job", Severity.Notice, FindingSource.Server, "A job is an hour old.",
        "The oldest unfinished job of a work queue is an hour old. The topic keeps all later messages.")
    {
        Alert = "ChorusOldJob",
    });

    public static readonly FindingKind DeadLetters = Add(new(
        "dead_letters", Severity.Notice, FindingSource.Server, "A consumer has new dead letters.",
        "A consumer has dead letters that are not replayed, and got the last one within a day.")
    {
        Alert = "ChorusNewDeadLetters",
    });

    public static readonly FindingKind ConsumerPaused = Add(new(
        "consumer_paused", Severity.Notice, FindingSource.Server, "A consumer is paused.",
        "An operator has paused a consumer."));

    public static readonly FindingKind OneVoter = Add(new(
        "one_voter", Severity.Notice, FindingSource.Doctor, "The cluster has one voter.",
        "Any failure stops the cluster."));

    public static readonly FindingKind EvenVoters = Add(new(
        "even_voters", Severity.Notice, FindingSource.Doctor, "The number of voters is even.",
        "The cluster tolerates no more failures than with one voter fewer."));

    public static readonly FindingKind LogInMemory = Add(new(
        "log_in_memory", Severity.Notice, FindingSource.Doctor, "A log is in memory.",
        "A replica runs with `-inmem`, so a restart loses the writes that it has acknowledged."));

    public static readonly FindingKind VersionsDiffer = Add(new(
        "versions_differ", Severity.Notice, FindingSource.Doctor, "Members run different versions.",
        "An upgrade is under way, or was not finished."));

    public static readonly FindingKind LoggerOutdated = Add(new(
        "logger_outdated", Severity.Notice, FindingSource.Doctor, "A Logger runs an older version.",
        "A Logger is older than the replicas. After a switch of the command version it would refuse their snapshots."));

    public static readonly FindingKind LimitsDiffer = Add(new(
        "limits_differ", Severity.Notice, FindingSource.Doctor, "Limits differ between members.",
        "A flag such as `-valuemax` differs, so what clients see changes with the leader. Memory quotas count "
            + "once the smallest is 80 % used."));

    public static readonly FindingKind TopicsExceedDisk = Add(new(
        "topics_exceed_disk", Severity.Notice, FindingSource.Doctor, "Topics may outgrow a disk.",
        "The size limits of the topics add up to more than the disk of a replica can hold."));

    public static readonly FindingKind HistoryUnavailable = Add(new(
        "history_unavailable", Severity.Notice, FindingSource.Doctor, "Trimmed messages are not served.",
        "The cluster runs with `-history` but has no Logger, or only some of its Kafka ports have that flag."));

    public static readonly FindingKind FlushSpikes = Add(new(
        "flush_spikes", Severity.Notice, FindingSource.Doctor, "Some flushes are slow.",
        "1 % of at least 1,000 flushes since the start of a replica took 25 ms or longer."));

    public static readonly FindingKind ResponseSpikes = Add(new(
        "response_spikes", Severity.Notice, FindingSource.Doctor, "Some responses are slow.",
        "1 % of at least 1,000 responses of a member to the leader took 50 ms or longer."));

    public static readonly FindingKind LoopPaused = Add(new(
        "loop_paused", Severity.Notice, FindingSource.Doctor, "A replica was unresponsive.",
        "Within the last 20 seconds, the replication thread did not run for 100 ms."));

    public static readonly FindingKind NetMqDriver = Add(new(
        "netmq_driver", Severity.Notice, FindingSource.Doctor, "A replica uses NetMQ.",
        "This ZeroMQ driver is slower than the built-in one, and less resistant to bad input."));

    public static readonly FindingKind NoEncryption = Add(new(
        "no_encryption", Severity.Notice, FindingSource.Doctor, "Anyone can read and write.",
        "Members listen beyond their machines without CURVE keys."));

    public static readonly FindingKind OpenPort = Add(new(
        "open_port", Severity.Notice, FindingSource.Doctor, "A port is open to anyone.",
        "The ZeroMQ ports are encrypted, but another port serves data without authentication or TLS."));

    public static readonly FindingKind OldKeyTrusted = Add(new(
        "old_key_trusted", Severity.Notice, FindingSource.Doctor, "A replaced key is still trusted.",
        "The keyring on this machine still has the old file of a CURVE key that was replaced."));

    public static readonly FindingKind KeyWithoutRole = Add(new(
        "key_without_role", Severity.Notice, FindingSource.Doctor, "A key has no role.",
        "A trusted key in the keyring on this machine names no role, so the servers refuse it."));

    public static readonly FindingKind ConsumerNotGranted = Add(new(
        "consumer_not_granted", Severity.Notice, FindingSource.Doctor, "The upgrade may lock a consumer out.",
        "A replica runs a release before 0.13.0. Some callers may only consume a topic, and from that release on, none "
            + "of them may act as one of its consumers. It is harmless if a writer of the topic runs that consumer."));

    public static readonly FindingKind GrantsDiffer = Add(new(
        "grants_differ", Severity.Notice, FindingSource.Doctor, "The servers admit different callers.",
        "A replica or a Logger has other keys, tokens or signers in force than the keyring on this machine, or than "
            + "the other servers. A revoked caller may still be admitted there."));

    public static readonly FindingKind NameNotResolved = Add(new(
        "name_not_resolved", Severity.Notice, FindingSource.Doctor, "A host name does not resolve.",
        "A name that a member advertises does not resolve on this machine."));

    public static readonly FindingKind PortUnreachable = Add(new(
        "port_unreachable", Severity.Notice, FindingSource.Doctor, "A port is unreachable.",
        "A port of a member does not accept connections from this machine."));

    public static readonly FindingKind PortUnusable = Add(new(
        "port_unusable", Severity.Notice, FindingSource.Doctor, "Clients cannot use a port.",
        "An HTTP, Kafka or memcached address accepts connections, but its TLS handshake or a first request fails."));

    public static IReadOnlyList<FindingKind> All => Kinds;

    /// <summary>The kind with a code. One that a newer server has sent is treated as its severity suggests.</summary>
    public static FindingKind Find(string code, Severity severity) =>
        Kinds.Find(kind => kind.Code == code) ?? new FindingKind(
            code, Enum.IsDefined(severity) ? severity : Severity.Critical, FindingSource.Server,
            "A server needs attention.", "");

    /// <summary>Where a kind stands in the catalogue; -1 if it is unknown.</summary>
    public static int PlaceOf(FindingKind kind) => Kinds.FindIndex(other => ReferenceEquals(other, kind));

    private static FindingKind Add(FindingKind kind)
    {
        Kinds.Add(kind);
        return kind;
    }
}
