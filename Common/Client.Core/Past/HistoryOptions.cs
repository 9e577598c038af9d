namespace Chorus.Common.Client;

/// <summary>Which part of a history is read, and in which order.</summary>
public sealed record HistoryOptions
{
    /// <summary>The first index or time. Default: the beginning of the cluster.</summary>
    public Moment? From { get; init; }

    /// <summary>The last index, or the time before which it ends. Default: now.</summary>
    public Moment? To { get; init; }

    /// <summary>Whether the key is a prefix, so that longer keys are included. Default false.</summary>
    public bool IsPrefix { get; init; }

    /// <summary>Whether the newest change comes first. Default false.</summary>
    public bool NewestFirst { get; init; }
}
