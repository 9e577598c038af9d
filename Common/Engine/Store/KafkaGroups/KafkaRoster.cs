using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Keeps a group's subscriptions and its table in step with its members.</summary>
internal static class KafkaRoster
{
    /// <summary>About how much a group grows if a member, or a new one, takes a subscription.</summary>
    public static long GrowthBytes(
        KafkaGroupInfo group, KafkaMember? known, KafkaSubscription? subscription, bool hasTable)
    {
        if (subscription is null)
            return 0;
        long bytes = hasTable ? KafkaTableChanges.GrowthBytes(group, subscription) : 0;
        if (group.Subscriptions.Contains(subscription))
            return bytes;
        bool freesFormer = group.Members.Count(member => member.Subscription == known?.Subscription) == 1;
        int freedBytes = freesFormer ? group.SubscriptionOf(known)?.CalculateSize() ?? 0 : 0;
        return bytes + subscription.CalculateSize() - freedBytes;
    }

    /// <summary>Gives a member a subscription. Members share equal ones, since those can be large.</summary>
    public static void Subscribe(KafkaGroupInfo group, KafkaMember member, KafkaSubscription? subscription)
    {
        if (subscription is null)
            return;
        if (!group.Subscriptions.Contains(subscription))
            group.Subscriptions.Add(subscription);
        member.Subscription = group.Subscriptions.IndexOf(subscription) + 1;
    }

    /// <summary>Adapts or drops the table after a member has come or gone, or has another subscription.</summary>
    public static void FollowMembers(KafkaGroupInfo group)
    {
        DropUnusedSubscriptions(group);
        if (group.Table is null)
            return;
        if (!group.Members.All(member => member.IsClassic()))
        {
            new KafkaTableChanges(group).Refit();
            return;
        }
        // A plan for this table may still be under way, and the next table must not take it for its own.
        group.TableEpoch = group.Table.Epoch;
        group.Table = null;
        foreach (KafkaMember member in group.Members)
            member.Number = KafkaGroupViews.Nobody;
    }

    private static void DropUnusedSubscriptions(KafkaGroupInfo group)
    {
        KafkaSubscription[] before = [.. group.Subscriptions];
        int[] numbers = new int[before.Length];
        group.Subscriptions.Clear();
        foreach (KafkaMember member in group.Members.Where(member => member.Subscription > 0))
        {
            int index = member.Subscription - 1;
            if (numbers[index] == 0)
            {
                group.Subscriptions.Add(before[index]);
                numbers[index] = group.Subscriptions.Count;
            }
            member.Subscription = numbers[index];
        }
    }
}
