using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;
using Error = Chorus.Common.Protocol.KafkaGroupError;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Keeps members from reading a topic at the positions of an earlier one of the same name. Such a member is removed,
/// which makes every client drop its positions, and its group begins at the first message of the new topic.
/// </summary>
internal sealed class SubscribedTopics(IKafkaGroupStore store)
{
    /// <summary>The topics that members subscribe to; null if they are not Kafka's consumers.</summary>
    public static HashSet<string>? NamesOf(KafkaGroupInfo group)
    {
        if (group.ProtocolType != ConsumerSubscription.ProtocolType)
            return null;
        HashSet<string> subscribed =
            [.. group.Subscriptions.SelectMany(subscription => subscription.Topics).Select(topic => topic.Name)];
        foreach (KafkaProtocol protocol in group.Members.SelectMany(member => member.Protocols))
        {
            if (ConsumerSubscription.TopicsOf(protocol.Metadata.Memory) is not { } names)
                return null;
            subscribed.UnionWith(names);
        }
        return subscribed;
    }

    /// <summary>Whether Chorus' own client uses the consumer in which a group would store its offsets.</summary>
    public static bool IsTaken(TopicInfo? topic, string group) =>
        KafkaCommits.ConsumerOf(topic, group) is { Members.Count: > 0 } or { Shared: not null };

    /// <summary>Checks the topics of a classic member that is about to join, and notes them in the step.</summary>
    /// <param name="group">Its group.</param>
    /// <param name="step">An ADD or a JOIN.</param>
    /// <param name="before">The member so far; null for a new one.</param>
    /// <param name="mayUse">Whether the caller has the rights for a topic. Others are not noted.</param>
    /// <param name="cancellation">The client has gone.</param>
    public async Task<Error> NoteAsync(
        string group, KafkaGroupStep step, KafkaSession? before, Func<string, bool> mayUse,
        CancellationToken cancellation)
    {
        if (step.ProtocolType != ConsumerSubscription.ProtocolType)
            return Error.None;
        if (before is not null && !await TryLoadAsync(before, cancellation).ConfigureAwait(false))
            return Error.CoordinatorNotAvailable;
        JoinedTopics joined = before?.Topics ?? JoinedTopics.None;
        IEnumerable<string> names = JoinedTopics.SubscriptionOf(step.Member).Where(mayUse).Union(joined.Names);
        // A topic whose cluster is down keeps its mark, and must not keep the member from reading the others.
        (Dictionary<string, TopicInfo> topics, bool isComplete) =
            await store.FindTopicsAsync(names, group, ReadMode.Index, cancellation).ConfigureAwait(false);
        if (topics.Values.Any(joined.IsReplacedBy))
            return await RestartAsync(before!, cancellation).ConfigureAwait(false);
        foreach (string name in JoinedTopics.SubscriptionOf(step.Member))
        {
            if (!IsTaken(topics.GetValueOrDefault(name), group))
                continue;
            store.WarnOfOwnMembers(group, name);
            return Error.InconsistentGroupProtocol;
        }
        joined.AddTo(step, topics, isComplete, mayUse);
        return Error.None;
    }

    /// <summary>Reads <see cref="KafkaSession.Topics"/> unless it is known; false if the store fails.</summary>
    public async ValueTask<bool> TryLoadAsync(KafkaSession session, CancellationToken cancellation)
    {
        if (session.Topics is not null || !session.IsMember)
            return true;
        (KafkaGroupReply reply, _) = await FindGroupAsync(session, cancellation).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return false;
        KafkaMember? member = MemberOf(reply, session);
        session.Topics = member is null ? JoinedTopics.None : JoinedTopics.Of(reply.Groups[0], member);
        session.HasEpoch |= member?.IsClassic() == false;
        return true;
    }

    /// <summary>Checks a member before it gets its assignment, which may name topics newer than its join.</summary>
    public async Task<Error> CheckAssignedAsync(KafkaSession session, CancellationToken cancellation)
    {
        if (!await TryLoadAsync(session, cancellation).ConfigureAwait(false))
            return Error.CoordinatorNotAvailable;
        bool hasAppeared = await AnyExistsAsync(session.Topics?.Missing ?? [], cancellation).ConfigureAwait(false);
        return hasAppeared ? Error.RebalanceInProgress : Error.None;
    }

    /// <summary>Acts on what this replica knows of a member's topics: that one was replaced, or has appeared.</summary>
    /// <param name="session">Of a classic member.</param>
    /// <param name="hasTable">Whether the server assigns. It learns of new partitions only from a join.</param>
    /// <param name="cancellation">The server stops.</param>
    public async Task WatchAsync(KafkaSession session, bool hasTable, CancellationToken cancellation)
    {
        if (!await TryLoadAsync(session, cancellation).ConfigureAwait(false) || session.Topics is not { } joined)
            return;
        (Dictionary<string, TopicInfo> topics, _) =
            await store.FindTopicsAsync(joined.Names, group: "", ReadMode.Stale, cancellation).ConfigureAwait(false);
        IEnumerable<string> appeared = hasTable
            ? topics.Values.Where(joined.LacksPartitionsOf).Select(topic => topic.Name)
            : joined.Missing.Where(topics.ContainsKey);
        if (topics.Values.Any(joined.IsReplacedBy))
            await RestartAsync(session, cancellation).ConfigureAwait(false);
        // A cluster without a leader answers stale reads, but the next join would again not find its topics.
        else if (await AnyExistsAsync(appeared, cancellation).ConfigureAwait(false))
            session.MustJoinAgain = true;
    }

