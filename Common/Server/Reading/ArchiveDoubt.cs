using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Common.Reading;

/// <summary>Why a Logger cannot say for certain where a topic ends, or that there is no such topic.</summary>
/// <param name="Code">For programs.</param>
/// <param name="Cause">For people, as a clause.</param>
internal sealed record ArchiveDoubt(string Code, string Cause)
{
    public static ArchiveDoubt Starting { get; } =
        new("starting", "this Logger is starting, and has not heard from its cluster yet");

    public static ArchiveDoubt CutOff { get; } =
        new("cut_off", "this Logger is cut off from its cluster, or cannot write to its disk");

    public static ArchiveDoubt Diverged { get; } = new("diverged", ReadResult.DivergedLogger);

    public static ArchiveDoubt OtherShards { get; } = new(
        "other_shards", "this Logger does not record every shard of the store");

    /// <summary>The time since its copy was last known to be complete; null if that is not known.</summary>
    public TimeSpan? Age { get; init; }

    /// <summary>Whether it is likely to be resolved in a moment.</summary>
    public bool IsSettling { get; init; }

    /// <summary>
    /// Whether the Logger serves what it has in spite of it, as the best answer that it will have for some time.
    /// </summary>
    public bool AllowsAnswer => Code == CutOff.Code || Code == OtherShards.Code;

    public TopicException ToException() => TopicException.Unavailable(Cause);
}

/// <summary>The result of <see cref="ITopicPages.FindCurrentAsync"/>.</summary>
/// <param name="Topic">Null if none was found.</param>
/// <param name="Doubt">Null if a replica would have found the same.</param>
internal readonly record struct TopicLookup(TopicInfo? Topic, ArchiveDoubt? Doubt = null);
