using System.Globalization;
using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.State;
using Chorus.Raft;
using Google.Protobuf;
using Member = Chorus.Raft.Member;

namespace Chorus.Common.Replica;

/// <summary>Describes a node to those who ask for its status.</summary>
internal sealed class StatusReport(
    ReplicaOptions options, RaftNode node, RecordLog log, Applier applier, ReplicaPorts ports, PeerLink link,
    ReplicaCounters counters, RemovalWatch? removal, MemberSurvey survey, LogClock time, RoundTrips trips,
    PeerLiveness hearing)
{
    // An observer reports at least every second.
    private const long ReportPatienceMicros = 2_500_000;

    private const string LossText =
        "its log has lost entries: it neither votes nor acknowledges until it has caught up with the cluster";

    private readonly IClock _clock = ports.Clock;
    private readonly long _startMicros = ports.Clock.MonotonicMicros;
    private readonly IStateSize? _size = (applier.State.Machine as IMeasuredState)?.Size;
    private readonly ShardStatus _shards = new((applier.State.Machine as IShardedState)?.Shards);

    /// <summary>Sums up the topics; null if the replica stores no messages.</summary>
    public TopicService? Topics { private get; init; }

    /// <summary>The status as of now, serialized.</summary>
    public byte[] Make() => Describe().ToByteArray();

    /// <summary>The status as of now.</summary>
    public Status Describe()
    {
        ulong digest = applier.Digest;
        var status = new Status
        {
            Id = options.Id.Value,
            ClusterId = ByteString.CopyFrom(options.ClusterId.ToByteArray()),
            Incarnation = options.Incarnation,
            Role = RoleName(),
            Term = node.Term.Value,
            Leader = node.Leader.IsNone ? "" : node.Leader.Value,
            CommitIndex = node.Commit.Value,
            AppliedIndex = applier.AppliedIndex.Value,
            LastIndex = node.LastIndex.Value,
            DurableIndex = node.DurableIndex.Value,
            Digest = digest.ToString("x16", CultureInfo.InvariantCulture),
            NoDigest = !applier.State.Machine.IsDigest(digest),
            CommandVersion = applier.State.Machine.CommandVersion,
            Sessions = (ulong)applier.Sessions.Count,
            SessionDigest = applier.Sessions.Digest.ToString("x16", CultureInfo.InvariantCulture),
            Durable = options.IsDurable,
            ConfigurationIndex = node.ConfigurationIndex.Value,
            Version = options.Version,
            Zmq = options.Zmq,
            Relays = options.Relays,
            UptimeS = (ulong)((_clock.MonotonicMicros - _startMicros) / 1_000_000),
            DiskFull = log.IsDiskFull,
            TransferAddress = options.TransferAddress,
            FeedAddress = options.FeedAddress,
            JoinAddress = options.JoinAddress,
            StateBase = options.StateBase,
            Reads = options.Reads,
            Lease = node.LeaseEndMicros > _clock.MonotonicMicros,
            Repair = node.HasLostEntries ? LossText : removal?.Removal ?? "",
            ClockAheadMs = time.WallAheadMicros / 1_000,
        };
        status.OpenPorts.AddRange(options.OpenPorts);
        options.AddToStatus?.Invoke(status);
        status.Marks.AddRange(survey.Marks());
        _shards.AddTo(status);
        status.Topics = Topics?.Summarize() ?? ByteString.Empty;
        if (survey.Resources is { } resources)
        {
            resources.Describe(status);
            status.StateBytes = (ulong)(_size?.UsedBytes ?? 0);
            status.ClusterQuotaBytes = (ulong)resources.SmallestQuota().Bytes;
            status.WritesRefused = resources.Refusal;
        }
        foreach (Member member in node.Configuration.All)
            status.Members.Add(Describe(member, node.Peers));
        foreach (KeyValuePair<string, long> counter in counters.All().Concat(ports.Counters?.Invoke() ?? []))
            status.Counters.Add(counter.Key, (ulong)counter.Value);
        foreach ((Code code, long count) in counters.Refusals)
            status.Counters.Add($"chorus_requests_refused_{CodeText(code)}_total", (ulong)count);
        status.Durations.Add("chorus_flush_duration_seconds", counters.FlushDuration.Describe());
        status.Durations.Add("chorus_commit_duration_seconds", counters.CommitDuration.Describe());
        status.Durations.Add("chorus_request_duration_seconds", counters.RequestDuration.Describe());
        status.Counters.Add("chorus_peer_messages_refused_total", (ulong)node.RefusedMessagesTotal);
        status.Counters.Add("chorus_peer_messages_dropped_total", (ulong)link.DroppedTotal);
        status.Counters.Add("chorus_client_frames_dropped_total", (ulong)ports.Clients.DroppedTotal);
        return status;
    }

    private MemberStatus Describe(Member member, IReadOnlyList<PeerStatus> peers)
    {
        var status = new MemberStatus
        {
            Member = MemberMessage.Of(link.Locate(member)),
            Leaving = node.Configuration.Previous is not null && !node.Configuration.Members.Contains(member),
        };
        if (member.Id == options.Id)
        {
            status.MatchIndex = node.DurableIndex.Value;
            status.RecentlyActive = true;
        }
        foreach (PeerStatus peer in peers)
        {
            if (peer.Id != member.Id)
                continue;
            status.MatchIndex = peer.Match.Value;
            status.RecentlyActive = peer.RecentlyActive;
            status.WaitsFor = (member.IsHeld ? null : survey.Learners?.WaitOf(member)) ?? Text(peer);
            status.RoundTrip = trips.Of(peer.Id)?.Describe();
        }
        if (member.Kind == MemberKind.Observer && ports.Reports?.Find(member) is { } report)
        {
            status.MatchIndex = report.DurableIndex.Value;
            status.RecentlyActive = _clock.MonotonicMicros - report.ReceivedAtMicros < ReportPatienceMicros;
        }
        if (member is { Kind: MemberKind.Voter } && member.Id != options.Id
            && node.Configuration.Find(options.Id) is { Kind: MemberKind.Voter })
            status.SilentMs = hearing.SilentMs(member.Id);
        if (node.Role == Role.Leader)
            AddLag(status, member.Kind == MemberKind.Observer ? node.Commit : node.LastIndex);
        return status;
    }

    private string Text(in PeerStatus peer) => peer.Wait switch
    {
        PromotionWait.Held => $"held back: Client members promote {peer.Id}",
        PromotionWait.FirstContact => "not heard from yet: start it with -join",
        PromotionWait.Answer => "does not answer",
        PromotionWait.Entries => string.Create(
            CultureInfo.InvariantCulture,
            $"{Plural.Of(node.LastIndex.Value - peer.Match.Value, "entry")} behind, "
                    + $"votes at {options.Raft.PromotionLagEntries}"),
        PromotionWait.OtherChange => "another membership change is in progress",
        _ => "",
    };

    /// <summary>How far a member is behind the end that it can have: an observer hears only what is
    /// committed.</summary>
    private void AddLag(MemberStatus status, LogIndex end)
    {
        var match = new LogIndex(Math.Min(status.MatchIndex, end.Value));
        if (match == end)
            return;
        status.LagEntries = end.Value - match.Value;
        status.LagBytes = (ulong)log.BytesBetween(match.Next, end.Next);
        // The first entry of a cluster bears no time: of a member that lacks it, or was not heard yet, none is told.
        long since = log.TimeAt(match.Next);
        status.LagMs = since == 0 ? 0 : (ulong)Math.Max(1, (log.TimeAt(end) - since) / 1_000);
    }

    // NotLeader as not_leader.
    private static string CodeText(Code code) => string.Concat(
        code.ToString().Select((c, i) => char.IsAsciiLetterUpper(c) && i > 0 ? $"_{c}" : $"{c}")).ToLowerInvariant();

    private string RoleName()
    {
        if (node.Role == Role.Follower && node.Configuration.Find(options.Id) is { Kind: MemberKind.Learner })
            return "learner";
        return node.Role switch
        {
            Role.Leader => "leader",
            Role.Candidate => "candidate",
            Role.PreCandidate => "pre-candidate",
            _ => "follower",
        };
    }
}