    /// <summary>Rewinds the group in the topics that were replaced under a member, and removes the member.</summary>
    /// <returns>The error for the member's request.</returns>
    public async Task<Error> RestartAsync(KafkaSession session, CancellationToken cancellation)
    {
        (KafkaGroupReply reply, ulong fence) = await FindGroupAsync(session, cancellation).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply.Error;
        if (MemberOf(reply, session) is not { } member)
            return Error.UnknownMemberId;
        var joined = JoinedTopics.Of(reply.Groups[0], member);
        (Dictionary<string, TopicInfo> topics, bool isComplete) = await store
            .FindTopicsAsync(joined.Found, session.Group, ReadMode.Index, cancellation).ConfigureAwait(false);
        TopicInfo[] replaced = [.. topics.Values.Where(joined.IsReplacedBy)];
        foreach (TopicInfo topic in replaced)
        {
            if (!await TryRewindAsync(reply.Groups[0], topic, fence, cancellation).ConfigureAwait(false))
                return Error.CoordinatorNotAvailable;
        }
        // Only the member's note can tell whether the others were replaced, too.
        if (!isComplete)
            return Error.CoordinatorNotAvailable;
        // If none was, the member has joined again since this session began.
        if (replaced.Length == 0)
            return member.IsClassic() ? Error.IllegalGeneration : Error.StaleMemberEpoch;
        var leave = new KafkaGroupStep { Kind = KafkaGroupStep.Types.Kind.Leave };
        leave.Members.Add(new KafkaMember { Id = member.Id });
        reply = await store.ChangeAsync(KafkaGroupCommand.Write(session.Group, leave), cancellation)
            .ConfigureAwait(false);
        return reply.Error == Error.None ? Error.UnknownMemberId : reply.Error;
    }

    private static KafkaMember? MemberOf(KafkaGroupReply reply, KafkaSession session) =>
        reply.Groups.FirstOrDefault()?.Members.FirstOrDefault(member => member.Id == session.Caller.Id);

    private ValueTask<(KafkaGroupReply, ulong)> FindGroupAsync(KafkaSession session, CancellationToken cancellation) =>
        store.AskAsync(KafkaGroupCommand.Query(session.Group, withMembers: true), cancellation);

    private async Task<bool> AnyExistsAsync(IEnumerable<string> names, CancellationToken cancellation)
    {
        (Dictionary<string, TopicInfo> topics, _) =
            await store.FindTopicsAsync(names, group: "", ReadMode.Index, cancellation).ConfigureAwait(false);
        return topics.Count > 0;
    }

    // Without offsets, most clients would begin at the end. FORGET stores them without a check of the caller.
    private async Task<bool> TryRewindAsync(
        KafkaGroupInfo group, TopicInfo topic, ulong fence, CancellationToken cancellation)
    {
        // A static member may come so late that others have read the new topic, and their offsets must stay.
        bool HasAssignment(KafkaMember member) => !member.Assignment.IsEmpty || member.Granted is not null;
        bool isRead = group.Members.Any(member => HasAssignment(member) && JoinedTopics.Of(group, member).Has(topic))
            || group.Table?.Rows.Any(row => row.Topic == topic.Name && row.Files == topic.Files) == true;
        bool IsToRewind(ConsumerPosition? position) =>
            !isRead || position is null || KafkaCommits.OffsetOf(position).Offset < 0;
        ConsumerInfo? consumer = KafkaCommits.ConsumerOf(topic, group.Name);
        var commit = new KafkaCommit
        {
            Kind = KafkaCommit.Types.Kind.Forget,
            Group = group.Name,
            Fence = fence,
            Files = topic.Files,
        };
        for (int partition = 0; partition < topic.Partitions.Count; partition++)
        {
            ConsumerPosition? position = consumer?.Positions[partition];
            if (position is { Held: true } || !IsToRewind(position))
                continue;
            if (await store.FindFirstAsync(topic, partition, cancellation).ConfigureAwait(false) is not { } first)
                return false;
            commit.Offsets.Add(new KafkaOffset { Partition = (uint)partition, Offset = first });
        }
        if (commit.Offsets.Count == 0)
            return true;
        KafkaGroupReply reply = await new IdleGroups(store)
            .WriteAsync(topic.Name, commit, isNew: consumer is null, cancellation).ConfigureAwait(false);
        if (reply.Error == Error.None)
            store.Warn($"topic {topic.Name} was created again, so group {group.Name} reads it from its beginning");
        // The topic may have been replaced once more.
        return reply.Error is not (Error.CoordinatorNotAvailable or Error.UnknownTopicOrPartition);
    }
}
