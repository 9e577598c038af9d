using Chorus.Common.Protocol;

namespace Chorus.Common.Health;

/// <summary>An entry of the <see cref="FindingCatalogue"/>: one thing that can be wrong, and how the views treat it.
/// </summary>
/// <param name="Code">Never changes, because scripts and alerts use it.</param>
/// <param name="Severity">How bad it is.</param>
/// <param name="Source">Who can find it.</param>
/// <param name="Headline">What the live page says when this is the most severe finding.</param>
/// <param name="Meaning">For the reference: when it is reported, and what follows from it.</param>
internal sealed record FindingKind(
    string Code, Severity Severity, FindingSource Source, string Headline, string Meaning)
{
    /// <summary>Whether <c>status -check</c> fails.</summary>
    public bool FailsCheck { get; init; } = Severity != Severity.Notice;

    /// <summary>Whether <c>wait</c> goes on waiting. It must not if the script's next step may be the cure.</summary>
    public bool HoldsWait { get; init; } = Severity != Severity.Notice;

    /// <summary>The check of <c>/readyz</c> that fails at the node that has found it in itself; null: none.</summary>
    public string? ReadyCheck { get; init; }

    /// <summary>Its own alert; null if that of its severity covers it, or if no server exports it.</summary>
    public string? Alert { get; init; }

    public string SeverityName => Severity switch
    {
        Severity.Critical => "critical",
        Severity.Warning => "warning",
        _ => "notice",
    };

    /// <summary>A finding about a whole cluster.</summary>
    public Finding Of(string message, string cure) => new(this, message, cure);

    /// <summary>A finding about one member.</summary>
    public Finding At(string node, string message, string cure) => new(this, message, cure) { Node = node };
}

/// <summary>Who can find something.</summary>
internal enum FindingSource
{
    /// <summary>A server finds it by itself, and exports it as a metric.</summary>
    Server,

    /// <summary>Only a comparison of the members' statuses shows it.</summary>
    Comparison,

    /// <summary>The shard map and the groups' reports show it.</summary>
    ShardMap,

    /// <summary>Only <c>doctor</c> looks for it: it may be intended, or shows only on the operator's machine.</summary>
    Doctor,
}

/// <summary>The checks of <c>/readyz</c> that findings can fail. Their names are released.</summary>
internal static class ReadyChecks
{
    public const string Leader = "leader";
    public const string Member = "member";
    public const string Data = "data";
    public const string Applied = "applied";
    public const string Reads = "reads";
    public const string Writes = "writes";

    /// <summary>Stands for a Logger's check of a cluster, which bears the Logger's name in that cluster.</summary>
    public const string Logger = "NAME";

    /// <summary>Those of a replica, in the order of the response.</summary>
    public static IReadOnlyList<string> OfReplica { get; } = [Leader, Member, Data, Applied, Reads, Writes];
}
