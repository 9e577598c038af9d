using System.Text.Json.Nodes;

namespace Chorus.Common.Client;

/// <summary>A job for an operator, the same on the command line and over HTTP.</summary>
/// <param name="State">One of <see cref="States"/>.</param>
/// <param name="Partition">Of its message in the consumer's topic, also for a dead job.</param>
/// <param name="Offset">The same.</param>
internal sealed record ListedJob(string State, uint Partition, ulong Offset)
{
    public const string Running = "running";
    public const string Delayed = "delayed";
    public const string Waiting = "waiting";
    public const string Dead = "dead";

    public const int DefaultLimit = 100;

    /// <summary>In the order of a listing.</summary>
    public static string[] States { get; } = [Running, Delayed, Waiting, Dead];

    /// <summary>The attempts that have begun; null if the cluster does not know them.</summary>
    public long? Attempt { get; init; }

    /// <summary>When its lease or its delay ends, or has ended.</summary>
    public DateTimeOffset? Due { get; init; }

    /// <summary>When it has become a dead letter.</summary>
    public DateTimeOffset? Died { get; init; }

    /// <summary>Why its last attempt has failed; null if none has, or the cluster does not know.</summary>
    public string? Error { get; init; }

    /// <summary>Its offset in the dead-letter topic.</summary>
    public long? Letter { get; init; }

    public JsonObject ToJson() => new()
    {
        ["state"] = State,
        ["partition"] = Partition,
        ["offset"] = Offset,
        ["attempt"] = Attempt,
        ["due"] = Due?.UtcDateTime,
        ["died"] = Died?.UtcDateTime,
        ["error"] = Error,
        ["letter"] = Letter,
    };
}
