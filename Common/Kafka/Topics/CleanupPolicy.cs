using Chorus.Common.Protocol;

namespace Chorus.Kafka.Topics;

/// <summary>
/// Kafka's <c>cleanup.policy</c>. Chorus stores only whether a topic is compacted. A policy without <c>delete</c> gives
/// it no limits, while Kafka's settings for them stay declared.
/// </summary>
/// <param name="Compacts">Whether only the newest message of each key stays.</param>
/// <param name="Deletes">Whether the limits of age and size apply.</param>
internal readonly record struct CleanupPolicy(bool Compacts, bool Deletes)
{
    public const string Name = "cleanup.policy";

    private const string Compact = "compact";
    private const string Delete = "delete";

    public static CleanupPolicy Default => new(Compacts: false, Deletes: true);

    /// <summary>Reads a list; null if it names something else.</summary>
    public static CleanupPolicy? Parse(string list)
    {
        string[] names = list.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        return names.All(name => name is Compact or Delete)
            ? new(names.Contains(Compact), names.Contains(Delete))
            : null;
    }

    /// <summary>That of a topic, which Chorus' own tools may have changed since it was declared.</summary>
    public static CleanupPolicy Of(TopicSettings settings)
    {
        if (settings.AgeMs > 0 || settings.Bytes > 0)
            return new(settings.Compact, Deletes: true);
        CleanupPolicy? declared = ProduceRules.ValueOf(settings, Name) is { } list ? Parse(list) : null;
        return declared is { } policy && policy.Compacts == settings.Compact
            ? policy
            : new(settings.Compact, Deletes: !settings.Compact);
    }

    public CleanupPolicy With(CleanupPolicy other) => new(Compacts || other.Compacts, Deletes || other.Deletes);

    public CleanupPolicy Without(CleanupPolicy other) => new(Compacts && !other.Compacts, Deletes && !other.Deletes);

    public override string ToString() => (Compacts, Deletes) switch
    {
        (true, true) => $"{Compact},{Delete}",
        (true, false) => Compact,
        (false, true) => Delete,
        (false, false) => "",
    };
}
