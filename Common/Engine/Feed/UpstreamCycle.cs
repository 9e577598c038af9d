namespace Chorus.Common.Feed;

/// <summary>Notices that Loggers name each other as their upstream, and chooses the one that ignores it.</summary>
/// <remarks>
/// Such Loggers get no records while each follows the next. Leaving an upstream that is behind does not end that,
/// because every upstream looks sound again as soon as one of them has turned to the replicas. So each Logger tells its
/// upstream and that one's own list, and the first name of a cycle follows a replica. A list is always made anew from
/// the one before it, so a corrected command line ends the cycle everywhere.
/// </remarks>
internal sealed class UpstreamCycle(string self, string upstream)
{
    private const long AskMicros = 5_000_000;

    private CommitAnswer? _answer;

    /// <summary>Its upstream, that one's upstream, and so on, each once.</summary>
    public IReadOnlyList<string> Upstreams { get; private set; } = upstream.Length == 0 ? [] : [upstream];

    /// <summary>Whether this Logger ignores its upstream.</summary>
    public bool IsBrokenHere { get; private set; }

    /// <summary>Asks the upstream now and then, and takes its answers.</summary>
    /// <returns>Whether <see cref="IsBrokenHere"/> has changed.</returns>
    public bool Watch(LogFollower follower, long nowMicros)
    {
        if (upstream.Length == 0 || follower.Heard.FirstOrDefault(IsUpstreamLogger) is not { } source)
            return false;
        if (source.Answer is not { } answer || nowMicros - answer.AskedAtMicros >= AskMicros)
            follower.Ask(source);
        if (source.Answer is null || source.Answer == _answer)
            return false;
        _answer = source.Answer;
        bool wasBroken = IsBrokenHere;
        Take(source.Answer.Value.Upstreams);
        return IsBrokenHere != wasBroken;
    }

    /// <summary>Takes the list of the upstream.</summary>
    public void Take(IReadOnlyList<string> further)
    {
        string[] names = [.. further.Prepend(upstream).Distinct()];
        int own = Array.IndexOf(names, self);
        Upstreams = own < 0 ? names : names[..(own + 1)];
        IsBrokenHere = own >= 0 && Upstreams.Min(StringComparer.Ordinal) == self;
    }

    private bool IsUpstreamLogger(FeedSource source) => source.Who.IsLogger && source.Who.Id == upstream;
}
