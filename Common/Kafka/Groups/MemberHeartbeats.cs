using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Error = Chorus.Common.Protocol.KafkaGroupError;
using Kind = Chorus.Common.Protocol.KafkaGroupStep.Types.Kind;
using Request = Chorus.Kafka.Wire.ConsumerGroupHeartbeatRequest;
using Response = Chorus.Kafka.Wire.ConsumerGroupHeartbeatResponse;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Answers the heartbeats of one member of the consumer protocol on one connection, one at a time. Each is a query to
/// the leader, and is followed by a write only if something has changed.
/// </summary>
/// <param name="store">The groups.</param>
/// <param name="resolver">Finds the member's topics.</param>
/// <param name="group">A valid name.</param>
/// <param name="memberId">The member.</param>
/// <param name="hasClientClosed">Asks whether the client has closed the connection.</param>
/// <param name="stop">The server stops.</param>
internal sealed class MemberHeartbeats(
    IKafkaGroupStore store, SubscriptionResolver resolver, string group, string memberId, Func<bool> hasClientClosed,
    CancellationToken stop)
{
    private const int SecondHeartbeatMs = 250;
    private const int JoinTimeFactor = 4;
    private const int AttemptsMax = 3;
    private const int ListMarginBeats = 4;

    // A watch that takes longer, as when a shard is down, gives its result to a later heartbeat.
    private const int WatchPatienceMs = 50;

    // If the group has no room for a change of topics, the next try follows after this many heartbeats.
    private const int FullGroupPauseBeats = 20;

    // After this error, a client sends all fields again.
    private static readonly KafkaOutcome Unavailable = new(KafkaError.CoordinatorNotAvailable);

    // Leads to another attempt.
    private static readonly KafkaOutcome Overtaken = new(KafkaError.CoordinatorLoadInProgress);

    // What the last query has found. Before a join, that is the member which it replaces.
    private KafkaMember? _member;
    private KafkaSubscription? _subscription;
    private KafkaMemberAssignment? _assignment;

    private KafkaAssignment? _sent;
    private Watch? _watch;
    private int _unwatchedBeats;
    private KafkaOutcome _lastRefusal;
    private long? _askForListMicros;

    public string MemberId => memberId;

    /// <summary>The version of the state that the last response shows.</summary>
    public ulong Version { get; private set; }

    /// <summary>The member's topics in that state.</summary>
    public JoinedTopics Topics { get; private set; } = JoinedTopics.None;

    /// <summary>Joins, updates or removes the member, and keeps its session.</summary>
    /// <param name="request">The caller has the rights for its group and its named topics.</param>
    /// <param name="newMember">Makes a member with the client's name, its host and its session.</param>
    public async Task<Response> AnswerAsync(Request request, Func<KafkaMember> newMember)
    {
        KafkaOutcome outcome = HeartbeatRules.Check(request);
        if (outcome.Error != KafkaError.None)
            return new(outcome.Error, outcome.Message);
        if (request.MemberEpoch < 0)
            return await LeaveAsync(request.MemberEpoch).ConfigureAwait(false);
        long startMicros = store.NowMicros;
        for (int attempt = 0; attempt < AttemptsMax; attempt++)
        {
            outcome = await UpdateAsync(request, newMember).ConfigureAwait(false);
            if (outcome.Error == KafkaError.None)
                return Respond(request, IntervalMsAfter(request, (store.NowMicros - startMicros) / 1_000));
            if (outcome != Overtaken)
                return Refuse(request, outcome);
        }
        return new(Unavailable.Error, ErrorMessage: null);
    }

    private async Task<Response> LeaveAsync(int epoch)
    {
        Error error = Error.UnknownMemberId;
        if (epoch == Request.StaticLeaveEpoch)
        {
            var depart = new KafkaGroupStep { Kind = Kind.Depart, Caller = new KafkaCaller { Id = memberId } };
            error = await WriteAsync(depart).ConfigureAwait(false);
        }
        if (error == Error.UnknownMemberId)
        {
            var leave = new KafkaGroupStep { Kind = Kind.Leave, Members = { new KafkaMember { Id = memberId } } };
            error = await WriteAsync(leave).ConfigureAwait(false);
        }
        return new((KafkaError)error, ErrorMessage: null, memberId, epoch);
    }

    private async Task<Error> WriteAsync(KafkaGroupStep step) =>
        (await store.ChangeAsync(KafkaGroupCommand.Write(group, step), stop).ConfigureAwait(false)).Error;

    private async Task<KafkaOutcome> UpdateAsync(Request request, Func<KafkaMember> newMember)
    {
        bool joins = request.MemberEpoch == 0;
        // librdkafka names its instance only in full requests.
        string? instance = request.InstanceId ?? (joins ? null : _member?.Instance);
        var caller = new KafkaCaller { Id = memberId, Instance = instance ?? "", Generation = request.MemberEpoch };
        KafkaOutcome outcome = await AskAsync(caller).ConfigureAwait(false);
        if (outcome.Error != KafkaError.None)
            return outcome;
        KafkaSubscription? asked = HeartbeatRules.SubscriptionOf(request, joins ? null : _subscription);
        Resolution? resolution = asked is null
            ? await TakeWatchedAsync().ConfigureAwait(false)
            : await resolver.ResolveAsync(asked, Topics).ConfigureAwait(false);
        if (resolution is { Subscription: null })
            return resolution.Refusal;
        // A member that joins has no positions.
        if (resolution is { HasReplacedTopic: true } && !joins)
            return await TryRestartAsync().ConfigureAwait(false) ? new(KafkaError.FencedMemberEpoch) : Unavailable;
        KafkaAssignment? released = HeartbeatRules.ReleasedBy(request, _assignment?.Revoked);
        if (resolution is null && released is null && !NeedsBeat(request))
            return default;
        uint rebalanceMs = request.RebalanceTimeoutMs < 0 ? _member!.RebalanceMs : (uint)request.RebalanceTimeoutMs;
        outcome = await BeatAsync(new KafkaGroupStep
        {
            Kind = Kind.Beat,
            Caller = caller,
            Member = new(newMember()) { Id = memberId, Instance = caller.Instance, RebalanceMs = rebalanceMs },
            Subscription = resolution?.Subscription,
            Released = released,
            Replaces = _member?.Id ?? "",
            Revision = _member?.Revision ?? 0,
        }).ConfigureAwait(false);
        if (outcome.Error != KafkaError.GroupMaxSizeReached || asked is not null)
            return outcome;
        // That error would end the client, although only its topics have changed.
        store.NoteFullGroup($"group {group} does not get its new topics or partitions");
        _unwatchedBeats = FullGroupPauseBeats;
        return Overtaken;
    }

    private bool NeedsBeat(Request request)
    {
        // A delayed BEAT for an earlier try of this request must fail once the member has learned its epoch.
        bool hasMissedEpoch = request.MemberEpoch != _member!.Epoch;
        bool hasNewTimeout = request.RebalanceTimeoutMs >= 0 && request.RebalanceTimeoutMs != _member.RebalanceMs;
        return hasMissedEpoch || hasNewTimeout || _assignment!.HasFreeTarget;
    }

    private async ValueTask<KafkaOutcome> AskAsync(KafkaCaller caller)
    {
        bool joins = caller.Generation == 0;
        var question = new KafkaHeartbeat { Kind = KafkaHeartbeat.Types.Kind.Assigned, Caller = caller };
        if (!joins && _assignment is not null)
            question.Revision = _member!.Revision;
        (KafkaGroupReply reply, ulong version) =
            await store.AskAsync(KafkaGroupCommand.Heartbeat(group, question), stop).ConfigureAwait(false);
        Error error = reply.Groups is [var classic] ? HeartbeatRules.CheckMigration(classic) : reply.Error;
        if (error != Error.None)
            return HeartbeatRules.OutcomeOf(error);
        Version = version;
        _assignment = reply.MemberAssignment;
        if (joins || reply.Found is not null)
        {
            _member = reply.Found;
            _subscription = reply.Subscription;
            Topics = new JoinedTopics(_subscription?.Topics ?? [], _assignment?.Revoked);
            // The member may have been told something else on another connection.
            _sent = null;
        }
        return default;
    }

    private async Task<KafkaOutcome> BeatAsync(KafkaGroupStep step)
    {
        // A client that has gone may have sent later heartbeats elsewhere, and the query would have seen their effect.
        if (hasClientClosed())
            return Unavailable;
        ClientResult result = await store.WriteAsync(KafkaGroupCommand.Write(group, step), stop).ConfigureAwait(false);
        KafkaGroupReply reply = KafkaGroupRequests.ReplyOf(result);
        KafkaOutcome outcome = HeartbeatRules.OutcomeOf(reply.Error);
        if (outcome.Error != KafkaError.None)
            return outcome;
        int epoch = reply.Generation;
        KafkaAssignment revoked = _assignment?.Revoked ?? new KafkaAssignment();
        outcome = await AskAsync(new KafkaCaller(step.Caller) { Generation = epoch }).ConfigureAwait(false);
        if (outcome.Error != KafkaError.None)
            return outcome;
        // A plan may have revoked a partition that the client does not have, and would therefore never report.
        return _assignment!.Revoked.Flatten().Except(revoked.Flatten()).Any() ? Overtaken : default;
    }

    // Null if the member's topics are not known to have changed.
    private async ValueTask<Resolution?> TakeWatchedAsync()
    {
        if (_unwatchedBeats > 0)
        {
            _unwatchedBeats--;
            return null;
        }
        if (_watch is { Result.IsCompletedSuccessfully: true, Result.Result: null })
            _watch = null;
        if (_watch is null)
        {
            _watch = new Watch(_member!.Revision, WatchAsync());
            if (!_watch.Result.IsCompleted)
                await Task.WhenAny(_watch.Result, store.DelayAsync(WatchPatienceMs, stop)).ConfigureAwait(false);
        }
        if (_watch is not { Result.IsCompleted: true } ended)
            return null;
        _watch = null;
        return ended.Revision == _member!.Revision ? await ended.Result.ConfigureAwait(false) : null;
    }

    // If another of its topics is in a shard that is down, the member cannot be removed yet, and its heartbeats go on.
    private async Task<Resolution?> WatchAsync()
    {
        Resolution? found = await resolver.WatchAsync(_subscription!, Topics).ConfigureAwait(false);
        if (found is not { HasReplacedTopic: true })
            return found;
        return await TryRestartAsync().ConfigureAwait(false) ? found : null;
    }

    private async Task<bool> TryRestartAsync()
    {
        var session = new KafkaSession(group, new KafkaCaller { Id = memberId });
        Error error = await new SubscribedTopics(store).RestartAsync(session, stop).ConfigureAwait(false);
        return error == Error.UnknownMemberId;
    }

    private Response Refuse(Request request, KafkaOutcome outcome)
    {
        bool isRepeat = outcome == _lastRefusal;
        _lastRefusal = outcome;
        bool mayHideInstance = _member is null && request is { InstanceId: null, RebalanceTimeoutMs: < 0 };
        KafkaError error = outcome.Error switch
        {
            // Only a full request shows whether the member's next join would take an instance from its successor.
            KafkaError.FencedMemberEpoch when mayHideInstance && !isRepeat => Unavailable.Error,
            // librdkafka 2.14 would retry these for ever, and tell its application nothing.
            KafkaError.InvalidRegularExpression or KafkaError.GroupIdNotFound when isRepeat =>
                KafkaError.InvalidRequest,
            _ => outcome.Error,
        };
        return new(error, outcome.Message);
    }

    // librdkafka uses the interval as the timeout of its heartbeats, until one succeeds. With a short interval and a
    // slow store, none would. So only a join, whose plan follows at once, gets a shorter one, and only if it was quick.
    private int IntervalMsAfter(Request request, long elapsedMs)
    {
        int usualMs = KafkaGroupRules.HeartbeatMsOf(_member!);
        return request.MemberEpoch == 0 && _assignment!.Awaits
            ? (int)Math.Clamp(JoinTimeFactor * elapsedMs, Math.Min(SecondHeartbeatMs, usualMs / 4), usualMs)
            : usualMs;
    }

    private Response Respond(Request request, int intervalMs)
    {
        KafkaAssignment assigned = _assignment!.Assigned;
        if (MustAskForList(request))
            return new(Unavailable.Error, ErrorMessage: null);
        var response = new Response(KafkaError.None, ErrorMessage: null, memberId, _member!.Epoch, intervalMs);
        // A client sends all fields after an error, when it may have missed a response.
        bool mayLackIt = request.RebalanceTimeoutMs >= 0 || request.MemberEpoch != _member.Epoch;
        if (!mayLackIt && assigned.Equals(_sent))
            return response;
        _sent = assigned;
        IEnumerable<Request.Topic> topics =
            assigned.Topics.Select(set => new Request.Topic(TopicUuid.Of(set.Topic, set.Files), [.. set.Partitions]));
        return response with { Assignment = new([.. topics]) };
    }

    // librdkafka sends no list if a partition is revoked while it still looks for the topic. But a list that is asked
    // for also lacks what a slow application is about to take up, so this waits until the member is nearly removed.
    private bool MustAskForList(Request request)
    {
        if (_assignment!.Revoked.Topics.Count == 0 || request.TopicPartitions is not null)
        {
            _askForListMicros = null;
            return false;
        }
        long marginMs = Math.Min(_member!.RebalanceMs / 2, ListMarginBeats * KafkaGroupRules.HeartbeatMsOf(_member));
        _askForListMicros ??= store.NowMicros + ((_member.RebalanceMs - marginMs) * 1_000);
        if (store.NowMicros < _askForListMicros)
            return false;
        _askForListMicros = null;
        return true;
    }

    // A look at the topics of the member in one revision.
    private sealed record Watch(ulong Revision, Task<Resolution?> Result);
}
