using Chorus.Simulation.Nodes;

namespace Chorus.Simulation.Site;

/// <summary>How the Loggers of a site name each other as their upstream.</summary>
internal enum SiteLayout
{
    /// <summary>None does.</summary>
    Separate,

    /// <summary>Each names the one before it.</summary>
    Chain,

    /// <summary>All others name the first.</summary>
    Star,

    /// <summary>Each names the one before it, and the first, by mistake, names one of the others.</summary>
    Mutual,

    /// <summary>None does, and the first has a fast link of its own.</summary>
    SecondRoute,
}

/// <summary>What a seed decides about a site, its link and its load.</summary>
internal sealed class SitePlan
{
    private readonly int _mistaken;

    public SitePlan(RunId run)
    {
        Layout = run.Pick("layout", [
            SiteLayout.Separate, SiteLayout.Chain, SiteLayout.Chain, SiteLayout.Chain, SiteLayout.Star,
            SiteLayout.Mutual, SiteLayout.SecondRoute, SiteLayout.SecondRoute]);
        Loggers = Layout switch
        {
            SiteLayout.Separate => run.Pick("loggers", [1, 1, 2]),
            SiteLayout.Star => 3,
            _ => run.Pick("loggers", [2, 2, 3]),
        };
        _mistaken = run.Has("ring", 0.5) ? Loggers : 2;
        Voters = run.Pick("voters", [1, 3]);
        DelayMicros = run.Pick("delay", [1_000L, 20_000, 100_000]);
        QueueMicros = run.Pick("queue", [0L, 100_000, 500_000]);
        Loss = run.Pick("loss", [0, 0, 0.02]);
        Headroom = run.Pick("headroom", [1.3, 1.3, 1.6, 3]);
        LoadBytesPerSecond = run.Pick("load", [6_000, 12_000]);
        // With less, the narrowest link that the product supports has more than the headroom.
        if (run.Has("full link", 0.35))
            LoadBytesPerSecond = 24_000;
        IdleTopics = run.Has("many topics", 0.15) ? 200 : 0;
        HasOldLoggers = Layout is SiteLayout.Chain or SiteLayout.Star && run.Has("old loggers", 0.15);
        HasFailingLogs = run.Has("failing logs", 0.25);
        HasFailingArchives = !HasFailingLogs && !HasOldLoggers && run.Has("failing archives", 0.3);
        KeepBytes = HasFailingArchives && run.Has("keep", 0.5) ? 200_000 : null;
        LargestBytes = HasFailingLogs ? 100_000 : run.Pick("largest batch", [100_000, 100_000, 300_000, 1_000_000]);
    }

    public SiteLayout Layout { get; }

    public int Loggers { get; }

    public int Voters { get; }

    public long DelayMicros { get; }

    public long QueueMicros { get; }

    public double Loss { get; }

    /// <summary>The rate of the link, as a multiple of what the Loggers need in a steady state.</summary>
    public double Headroom { get; }

    public int LoadBytesPerSecond { get; }

    /// <summary>Topics without messages. If there are any, the load creates another one every two seconds.</summary>
    public int IdleTopics { get; }

    /// <summary>The length of a large batch, and of a large value.</summary>
    public int LargestBytes { get; }

    /// <summary>Whether the link stays wide, all logs are soon cut, and the run has <see cref="LogFaults"/>.</summary>
    public bool HasFailingLogs { get; }

    /// <summary>Whether the link stays wide, and the run has <see cref="ArchiveFaults"/>.</summary>
    public bool HasFailingArchives { get; }

    /// <summary>The limit of the last Logger's archive; null if it has none.</summary>
    public long? KeepBytes { get; }

    /// <summary>Whether the Loggers tell their followers only what those of 0.10.0 tell.</summary>
    public bool HasOldLoggers { get; }

    /// <summary>How many Loggers must copy over the link.</summary>
    public int DirectLoggers => Layout switch
    {
        SiteLayout.Separate => Loggers,
        SiteLayout.SecondRoute => Loggers - 1,
        _ => 1,
    };

    /// <summary>The upstream of a Logger, by its number from 1; empty if it has none.</summary>
    public string UpstreamOf(int logger) => Layout switch
    {
        SiteLayout.Mutual when logger == 1 => $"o{_mistaken}",
        SiteLayout.Chain or SiteLayout.Mutual when logger > 1 => $"o{logger - 1}",
        SiteLayout.Star when logger > 1 => "o1",
        _ => "",
    };

    /// <summary>The limit of a Logger's archive, by its name.</summary>
    public long? KeepBytesOf(string logger) => logger == $"o{Loggers}" ? KeepBytes : null;

    public override string ToString() =>
        $"site {Layout}, {LoadBytesPerSecond} bytes a second, largest {LargestBytes}, {IdleTopics} idle topics; link "
        + $"{Headroom} times the need, delay {DelayMicros} us, queue {QueueMicros} us, loss {Loss}"
        + (HasFailingLogs ? "; failing logs" : "") + (HasOldLoggers ? "; old Loggers" : "")
        + (HasFailingArchives ? "; failing archives" : "") + (KeepBytes is null ? "" : "; the last has a limit");
}
