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
    /// <summary>Checks the topics of a member that is about to join, and notes them in it.</summary>
    /// <param name="group">Its group.</param>
    /// <param name="step">An ADD or a JOIN.</param>
    /// <param name="before">The member so far; null for a new one.</param>
    /// <param name="cancellation">The client has gone.</param>
    public async Task<Error> NoteAsync(
        string group, KafkaGroupStep step, KafkaSession? before, CancellationToken cancellation)
    {
        if (step.ProtocolType != ConsumerSubscription.ProtocolType)
            return Error.None;
        TopicInfo?[]? topics = await store
            .FindTopicsAsync(JoinedTopics.SubscriptionOf(step.Member), group, ReadMode.Index, cancellation)
            .ConfigureAwait(false);
        if (topics is null || (before is not null && !await TryLoadAsync(before, cancellation).ConfigureAwait(false)))
            return Error.CoordinatorNotAvailable;
        if (before is not null && topics.Any(before.Topics!.IsReplacedBy))
            return await RestartAsync(before, cancellation).ConfigureAwait(false);
        if (topics.FirstOrDefault(topic => KafkaCommits.ConsumerOf(topic, group)?.Members.Count > 0) is { } taken)
        {
            store.WarnOfOwnMembers(group, taken.Name);
            return Error.InconsistentGroupProtocol;
        }
        JoinedTopics.AddTo(step.Member, topics);
        return Error.None;
    }

    /// <summary>Reads <see cref="KafkaSession.Topics"/> unless it is known; false if the store fails.</summary>
    public async ValueTask<bool> TryLoadAsync(KafkaSession session, CancellationToken cancellation)
    {
        if (session.Topics is not null || !session.IsMember)
            return true;
        (KafkaGroupReply reply, _) = await FindGroupAsync(session, cancellation).ConfigureAwait(false);
        if (reply.Error == Error.None)
            session.Topics = JoinedTopics.Of(MemberOf(reply, session));
        return reply.Error == Error.None;
    }

    /// <summary>Restarts a member if this replica knows that one of its topics was replaced.</summary>
    public async Task WatchAsync(KafkaSession session, CancellationToken cancellation)
    {
        if (!await TryLoadAsync(session, cancellation).ConfigureAwait(false) || session.Topics is not { } joined)
            return;
        TopicInfo?[]? topics =
            await store.FindTopicsAsync(joined.Names, group: "", ReadMode.Stale, cancellation).ConfigureAwait(false);
        if (topics?.Any(joined.IsReplacedBy) == true)
            await RestartAsync(session, cancellation).ConfigureAwait(false);
    }

    /// <summary>Rewinds the group in the topics that were replaced under a member, and removes the member.</summary>
    /// <returns>The error for the member's request.</returns>
    public async Task<Error> RestartAsync(KafkaSession session, CancellationToken cancellation)
    {
        // While the member is in the group, no generation has given the new topic to others.
        (KafkaGroupReply reply, ulong fence) = await FindGroupAsync(session, cancellation).ConfigureAwait(false);
        if (reply.Error != Error.None)
            return reply.Error;
        if (MemberOf(reply, session) is not { } member)
            return Error.UnknownMemberId;
        var joined = JoinedTopics.Of(member);
        TopicInfo?[]? topics =
            await store.FindTopicsAsync(joined.Names, group: "", ReadMode.Index, cancellation).ConfigureAwait(false);
        if (topics is null)
            return Error.CoordinatorNotAvailable;
        TopicInfo[] replaced = [.. topics.Where(joined.IsReplacedBy).OfType<TopicInfo>()];
        // The member has joined again since this session began.
        if (replaced.Length == 0)
            return Error.IllegalGeneration;
        foreach (TopicInfo topic in replaced)
        {
            if (!await TryRewindAsync(session.Group, topic, fence, cancellation).ConfigureAwait(false))
                return Error.CoordinatorNotAvailable;
        }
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

    // Without offsets, most clients would begin at the end. FORGET stores them without a check of the caller.
    private async Task<bool> TryRewindAsync(string group, TopicInfo topic, ulong fence, CancellationToken cancellation)
    {
        var commit = new KafkaCommit { Kind = KafkaCommit.Types.Kind.Forget, Group = group, Fence = fence };
        for (int partition = 0; partition < topic.Partitions.Count; partition++)
        {
            if (await store.FindFirstAsync(topic, partition, cancellation).ConfigureAwait(false) is not { } first)
                return false;
            commit.Offsets.Add(new KafkaOffset { Partition = (uint)partition, Offset = first });
        }
        KafkaGroupReply reply =
            await store.ChangeAsync(KafkaGroupCommand.Commit(topic.Name, commit), cancellation).ConfigureAwait(false);
        if (reply.Error == Error.CoordinatorNotAvailable)
            return false;
        store.Warn($"topic {topic.Name} was created again, so group {group} reads it from its beginning");
        return true;
    }
}
