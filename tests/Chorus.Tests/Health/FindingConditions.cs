using System.Net;
using System.Net.Sockets;
using Chorus.Common.Health;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Tests.Shards;
using Google.Protobuf;

namespace Chorus.Tests.Health;

/// <summary>For each code of the catalogue, a condition that causes it and nothing more severe.</summary>
internal static class FindingConditions
{
    private const long Second = 1_000_000;

    private static readonly Dictionary<string, Action<HealthScene>> OfCluster = new()
    {
        ["states_differ"] = scene => scene.Follower.Digest = "00bb",
        ["cluster_fenced"] = scene => scene.Leader.Shards = new ShardSummary { Fenced = true }.ToByteString(),
        ["no_majority"] = LoseMajority,
        ["no_leader"] = scene => scene.LoseLeader(),
        ["writes_refused"] = scene => scene.Leader.WritesRefused = "the leader's disk is full",
        ["leader_stalled"] = scene => scene.Leader.DiskHangs = true,
        ["commits_hang"] = scene => scene.Leader.CommitsHang = true,
        ["memory_quota_reached"] = scene => (scene.Leader.StateBytes, scene.Leader.ClusterQuotaBytes) = (96, 100),
        ["publishes_refused"] = scene => scene.Leader.Topics = new TopicSummary { AtReserve = true }.ToByteString(),
        ["group_not_bound"] = scene => scene.Leader.Shards = new ShardSummary { Group = "a" }.ToByteString(),
        ["messages_lost"] = scene => scene.Count(LoggerStatus.MissingMessages),
        // Ahead of the clock, so that a busy machine has most of a minute for the test.
        ["consumer_losing_messages"] = scene => scene.AddConsumer(new() { Lost = 3, LostMicros = Ago(-25) }),
        ["consumer_at_limit"] = scene =>
            scene.AddConsumer(new() { Limits = { new ConsumerTrouble { Text = "it is full", Cure = "Run it" } } }),
        ["certificate_invalid"] = scene => scene.LoggerProcess =
            new() { TlsProblem = "it has expired", TlsCure = "Replace it", IsTlsInvalid = true },
        ["other_cluster_calls"] = scene => scene.FollowerFacts = new() { ForeignCallers = ["x at x:1"] },
        ["connections_refused"] = scene => scene.LoggerProcess = new() { HasRefusedConnections = true },
        ["certificate_not_reloaded"] = scene => scene.LoggerProcess = new() { TlsReloadFailure = "it is empty" },
        ["descriptors_low"] = scene => scene.FollowerFacts = new() { Process = new() { DescriptorShare = 0.8 } },
        ["streams_refused"] = scene => scene.FollowerFacts = new() { Process = new() { HasRefusedStreams = true } },
        ["streams_near_limit"] = scene => scene.FollowerFacts = new() { Process = new() { StreamShare = 0.8 } },
        ["hard_links_refused"] = scene =>
            scene.Follower.Topics = new TopicSummary { LinkRefused = true }.ToByteString(),
        ["logger_outdated"] = scene => scene.Replicas.Values.ToList().ForEach(one => one.Version = "0.8.0"),
        ["port_unusable"] = scene =>
        {
            var port = new AdvertisedPort { Flag = "-kafka", Address = "balancer:9092" };
            scene.Leader.Details = new ServerDetails { Ports = { port } }.ToByteString();
            scene.Program.Reach = scene.Program.Reach with
            {
                Speak = (_, _, _, _) => Task.FromResult<Chorus.Client.Commands.PortFault?>(new("is mute", "Check it")),
            };
        },
        ["voter_down"] = scene => scene.Replicas.Remove("c"),
        ["learner_down"] = scene => scene.Replicas.Remove("d"),
        ["disk_full"] = scene => scene.Follower.DiskFull = true,
        ["disk_hangs"] = scene => scene.Follower.DiskHangs = true,
        ["log_under_repair"] = scene => scene.Follower.Repair = "its log has lost entries",
        ["not_a_member"] = scene => scene.Follower.Members.RemoveAt(1),
        ["voter_not_replicating"] = scene => scene.Silence("b"),
        ["learner_not_replicating"] = scene => scene.Silence("d"),
        ["leader_unknown"] = scene =>
            (scene.Follower.Leader, scene.FollowerFacts) = ("", new() { LeaderlessMicros = 6 * Second }),
        ["not_heard_by_leader"] = Mute,
        ["link_broken"] = scene => scene.Follower.Members[2].SilentMs = 3_000,
        ["replica_starting"] = scene => scene.FollowerFacts = new() { IsStarting = true },
        ["reads_stalled"] = scene => scene.Follower.LogBlocked = true,
        ["messages_missing"] = scene => scene.Follower.Topics = new TopicSummary { MissingBytes = 9 }.ToByteString(),
        ["no_room_for_messages"] = scene =>
            scene.Follower.Topics = new TopicSummary { AtReserve = true }.ToByteString(),
        ["logger_down"] = scene => (scene.Logger, scene.Member("log").RecentlyActive) = (null, false),
        ["logger_impaired"] = scene =>
        {
            scene.Logger = null;
            scene.ReportToLeader(FindingCatalogue.BucketImpaired);
        },
        ["logger_misses_shards"] = scene => scene.ShardsMissedByLogger = 1,
        ["logger_gap"] = scene => scene.Count(LoggerStatus.UnacceptedGap),
        ["logger_not_recording"] = scene => scene.Logger = new() { State = "gap", Why = "it is lost", Cure = "Wait" },
        ["logger_behind"] = scene => (scene.Member("log").LagEntries, scene.Member("log").LagMs) = (5, 31_000),
        ["archive_stopped"] = scene => scene.Count(LoggerStatus.ArchiveStopped),
        ["archive_stalled"] = scene => scene.Count(LoggerStatus.StalledSeconds, 60),
        ["archive_damaged"] = scene => scene.Count(LoggerStatus.DamagedFiles),
        ["bucket_impaired"] = scene => scene.Count(LoggerStatus.BucketImpaired),
        ["bucket_damaged"] = scene => scene.Count(LoggerStatus.DamagedObjects),
        ["topic_losing_keys"] = scene => scene.Leader.Topics =
            new TopicSummary { Largest = { new TopicUsage { Name = "t", LiveExceedsLimit = true } } }.ToByteString(),
        ["topic_refused"] = scene =>
            scene.Leader.Topics = SummaryOf(new() { Growth = TopicUsage.Types.Growth.Refused }),
        ["topic_filling_disk"] = scene =>
            scene.Follower.Topics = SummaryOf(new() { Growth = TopicUsage.Types.Growth.Refused }),
        ["topic_near_limit"] = scene => scene.Leader.Topics = SummaryOf(new() { NearLimit = new() { Consumer = "c" } }),
        ["timer_overdue"] = scene => scene.Leader.Topics = new TopicSummary
        {
            TimerTopics = { new TimerUsage { Topic = "t", OverdueMs = 60_000, Cause = "full", Cure = "Trim it" } },
        }.ToByteString(),
        ["memory_quota_near"] = scene => (scene.Follower.StateBytes, scene.Follower.MemoryQuotaBytes) = (85, 100),
        ["memory_low"] = scene => scene.LoggerProcess = new() { HeapShare = 0.95 },
        ["disk_slow"] = scene => scene.Logger = scene.Logger! with { SlowFlushMicros = 2 * Second },
        ["link_slow"] = scene => scene.Member("b").SlowRoundTripMicros = 200_000,
        ["certificate_expires"] = ExpireSoon,
        ["clocks_unconfirmed"] = scene => scene.Leader.AddDetails(new ServerDetails { RefusingLagMs = 400_000_000 }),
        ["log_time_differs"] = scene => scene.Replicas.Values.ToList().ForEach(one => one.ClockAheadMs = -90_000),
        ["clock_differs"] = scene => scene.Follower.ClockAheadMs = 4_000,
        ["limit_reached"] = scene => scene.Follower.ReachedLimits["it had too many groups"] = "Delete some",
        ["transaction_old"] = scene => scene.Leader.Topics =
            new TopicSummary { Transactions = new() { OldestOpen = new() { AgeSeconds = 600 } } }.ToByteString(),
        ["transaction_timed_out"] = scene => scene.Leader.Topics =
            new TopicSummary { Transactions = new() { LastTimeout = new() { AgeSeconds = 600 } } }.ToByteString(),
        ["transaction_too_large"] = scene => scene.Leader.Topics =
            new TopicSummary { Transactions = new() { LastRefusal = new() { AgeSeconds = 600 } } }.ToByteString(),
        ["logger_deleted_history"] = scene => scene.HasLoggerDeleted = true,
        ["consumer_lost_messages"] = scene => scene.AddConsumer(new() { Lost = 3, LostMicros = Ago(600) }),
        ["partition_held"] = scene => scene.AddConsumer(new() { Holder = new() { Offset = 7 }, HeldSeconds = 1_000 }),
        ["consumer_stalled"] = scene => scene.AddConsumer(new() { StalledSeconds = 1_000 }),
        ["job_undelivered"] = scene => scene.AddConsumer(new() { Undelivered = 2, FirstUndelivered = new() }),
        ["old_job"] = scene => scene.AddConsumer(new(), new JobCounts { OldestMicros = Ago(4_000) }),
        ["dead_letters"] = scene => scene.AddConsumer(new() { Dead = 2, DeadMicros = Ago(60) }),
        ["consumer_paused"] = scene => scene.AddConsumer(new() { Paused = true }),
        ["one_voter"] = scene => Demote(scene, "b", "c"),
        ["even_voters"] = scene => Demote(scene, "c"),
        ["log_in_memory"] = scene => scene.Follower.Durable = false,
        ["versions_differ"] = scene => scene.Follower.Version = "0.6.0",
        ["limits_differ"] = scene => (scene.Leader.Limits["-valuemax"], scene.Follower.Limits["-valuemax"]) = (1, 2),
        ["topics_exceed_disk"] = scene => scene.Follower.Topics = new TopicSummary { LimitBytes = 9 }.ToByteString(),
        ["history_unavailable"] = scene => (scene.Leader.ServesHistory, scene.Follower.KafkaAddress) = (true, "b:1"),
        ["flush_spikes"] = scene => scene.Follower.Durations["chorus_flush_duration_seconds"] = Spikes(),
        ["response_spikes"] = scene => scene.Member("b").RoundTrip = Spikes(),
        ["loop_paused"] = scene => scene.Follower.Counters["chorus_loop_round_micros_max"] = Second,
        ["netmq_driver"] = scene => scene.Follower.Zmq = "NetMQ 4",
        ["no_encryption"] = scene => scene.Member("log").Member.ClientAddress = "192.0.2.1:11000",
        ["open_port"] = scene => scene.Follower.OpenPorts.Add("its HTTP port is not"),
        ["name_not_resolved"] = scene => scene.Program.Reach = scene.Program.Reach with
        {
            LookUp = (_, _) => Task.FromException<IPAddress[]>(new SocketException()),
        },
        ["port_unreachable"] = scene => scene.Program.Reach = scene.Program.Reach with
        {
            Connect = (_, _, _) => Task.FromException(new SocketException()),
        },
    };

