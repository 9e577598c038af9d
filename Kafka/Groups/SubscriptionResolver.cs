using Chorus.Common.Protocol;
using Chorus.Kafka.Wire;

namespace Chorus.Kafka.Groups;

/// <summary>
/// Finds the topics that a member of the consumer protocol means by its names and its pattern. The group cannot do
/// that, because it sees neither the member's rights nor the topics of other shards.
/// </summary>
/// <param name="store">The topics.</param>
/// <param name="directory">Says which topics may have changed. Only a linearizable query changes an entry.</param>
/// <param name="group">The member's group.</param>
/// <param name="mayUse">Whether the member has the rights for a topic.</param>
/// <param name="stop">The server stops.</param>
internal sealed class SubscriptionResolver(
    IKafkaGroupStore store, TopicDirectory directory, string group, Func<string, bool> mayUse, CancellationToken stop)
{
    /// <summary>Resolves a subscription that a member has just sent.</summary>
    /// <param name="asked">Without topics.</param>
    /// <param name="before">The member's topics so far. Those of a shard that is down stay as they are.</param>
    public async Task<Resolution> ResolveAsync(KafkaSubscription asked, JoinedTopics before)
    {
        HashSet<string> names = [.. asked.Names];
        if (asked.Pattern.Length > 0)
        {
            TopicPattern pattern = directory.PatternOf(asked.Pattern);
            Dictionary<string, KafkaTopic> listing = await directory.ListAsync(stop).ConfigureAwait(false);
            names.UnionWith(pattern.Match(listing.Keys).Concat(pattern.Filter(before.Found)).Where(mayUse));
            if (pattern.Problem is { } problem)
                return new Resolution(Refusal: new(KafkaError.InvalidRegularExpression, problem));
        }
        return await LookUpAsync(asked, before, names, isRequest: true).ConfigureAwait(false);
    }

    /// <summary>Looks whether the topics of a stored subscription have changed; null if they have not.</summary>
    public async Task<Resolution?> WatchAsync(KafkaSubscription stored, JoinedTopics before)
    {
        HashSet<string> suspects = [];
        Dictionary<string, KafkaTopic>? listing = null;
        if (stored.Pattern.Length > 0)
        {
            TopicPattern pattern = directory.PatternOf(stored.Pattern);
            listing = await directory.ListAsync(stop).ConfigureAwait(false);
            suspects.UnionWith(
                pattern.Match(listing.Keys).Where(name => before.EntryOf(name).Partitions == 0 && mayUse(name)));
            if (pattern.Problem is { } problem)
                store.Warn($"group {group} finds no new topics: {problem}");
        }
        foreach (KafkaTopic[] some in stored.Topics.Chunk(KafkaGroupRequests.TopicsAtOnce))
        {
            bool[] differ = await Task.WhenAll(some.Select(one => DiffersAsync(one, listing))).ConfigureAwait(false);
            suspects.UnionWith(some.Where((_, index) => differ[index]).Select(topic => topic.Name));
        }
        if (suspects.Count == 0)
            return null;
        Resolution found = await LookUpAsync(stored, before, suspects, isRequest: false).ConfigureAwait(false);
        return stored.Equals(found.Subscription) ? null : found;
    }

    private async Task<bool> DiffersAsync(KafkaTopic stored, Dictionary<string, KafkaTopic>? listing)
    {
        KafkaTopic? seen = listing?.GetValueOrDefault(stored.Name);
        if (seen is null && (listing is null || stored.Partitions > 0))
            seen = await directory.FindAsync(stored.Name, stop).ConfigureAwait(false);
        return seen is not null && (seen.Partitions > 0 || stored.Partitions > 0) && !seen.Equals(stored);
    }

    // Gives a subscription the present entries for some names.
    private async Task<Resolution> LookUpAsync(
        KafkaSubscription subscription, JoinedTopics before, HashSet<string> names, bool isRequest)
    {
        ReadMode reads = GroupProtocolMutants.StaleTopicsCount ? ReadMode.Stale : ReadMode.Index;
        (Dictionary<string, TopicInfo> present, bool isComplete) =
            await store.FindTopicsAsync(names, group, reads, stop).ConfigureAwait(false);
        HashSet<string> named = [.. subscription.Names];
        foreach (TopicInfo taken in present.Values.Where(topic => SubscribedTopics.IsTaken(topic, group)).ToArray())
        {
            string cause = KafkaGroupRequests.OwnMembersText(group, taken.Name);
            if (isRequest && named.Contains(taken.Name))
                return new Resolution(Refusal: new(KafkaError.InconsistentGroupProtocol, cause));
            // The member goes on with its other topics.
            store.Warn(cause);
            if (before.EntryOf(taken.Name).Files == 0)
                present.Remove(taken.Name);
        }
        ILookup<bool, KafkaTopic> isNeeded = subscription.Topics.Where(topic => !names.Contains(topic.Name))
            .Concat(names.Select(name => before.EntryOf(name, present, isComplete)))
            .ToLookup(topic => topic.Partitions > 0 || named.Contains(topic.Name));
        // The member may still have positions in a topic that has only just been deleted.
        IEnumerable<KafkaTopic> deleted = isNeeded[false].Where(topic => topic.Files != 0)
            .OrderByDescending(topic => topic.Files)
            .Where((topic, rank) => rank < JoinedTopics.DeletedMax || before.EntryOf(topic.Name).Partitions > 0);
        var resolved = new KafkaSubscription
        {
            Names = { subscription.Names },
            Pattern = subscription.Pattern,
            Assignor = subscription.Assignor,
            Topics = { isNeeded[true].Concat(deleted).OrderBy(topic => topic.Name, StringComparer.Ordinal) },
        };
        return new Resolution(resolved, present.Values.Any(before.IsReplacedBy));
    }
}

/// <summary>What a subscription means now.</summary>
/// <param name="Subscription">With its topics; null if it is refused.</param>
/// <param name="HasReplacedTopic">Whether one of the member's topics was deleted and created again.</param>
/// <param name="Refusal">Why the member cannot have it.</param>
internal sealed record Resolution(
    KafkaSubscription? Subscription = null, bool HasReplacedTopic = false, KafkaOutcome Refusal = default);
