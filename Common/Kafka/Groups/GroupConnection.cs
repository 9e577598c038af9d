using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Google.Protobuf;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;

namespace Chorus.Kafka.Groups;

/// <summary>
/// The joins, heartbeats and commits of one connection. Several commits may be under way; any other call must follow
/// the end of all earlier ones.
/// </summary>
/// <param name="store">The groups.</param>
/// <param name="firstDelayMs">How long the first members of a group wait for more.</param>
/// <param name="closed">The client has closed the connection.</param>
/// <param name="stop">The server stops.</param>
internal sealed class GroupConnection(
    IKafkaGroupStore store, uint firstDelayMs, CancellationToken closed, CancellationToken stop)
{
    // A few clients use one connection for several groups.
    private const int SessionsMax = 64;

    private readonly KafkaMembership _membership = new(store, firstDelayMs);
    private readonly KafkaCommits _commits = new(store);
    private readonly SubscribedTopics _topics = new(store);
    private readonly Dictionary<string, KafkaSession> _sessions = [];
    private readonly Dictionary<string, MemberHeartbeats> _heartbeats = [];
    private readonly Lock _lock = new();
    private readonly Queue<WaitingCommit> _waiting = [];
    private bool _isCommitting;
    private Task _watching = Task.CompletedTask;

    /// <summary>
    /// Whether a commit has failed that may still be applied, or that a later connection has overtaken. No further one
    /// is stored, and the connection must be closed.
    /// </summary>
    public bool IsBroken { get; private set; }

    /// <summary>What the connections of the port know of topics together.</summary>
    public TopicDirectory Directory { private get; init; } = new(store);

    /// <summary>Whether the client has the rights to commit in a topic.</summary>
    public Func<string, bool> MayUse { private get; init; } = _ => true;

    /// <summary>Asks the socket whether the client has closed it, however many requests are still unread.</summary>
    public Func<bool> IsSocketClosed { private get; init; } = () => false;

    /// <summary>See <see cref="KafkaMembership.JoinAsync"/>.</summary>
    public async Task<KafkaGroupReply> JoinAsync(string group, KafkaGroupStep step)
    {
        Error error = await PrepareJoinAsync(group, step).ConfigureAwait(false);
        if (error != Error.None)
            return new KafkaGroupReply { Error = error };
        _sessions.Remove(group);
        KafkaGroupReply reply = await _membership.JoinAsync(group, step, closed).ConfigureAwait(false);
        if (reply.Error is Error.None or Error.MemberIdRequired)
        {
            var caller = new KafkaCaller
            {
                Id = step.Member.Id,
                Instance = step.Member.Instance,
                Generation = reply.Groups.FirstOrDefault()?.Generation ?? -1,
            };
            KafkaSession session = SessionOf(group, caller);
            session.Topics = new JoinedTopics(step.Subscription?.Topics ?? []);
            session.HasWritten = true;
            session.JoinFence = reply.Groups.FirstOrDefault()?.Fence;
        }
        return reply;
    }

    /// <summary>See <see cref="KafkaMembership.SyncAsync"/>.</summary>
    public async Task<KafkaGroupReply> SyncAsync(string group, KafkaCaller caller, IEnumerable<KafkaMember> assignments)
    {
        KafkaGroupReply reply = await _membership.SyncAsync(group, caller, assignments, closed).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply;
        if (reply.Granted is { } granted)
            reply.Assignment = ByteString.CopyFrom(ConsumerSubscription.EncodeAssignment(granted));
        Error error = await _topics.CheckAssignedAsync(SessionOf(group, caller), closed).ConfigureAwait(false);
        return error == Error.None ? reply : new KafkaGroupReply { Error = error };
    }

    /// <summary>Keeps a member's session, and says whether its generation goes on.</summary>
    public async Task<Error> HeartbeatAsync(string group, KafkaCaller caller)
    {
        KafkaSession session = SessionOf(group, caller);
        bool mayTakeFence = await TryPassEarlierFencesAsync(session).ConfigureAwait(false);
        (KafkaGroupReply reply, ulong version) =
            await _membership.HeartbeatAsync(group, caller, closed).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply.Error;
        if (mayTakeFence)
            session.NoteCheck(version);
        if (session.MustJoinAgain)
            return Error.RebalanceInProgress;
        // The topics may be in a cluster that is down, and the member must not lose its session for that.
        if (_watching.IsCompleted)
            _watching = _topics.WatchAsync(session, reply.HasTable, stop);
        return Error.None;
    }

    /// <summary>See <see cref="MemberHeartbeats.AnswerAsync"/>.</summary>
    public async Task<ConsumerGroupHeartbeatResponse> BeatAsync(
        string group, ConsumerGroupHeartbeatRequest request, Func<KafkaMember> newMember)
    {
        MemberHeartbeats heartbeats = HeartbeatsOf(group, request.MemberId);
        KafkaSession? session = null;
        if (request.MemberEpoch > 0)
        {
            session = SessionOf(group, new KafkaCaller { Id = request.MemberId, Generation = request.MemberEpoch });
            session.HasEpoch = true;
            await TryPassEarlierFencesAsync(session).ConfigureAwait(false);
        }
        ConsumerGroupHeartbeatResponse response =
            await heartbeats.AnswerAsync(request, newMember).ConfigureAwait(false);
        if (response.MemberEpoch <= 0)
            return response;
        if (response.MemberEpoch != request.MemberEpoch)
        {
            // A commit of the former epoch must not get a higher fence than those that follow it.
            session?.NoteCheck(heartbeats.Version);
            session = BeginEpoch(group, response, session);
        }
        session!.Topics = heartbeats.Topics;
        if (session.HasWritten)
            session.NoteCheck(heartbeats.Version);
        return response;
    }

    /// <summary>Removes members. A client may close its connection without waiting for the response.</summary>
    public ValueTask<KafkaGroupReply> LeaveAsync(string group, IEnumerable<KafkaMember> members) =>
        _membership.LeaveAsync(group, members, stop);

    /// <summary>Commits, and sets the error of each partition. Commits that wait are stored together.</summary>
    public Task CommitAsync(string group, KafkaCaller caller, IReadOnlyList<KafkaPartition> partitions)
    {
        var commit = new WaitingCommit(SessionOf(group, caller), partitions, new TaskCompletionSource());
        bool isFirst;
        lock (_lock)
        {
            _waiting.Enqueue(commit);
            isFirst = !_isCommitting;
            _isCommitting = true;
        }
        if (isFirst)
            _ = CommitWaitingAsync();
        return commit.Done.Task;
    }

    private KafkaSession SessionOf(string group, KafkaCaller caller)
    {
        if (_sessions.TryGetValue(group, out KafkaSession? session) && session.IsOf(caller))
            return session;
        if (session?.Previous?.IsOf(caller) == true)
            return session.Previous;
        if (_sessions.Count >= SessionsMax)
            _sessions.Clear();
        return _sessions[group] = new KafkaSession(group, caller, HasClientClosed);
    }

    private MemberHeartbeats HeartbeatsOf(string group, string memberId)
    {
        if (_heartbeats.TryGetValue(group, out MemberHeartbeats? known) && known.MemberId == memberId)
            return known;
        if (_heartbeats.Count >= SessionsMax)
            _heartbeats.Clear();
        var resolver = new SubscriptionResolver(store, Directory, group, MayUse, stop);
        return _heartbeats[group] = new MemberHeartbeats(store, resolver, group, memberId, HasClientClosed, stop);
    }

    // A new epoch may bring partitions, so it needs a fence above those of their former owners.
    private KafkaSession BeginEpoch(string group, ConsumerGroupHeartbeatResponse response, KafkaSession? before)
    {
        _sessions.Remove(group);
        KafkaSession session =
            SessionOf(group, new KafkaCaller { Id = response.MemberId, Generation = response.MemberEpoch });
        session.HasEpoch = true;
        session.HasWritten = before?.HasWritten ?? true;
        session.Previous = before;
        before?.Previous = null;
        return session;
    }

    // Reading stops at a commit that waits behind a heartbeat, so the end of the stream may be read much later.
    private bool HasClientClosed() => closed.IsCancellationRequested || IsSocketClosed();

    // A fence is a position in the log. If the log were idle, a client's new connection would get the same one as its
    // last, whose late commits could then set an offset back. So it first writes a step that removes nobody.
    private async ValueTask<bool> TryPassEarlierFencesAsync(KafkaSession session)
    {
        if (session.HasWritten)
            return true;
        KafkaGroupReply reply = await _membership.LeaveAsync(session.Group, [], stop).ConfigureAwait(false);
        session.HasWritten = reply.Error != Error.CoordinatorNotAvailable;
        return session.HasWritten;
    }

    // A cooperative member keeps its positions when it joins again, so they must still belong to its topics.
    private async Task<Error> PrepareJoinAsync(string group, KafkaGroupStep step)
    {
        if (step.Kind == Kind.Invite)
            return Error.None;
        KafkaSession? before = step.Kind == Kind.Join ? _sessions.GetValueOrDefault(group) : null;
        if (step.Kind == Kind.Join && before?.Caller.Id != step.Member.Id)
            before = new KafkaSession(group, new KafkaCaller { Id = step.Member.Id });
        return await _topics.NoteAsync(group, step, before, MayUse, closed).ConfigureAwait(false);
    }

    private async Task CommitWaitingAsync()
    {
        while (TakeWaiting() is { Count: > 0 } commits)
        {
            try
            {
                await StoreAsync(commits[0].Session, [.. commits.SelectMany(commit => commit.Partitions)])
                    .ConfigureAwait(false);
                if (commits.Count > 1)
                    await RepeatStaleAsync(commits).ConfigureAwait(false);
                commits.ForEach(commit => commit.Done.SetResult());
            }
            catch (Exception error)
            {
                IsBroken = true;
                commits.ForEach(commit => commit.Done.SetException(error));
            }
        }
    }

    // Commits that are stored together are checked as one, but an earlier epoch may count for some of them.
    private async Task RepeatStaleAsync(List<WaitingCommit> commits)
    {
        foreach (WaitingCommit commit in commits)
        {
            KafkaPartition[] stale = [.. commit.Partitions.Where(one => one.Error == Error.StaleMemberEpoch)];
            Array.ForEach(stale, one => one.Error = Error.None);
            if (stale.Length > 0)
                await StoreAsync(commit.Session, stale).ConfigureAwait(false);
        }
    }

    // The oldest commit, and those of the same caller that follow it.
    private List<WaitingCommit> TakeWaiting()
    {
        lock (_lock)
        {
            List<WaitingCommit> commits = [];
            _waiting.TryPeek(out WaitingCommit? oldest);
            while (_waiting.TryPeek(out WaitingCommit? next) && next.Session == oldest!.Session)
                commits.Add(_waiting.Dequeue());
            _isCommitting = commits.Count > 0;
            return commits;
        }
    }

    private async Task StoreAsync(KafkaSession session, KafkaPartition[] partitions)
    {
        if (IsBroken || !await _topics.TryLoadAsync(session, stop).ConfigureAwait(false)
            || !await TryPassEarlierFencesAsync(session).ConfigureAwait(false))
        {
            KafkaCommits.Fail(partitions, Error.CoordinatorNotAvailable);
            return;
        }
        // A client may close its connection without waiting for its last commit.
        await _commits.CommitAsync(session, partitions, stop).ConfigureAwait(false);
        IsBroken = partitions.Any(one => one.Error is Error.CoordinatorNotAvailable or Error.CoordinatorLoadInProgress);
    }

    private sealed record WaitingCommit(
        KafkaSession Session, IReadOnlyList<KafkaPartition> Partitions, TaskCompletionSource Done);
}
