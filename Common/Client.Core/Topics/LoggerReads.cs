using Chorus.Common.Protocol;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Common.Client;

/// <summary>
/// Asks the Loggers for messages that the replicas have trimmed. Messages are gone only if every Logger says so.
/// Thread-safe.
/// </summary>
internal sealed class LoggerReads(TopicSources sources)
{
    /// <summary>Fetches from the Logger at an address; null if it does not respond.</summary>
    public Func<string, TopicFetch, CancellationToken, ValueTask<FetchedPage?>> Ask { get; init; } = sources.FetchAsync;

    /// <summary>
    /// Whether readers wait for a Logger to join if the cluster has none, as after a restore. They also do if the
    /// replicas run with <c>-history</c>.
    /// </summary>
    public bool AwaitsLogger { get; init; }

    /// <summary>Fetches a trimmed offset.</summary>
    /// <param name="fetch">It has the id of the topic.</param>
    /// <param name="trimmedUntil">The first offset that the replicas keep.</param>
    /// <param name="cancellation">Ends the wait.</param>
    public async ValueTask<LoggerAnswer> FetchAsync(
        TopicFetch fetch, ulong trimmedUntil, CancellationToken cancellation)
    {
        string[]? loggers = await sources.LoggersAsync(cancellation).ConfigureAwait(false);
        var answer = new LoggerAnswer { GoneUntil = trimmedUntil, Obstacle = ObstacleOf(loggers) };
        bool isUnknown = false;
        foreach (string logger in loggers ?? [])
        {
            FetchedPage? page = await Ask(logger, fetch, cancellation).ConfigureAwait(false);
            cancellation.ThrowIfCancellationRequested();
            if (page is { State: PageState.Ok } && page.Next > fetch.Offset)
                return new LoggerAnswer { Page = page, Logger = logger };
            if (page is { State: PageState.Trimmed } && page.First > fetch.Offset)
                answer = answer with { GoneUntil = Math.Min(answer.GoneUntil, page.First) };
            else if (page is not { State: PageState.NoTopic })
                answer = answer with { Obstacle = ObstacleOf(logger, page) };
            if (page is { State: PageState.Unavailable, IsLagging: true })
                answer = answer with { IsDownloading = true };
            isUnknown |= page is { State: PageState.NoTopic };
        }
        return isUnknown ? await ConfirmAsync(answer, fetch, cancellation).ConfigureAwait(false) : answer;
    }

    /// <summary>Finds the first offset that any server has of a partition, without reading messages.</summary>
    /// <inheritdoc cref="FetchAsync"/>
    public async ValueTask<LoggerAnswer> FindFirstAsync(
        TopicFetch fetch, ulong trimmedUntil, CancellationToken cancellation)
    {
        string[]? loggers = await sources.LoggersAsync(cancellation).ConfigureAwait(false);
        var answer = new LoggerAnswer { GoneUntil = trimmedUntil, Obstacle = ObstacleOf(loggers) };
        var probe = new TopicFetch(fetch) { Offset = TopicLimits.RangeOffset };
        bool isUnknown = false;
        foreach (string logger in loggers ?? [])
        {
            FetchedPage? page = await Ask(logger, probe, cancellation).ConfigureAwait(false);
            cancellation.ThrowIfCancellationRequested();
            // A Logger that has copied nothing yet does not know where it will begin.
            if (page is { State: PageState.Ok, TopicId: not 0 } && (page.First < page.End || page.End >= trimmedUntil))
                answer = answer with { GoneUntil = Math.Min(answer.GoneUntil, page.First) };
            else if (page is not { State: PageState.NoTopic })
                answer = answer with { Obstacle = ObstacleOf(logger, page) };
            if (page is { State: PageState.Unavailable, IsLagging: true })
                answer = answer with { IsDownloading = true };
            if (answer.GoneUntil == 0)
                return new LoggerAnswer();
            isUnknown |= page is { State: PageState.NoTopic };
        }
        return isUnknown ? await ConfirmAsync(answer, fetch, cancellation).ConfigureAwait(false) : answer;
    }

    /// <summary>Whether all trimmed messages are older than the time in a fetch, so that no Logger is needed.</summary>
    /// <inheritdoc cref="FetchAsync"/>
    public async ValueTask<bool> BeginsAtReplicasAsync(
        TopicFetch fetch, ulong trimmedUntil, CancellationToken cancellation)
    {
        if (fetch.NotBeforeMicros <= 0)
            return false;
        var probe = new TopicFetch(fetch) { Offset = trimmedUntil, BytesMax = 1, WaitMs = 0 };
        ClientResult result = await sources.FetchAsync(probe, cancellation).ConfigureAwait(false);
        if (!result.IsOk || new FetchedPage(result.Payload) is not { State: PageState.Ok } page)
            return false;
        return page.Messages(probe).Select(found => (ulong)found.Offset).FirstOrDefault(page.Next) > trimmedUntil;
    }

    private static string ObstacleOf(string logger, FetchedPage? page) => page switch
    {
        null => $"the Logger at {logger} does not respond; start it and open that port to this machine, or remove a "
            + "lost one with Client members remove",
        { IsDamaged: true } => $"an object in the bucket of the Logger at {logger} is damaged; Client doctor names it",
        { State: PageState.Unavailable, IsLagging: true } =>
            $"the Logger at {logger} cannot read from its bucket yet; see its log",
        { State: PageState.Unavailable } => $"the copy of the Logger at {logger} is damaged; see its log",
        _ => $"the Logger at {logger} is catching up",
    };

    // A Logger forgets the id of a topic that gets more partitions, but keeps its messages.
    private async ValueTask<LoggerAnswer> ConfirmAsync(
        LoggerAnswer answer, TopicFetch fetch, CancellationToken cancellation)
    {
        if (answer.Obstacle is not null)
            return answer;
        ClientResult result = await sources.FetchAsync(fetch, cancellation).ConfigureAwait(false);
        bool isTrimmed = result.IsOk && new FetchedPage(result.Payload).State == PageState.Trimmed;
        return isTrimmed ? answer : answer with { Obstacle = "the topic may have just changed" };
    }

    private string? ObstacleOf(string[]? loggers) => loggers switch
    {
        null => "no replica has said which Loggers the cluster has",
        [] when AwaitsLogger || sources.ExpectsLogger =>
            "the cluster has no Logger; start one, or run the replicas without -history",
        _ => null,
    };
}

/// <summary>What the Loggers say about a trimmed offset: a page, an obstacle, or else that messages are gone.</summary>
internal readonly record struct LoggerAnswer
{
    /// <summary>A page that advances the reader.</summary>
    public FetchedPage? Page { get; init; }

    /// <summary>The address from which the page came.</summary>
    public string? Logger { get; init; }

    /// <summary>Why the reader must wait and ask again.</summary>
    public string? Obstacle { get; init; }

    /// <summary>Whether a Logger is fetching the messages from its bucket.</summary>
    public bool IsDownloading { get; init; }

    /// <summary>Without a page or an obstacle: the next offset that any server has.</summary>
    public ulong GoneUntil { get; init; }
}