    private static readonly Dictionary<string, Func<MemoryGroups, Task>> OfStore = new()
    {
        ["group_down"] = groups => AfterMovesAsync(groups, () => groups["b"].IsDown = true),
        ["group_not_writing"] = groups => AfterMovesAsync(groups, () => groups["b"].CommitsHang = true),
        ["shard_map_stale"] = groups => AfterMovesAsync(groups, () => groups.Own.IsDown = true),
        ["moves_waiting"] = groups => groups.Admin.PauseAsync(isPaused: true),
        ["move_stuck"] = groups =>
        {
            groups.BeforeStep = _ => groups["b"].IsDown |= groups.Layout.Map.Move is { Decided: true };
            return groups.SettleAsync();
        },
    };

    public static IEnumerable<string> Codes => OfCluster.Keys.Concat(OfStore.Keys);

    public static async Task CauseAsync(string code, HealthScene scene)
    {
        if (OfCluster.TryGetValue(code, out Action<HealthScene>? cause))
            cause(scene);
        else
            await OfStore[code](await scene.ShardAsync());
    }

    private static async Task AfterMovesAsync(MemoryGroups groups, Action cause)
    {
        await groups.SettleAsync();
        cause();
    }

    private static void LoseMajority(HealthScene scene)
    {
        scene.LoseLeader();
        scene.Replicas.Remove("b");
        scene.Replicas.Remove("c");
    }

    private static void Mute(HealthScene scene)
    {
        scene.Silence("b");
        scene.FollowerFacts = new ReplicaFacts { IsUnheard = true };
    }

    private static void ExpireSoon(HealthScene scene)
    {
        (scene.Follower.TlsProblem, scene.Follower.TlsCure) = ("it expires", "Replace it");
        scene.FollowerFacts = new() { Process = new() { TlsProblem = "it expires", TlsCure = "Replace it" } };
    }

    private static void Demote(HealthScene scene, params string[] ids)
    {
        foreach (string id in ids)
            scene.Member(id).Member.Kind = Member.Types.Kind.Learner;
    }

    private static Durations Spikes()
    {
        DurationHistogram durations = DurationHistogram.OfShort();
        durations.Add(200_000, 1_000);
        return durations.Describe();
    }

    private static ByteString SummaryOf(TopicUsage topic) =>
        new TopicSummary { Largest = { new TopicUsage(topic) { Name = "t" } } }.ToByteString();

    private static long Ago(int seconds) => (DateTimeOffset.UtcNow.ToUnixTimeSeconds() - seconds) * Second;
}
