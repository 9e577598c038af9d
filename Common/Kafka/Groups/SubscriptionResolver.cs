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
    private TopicPattern? _pattern;

    /// <summary>Resolves a subscription that a member has just sent.</summary>
    /// <param name="asked">Without topics.</param>
    /// <param name="before">The member's topics so far. Those of a shard that is down stay as they are.</param>
    public async Task<Resolution> ResolveAsync(KafkaSubscription asked, JoinedTopics before)
    {
        HashSet<string> names = [.. asked.Names];
        if (asked.Pattern.Length > 0)
        {
            TopicPattern pattern = PatternOf(asked.Pattern);
            Dictionary<string, KafkaTopic> listing = await directory.ListAsync(stop).ConfigureAwait(false);
            string[] matches = [.. pattern.Match(listing.Keys).Concat(pattern.Filter(before.Found)).Where(mayUse)];
            if (pattern.Problem is { } problem)
                return new Resolution(Refusal: new(KafkaError.InvalidRegularExpression, problem));
            // With the classic protocol, librdkafka is content if a pattern matches the beginning of a name.
            if (matches.Length == 0)
                store.Warn($"a pattern of group {group} matches no topic yet; note that it must match a whole name");
            names.UnionWith(matches);
        }
        return await LookUpAsync(asked, before, names, isRequest: true).ConfigureAwait(false);
    }

    /// <summary>Looks whether the topics of a stored subscription have changed; null if they have not.</summary>
    public async Task<Resolution?> WatchAsync(KafkaSubscription stored, JoinedTopics before)
    {
        // One listing is cheaper than many lookups, and waits only once for a shard that is down.
        bool usesListing = stored.Pattern.Length > 0 || stored.Topics.Count > KafkaGroupRequests.TopicsAtOnce;
        HashSet<string> suspects = usesListing
            ? CompareWith(await directory.ListAsync(stop).ConfigureAwait(false), stored, before)
            : await CompareEachAsync(stored).ConfigureAwait(false);
        // The member may have connected again with another token. For a named topic, that gives an error.
        if (suspects.Count == 0 && (stored.Pattern.Length == 0 || stored.Topics.All(one => mayUse(one.Name))))
            return null;
        Resolution found = await LookUpAsync(stored, before, suspects, isRequest: false).ConfigureAwait(false);
        return stored.Equals(found.Subscription) ? null : found;
    }

    private static bool Differs(KafkaTopic stored, KafkaTopic? seen) =>
        seen is { Partitions: > 0 } ? !seen.Equals(stored) : stored.Partitions > 0;

    // Without those that a pattern no longer needs. The member may still have positions in a deleted topic, so the
    // newest of those stay, and all whose deletion it has not been told yet.
    private static IEnumerable<KafkaTopic> Prune(
        IEnumerable<KafkaTopic> topics, HashSet<string> named, JoinedTopics before)
    {
        int deleted = 0;
        foreach (KafkaTopic topic in topics.OrderByDescending(topic => topic.Files))
        {
            if (topic.Partitions > 0 || named.Contains(topic.Name) || before.EntryOf(topic.Name).Partitions > 0)
                yield return topic;
            else if (topic.Files != 0 && deleted < JoinedTopics.DeletedMax)
            {
                deleted++;
                yield return topic;
            }
        }
    }

    // The directory forgets patterns if there are many.
    private TopicPattern PatternOf(string text)
    {
        if (_pattern is { Problem: null } known && known.Text == text)
            return known;
        return _pattern = directory.PatternOf(text);
    }

    private HashSet<string> CompareWith(
        Dictionary<string, KafkaTopic> listing, KafkaSubscription stored, JoinedTopics before)
    {
        HashSet<string> suspects =
            [.. stored.Topics.Where(one => Differs(one, listing.GetValueOrDefault(one.Name))).Select(one => one.Name)];
        if (stored.Pattern.Length == 0)
            return suspects;
        TopicPattern pattern = PatternOf(stored.Pattern);
        suspects.UnionWith(
            pattern.Match(listing.Keys).Where(name => before.EntryOf(name).Partitions == 0 && mayUse(name)));
        if (pattern.Problem is { } problem)
            store.Warn($"group {group} finds no new topics: {problem}");
        return suspects;
    }

    private async Task<HashSet<string>> CompareEachAsync(KafkaSubscription stored)
    {
        KafkaTopic?[] seen = await Task.WhenAll(stored.Topics.Select(topic => directory.FindAsync(topic.Name, stop)))
            .ConfigureAwait(false);
        return [.. stored.Topics.Where((one, i) => seen[i] is { } && Differs(one, seen[i])).Select(one => one.Name)];
    }

    // Gives a subscription the present entries for some names.
    private async Task<Resolution> LookUpAsync(
        KafkaSubscription subscription, JoinedTopics before, HashSet<string> names, bool isRequest)
    {
        (Dictionary<string, TopicInfo> present, bool isComplete) =
            await store.FindTopicsAsync(names, group, ReadMode.Index, stop).ConfigureAwait(false);
        HashSet<string> named = [.. subscription.Names];
        foreach (TopicInfo taken in present.Values.Where(topic => SubscribedTopics.IsTaken(topic, group)).ToArray())
        {
            string cause = KafkaGroupRequests.OwnMembersText(group, taken.Name);
            if (isRequest && named.Contains(taken.Name))
                return new Resolution(Refusal: new(KafkaError.InvalidRequest, cause));
            // The member goes on with its other topics.
            store.Warn(cause);
            if (before.EntryOf(taken.Name).Files == 0)
                present.Remove(taken.Name);
        }
        IEnumerable<KafkaTopic> topics = subscription.Topics.Where(topic => !names.Contains(topic.Name))
            .Concat(names.Select(name => before.EntryOf(name, present, isComplete)))
            .Where(topic => mayUse(topic.Name) || named.Contains(topic.Name));
        var resolved = new KafkaSubscription
        {
            Names = { subscription.Names },
            Pattern = subscription.Pattern,
            Assignor = subscription.Assignor,
            Topics = { Prune(topics, named, before).OrderBy(topic => topic.Name, StringComparer.Ordinal) },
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
