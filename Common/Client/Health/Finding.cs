using System.Text.Json.Nodes;
using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>Something that is not as it should be. Every view of health displays findings, and judges nothing itself.
/// </summary>
/// <param name="Kind">Its entry in the <see cref="FindingCatalogue"/>.</param>
/// <param name="Message">What is wrong, as a sentence that names its subject.</param>
/// <param name="Cure">What to do; may be empty.</param>
internal sealed record Finding(FindingKind Kind, string Message, string Cure)
{
    /// <summary>The member that it concerns; empty if it concerns a whole cluster.</summary>
    public string Node { get; init; } = "";

    /// <summary>The group that it concerns; empty for the cluster that was asked.</summary>
    public string Group { get; init; } = "";

    /// <summary>The topic that it concerns; empty if there is none.</summary>
    public string Topic { get; init; } = "";

    /// <summary>The consumer that it concerns; empty if there is none.</summary>
    public string Consumer { get; init; } = "";

    public Severity Severity => Kind.Severity;

    /// <summary>The message with its group.</summary>
    public string Sentence => Group.Length == 0 || Kind.Source == FindingSource.ShardMap
        ? Message
        : $"group {Group}: {Message}";

    /// <summary>The sentence and the cure.</summary>
    public string Advice => Cure.Length == 0 ? Sentence : $"{Sentence}. {Cure}";

    /// <summary>Whether it may name a topic, which a caller with a prefix limit must not see.</summary>
    public bool MayNameTopic => Topic.Length > 0 || VisibleTopics.MayNameAnyTopic(Kind.Code);

    /// <summary>The most severe first, and among equals the causes before their effects.</summary>
    public static IReadOnlyList<Finding> Sorted(IEnumerable<Finding> findings) =>
    [
        .. findings.OrderByDescending(finding => finding.Severity)
            .ThenBy(finding => FindingCatalogue.PlaceOf(finding.Kind)),
    ];

    /// <summary>The same for a caller with a prefix limit, whose view must not turn green for that.</summary>
    public Finding WithoutTopic() => MayNameTopic
        ? this with
        {
            Message = VisibleTopics.HiddenMessage(Node),
            Cure = VisibleTopics.HiddenCure,
            Topic = "",
            Consumer = "",
        }
        : this;

    /// <summary>The same for one such caller, who may see its own topics.</summary>
    public Finding For(Principal caller) =>
        VisibleTopics.HidesFinding(Kind.Code, Topic, caller) ? WithoutTopic() : this;

    /// <summary>Findings for programs.</summary>
    public static JsonArray Json(IEnumerable<Finding> findings) => [.. findings.Select(one => (JsonNode)one.Json())];

    private JsonObject Json() => new()
    {
        ["code"] = Kind.Code,
        ["severity"] = Kind.SeverityName,
        ["about"] = About(),
        ["message"] = Sentence,
        ["cure"] = Cure,
        ["node"] = NullIfEmpty(Node),
        ["group"] = NullIfEmpty(Group),
        ["topic"] = NullIfEmpty(Topic),
        ["consumer"] = NullIfEmpty(Consumer),
    };

    // The values that doctor has printed since 0.2.0.
    private string About()
    {
        if (Group.Length > 0 || Kind.Source == FindingSource.ShardMap)
            return "shards";
        if (Kind == FindingCatalogue.OldKeyTrusted || Kind == FindingCatalogue.KeyWithoutRole
            || Kind == FindingCatalogue.ConsumerNotGranted)
            return "keys";
        return Node.Length > 0 && !IsReleasedAsProblemOfCluster(Kind) ? Node : "cluster";
    }

    private static bool IsReleasedAsProblemOfCluster(FindingKind kind) => kind.Code is "voter_down" or "learner_down"
        or "logger_down" or "server_down" or "disk_full" or "disk_hangs" or "log_under_repair" or "messages_missing"
        or "no_room_for_messages";

    private static string? NullIfEmpty(string text) => text.Length > 0 ? text : null;
}
