using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>
/// Before the upgrade to 0.13.0, finds the consumers whose callers it may refuse. No server knows who runs a consumer,
/// so this names each one that is closed to all callers that may only consume its topic.
/// </summary>
internal static class ConsumerGrantAdvice
{
    private const string Unchecked = "the consumers that the upgrade to 0.13.0 would refuse are not known, because ";

    private static readonly Version FirstRelease = new(0, 13);

    /// <summary>Whether a server with this version lets a caller act as any consumer.</summary>
    public static bool IsDue(string version) => SetupAdvice.ReleaseOf(version) < FirstRelease;

    /// <summary>Compares the consumers of a cluster with the grants in a keyring.</summary>
    /// <param name="cluster">The connection.</param>
    /// <param name="status">The cluster.</param>
    /// <param name="keyring">The folder with which it was asked; null: none.</param>
    public static async Task<IEnumerable<Finding>> OfAsync(ClusterAccess cluster, ClusterStatus status, string? keyring)
    {
        if (keyring is null || !status.Answered.Any(node => IsDue(node.Status!.Version)))
            return [];
        string trusted = Path.Combine(keyring, Keyring.TrustFolder);
        if (!Directory.Exists(trusted))
            return [NotChecked($"{keyring} has no folder {Keyring.TrustFolder}", "with the keyring of a server")];
        Principal[] callers = [.. CallersIn(trusted).Where(caller => caller.IsLimited && caller.Has(Rights.Consume))];
        // The status is that of one group, and other groups may have topics.
        bool hasNoTopics = status.Answered.All(node => node.Status!.Topics.IsEmpty && !node.Status.IsSharded);
        if (callers.Length == 0 || hasNoTopics)
            return [];
        try
        {
            return Of(await cluster.Topics.ListAsync("", cluster.Stop).ConfigureAwait(false), callers);
        }
        catch (ChorusClientException error)
        {
            return [NotChecked($"the topics cannot be listed: {error.Message}", "with a key that may read all topics")];
        }
    }

    /// <summary>The findings for some topics, and the callers that have prefixes and may consume.</summary>
    public static IEnumerable<Finding> Of(IEnumerable<TopicInfo> topics, IReadOnlyList<Principal> callers)
    {
        foreach (TopicInfo topic in topics)
        {
            bool May(Principal caller, Rights needed) => caller.Has(needed, Resource.Topic(topic.Name));
            Principal[] guests = [.. callers.Where(one => May(one, Rights.Consume) && !May(one, Rights.Write))];
            // Kafka's groups have always needed their caller's prefix.
            IEnumerable<string> names = topic.Consumers.Where(consumer => consumer.Kafka is null)
                .Select(consumer => consumer.Name).Where(name => !JobRules.IsReplayer(name));
            foreach (string name in names)
            {
                bool MayActAs(Principal caller) => caller.Has(Rights.Consume, Resource.Consumer(topic.Name, name));
                // If one credential of an owner has the name, its others are likely to be used for it too.
                string[] owners = [.. guests.Where(MayActAs).Select(caller => caller.Name)];
                Principal[] refused =
                    [.. guests.Where(one => !MayActAs(one) && (owners.Length == 0 || owners.Contains(one.Name)))];
                if (refused.Length > 0)
                    yield return Refusal(topic.Name, name, refused);
            }
        }
    }

    private static Finding Refusal(string topic, string consumer, Principal[] refused)
    {
        string callers = KeyText.Printable(string.Join(" and ", refused.Select(caller => caller.Description)));
        return FindingCatalogue.ConsumerNotGranted.Of(
            $"after the upgrade, {callers} may no longer act as the consumer {consumer} of topic {topic}",
            $"If one of them runs it, add -consumer {ShellWord.Of(consumer)} to its grant, with Client cluster admit "
                + "NAME or Client access trust FILE, and repeat the flag for those that the grant has. If a writer of "
                + "the topic runs it, nothing is to be done");
    }

    private static Finding NotChecked(string cause, string how) =>
        FindingCatalogue.ConsumerNotGranted.Of(Unchecked + cause, $"Run doctor {how}");

    private static IEnumerable<Principal> CallersIn(string trusted)
    {
        var revocations = Revocations.In(trusted);
        foreach (string path in KeyringFolder.Files(trusted, KeyFile.PublicEnd))
        {
            if (KeyringFolder.ReadIfValid(path) is { Grant: { } grant } key && !revocations.Contains(key.Fingerprint))
                yield return grant.HeldBy(key.Name, hasToken: false);
        }
        foreach (string path in KeyringFolder.Files(trusted, TokenFile.End))
        {
            if (KeyringFolder.ReadToken(path) is { } token && !revocations.Contains(token.Fingerprint))
                yield return token.Grant.HeldBy(token.Name, hasToken: true);
        }
    }
}
