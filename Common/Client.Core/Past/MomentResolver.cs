using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>Where a moment lies in one log.</summary>
/// <param name="Log">The log.</param>
/// <param name="Index">The last index that counts.</param>
/// <param name="TimeMicros">The time that the log had then. Keys expire by it, and messages bear it.</param>
internal sealed record PastEnd(PastSources Log, ulong Index, long TimeMicros);

/// <summary>Where a moment lies among the messages of a topic.</summary>
/// <param name="LogMicros">The messages before this time of the log came before the moment.</param>
/// <param name="ClocksMicros">The moment as a time that can be asked for again.</param>
internal readonly record struct MessageCut(long LogMicros, long ClocksMicros);

/// <summary>
/// Finds moments in one log, for keys and for topics. The servers convert a time, and the leader closes it; this class
/// puts the questions in order. Failures are <see cref="PastException"/>s. See <c>docs/design/past.md</c>.
/// </summary>
/// <param name="log">The servers of the log.</param>
/// <param name="cancellation">Ends all waits.</param>
internal sealed class MomentResolver(PastSources log, CancellationToken cancellation)
{
    // A leader of 0.12.0 appends its record at once, also if the time has not come.
    private static readonly TimeSpan RepeatPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan AheadMax = TimeSpan.FromMicroseconds(TimeLimits.AheadMicrosMax);

    // A lag with which messages are published is closed within hours.
    private static readonly TimeSpan WrongTimeMax = TimeSpan.FromDays(1);

    /// <summary>A key or prefix that the caller may read, which a server of 0.12.0 requires.</summary>
    public byte[] Key { get; init; } = [];

    /// <summary>See <see cref="PastQuery.NeedsState"/>.</summary>
    public bool NeedsState { get; init; }

    /// <summary>Finds a time that no log reaches back to. Messages outlast the log and its notes.</summary>
    public static MessageCut CutBeforeLog(Moment time, PastException notKept) =>
        notKept.BeginsWithWrongTime && notKept.KeptFrom?.Time - time.Time < WrongTimeMax
            ? throw new PastException(
                PastError.UncertainTime, $"the time of the log was wrong around {time}, and that part is not kept",
                $"Name an offset, or a time from {notKept.KeptFrom} on")
            : new MessageCut(time.TimeMicros, time.TimeMicros);

    /// <summary>The last index of a range or a state.</summary>
    public async ValueTask<PastEnd> FindEndAsync(Moment moment)
    {
        if (moment.Time is not null)
            return await FindTimeAsync(moment).ConfigureAwait(false);
        await ReachAsync(moment.Index).ConfigureAwait(false);
        if (moment.Index > log.End)
            throw PastException.IndexAhead(moment.Index.Value, log.End);
        if (!NeedsState)
            return new PastEnd(log, moment.Index ?? log.End, 0);
        PastPage page = await LocateAsync(0, moment.Index ?? log.End).ConfigureAwait(false);
        if (moment.Index is not null)
            return new PastEnd(log, page.Index, page.TimeMicros);
        if (page.ClocksAheadMicros > TimeLimits.ServedLagMicrosMax)
        {
            throw new PastException(
                PastError.UncertainTime,
                "the time of the log is far behind the voters' clocks, so it is not known which keys have expired",
                "Correct the clocks, or run Client accept-clocks");
        }
        // A key is over at its expiry, even if the leader cannot write its removal.
        long nowMicros = Moment.FromDateTimeOffset(log.Time.GetUtcNow()).TimeMicros - page.ClocksAheadMicros;
        return new PastEnd(log, page.Index, Math.Max(page.TimeMicros, nowMicros));
    }

    /// <summary>The index after which a range begins. An index may be that of the next record.</summary>
    public async ValueTask<ulong> FindStartAsync(Moment moment)
    {
        if (moment.Index is not { } first)
            return (await FindEndAsync(moment).ConfigureAwait(false)).Index;
        await ReachAsync(first - 1).ConfigureAwait(false);
        return first - 1 <= log.End ? first - 1 : throw PastException.IndexAhead(first, log.End);
    }

    /// <summary>A time or now, for a reader of messages.</summary>
    public async ValueTask<MessageCut> FindCutAsync(Moment moment)
    {
        log.IsForTopic = true;
        if (moment.Time is null)
        {
            await ReachAsync(null).ConfigureAwait(false);
            PastPage last = await LocateAsync(0, log.End).ConfigureAwait(false);
            return new MessageCut(last.TimeMicros + 1, last.TimeMicros + last.ClocksAheadMicros + 1);
        }
        return new MessageCut((await FindTimeAsync(moment).ConfigureAwait(false)).TimeMicros, moment.TimeMicros);
    }

    // The time is closed if the record after the cut is committed. Until then, a write that the leader has dated before
    // the time may still be under way, and neither the range before the time nor the one after it would have it.
    private async ValueTask<PastEnd> FindTimeAsync(Moment time)
    {
        long start = log.Time.GetTimestamp();
        for (int attempt = 0; ; attempt++)
        {
            PastPage page = await LocateAsync(time.TimeMicros, log.End).ConfigureAwait(false);
            if (page.State == PastPage.Types.State.Uncertain)
                throw PastException.Uncertain(time, page, takesIndex: log.Group is null && !log.IsForTopic, log.Place);
            if (page.Index < log.End)
                return new PastEnd(log, page.Index, Math.Max(page.TimeMicros, time.TimeMicros - page.LagMicros));
            if (attempt > 0 && time.Time > log.Time.GetUtcNow() + AheadMax)
                throw NotCome(time, $"it is {Moment.FromDateTimeOffset(log.Time.GetUtcNow())} here");
            if (attempt > 1 && log.Time.GetElapsedTime(start) >= log.Patience)
                throw NotClosed(time, page, "the log has not reached it");
            if (attempt > 0)
                await Task.Delay(RepeatPause, log.Time, cancellation).ConfigureAwait(false);
            ClientResult result = await log.AskEnd(time.TimeMicros, cancellation).ConfigureAwait(false);
            if (result.Code == Code.Refused && result.Payload.Span.SequenceEqual(RefusalReason.Future))
                throw NotCome(time, result.Message);
            if (!result.IsOk)
                throw NotClosed(time, page, result.Message);
            log.End = Math.Max(log.End, result.Index);
            log.IsEndCurrent = true;
        }
    }

    // A Logger knows only how far it is itself. Null stands for the present.
    private async ValueTask ReachAsync(ulong? index)
    {
        if (log.IsEndCurrent || index <= log.End)
            return;
        ClientResult result = await log.AskEnd(0, cancellation).ConfigureAwait(false);
        if (!result.IsOk)
        {
            throw new PastException(
                PastError.Unavailable, $"this server has the log up to index {log.End}, and no leader says what came "
                    + $"later: {result.Message}", "Let the question end at that index, or ask a replica");
        }
        log.End = Math.Max(log.End, result.Index);
        log.IsEndCurrent = true;
    }

    private ValueTask<PastPage> LocateAsync(long beforeMicros, ulong last) => log.AskAsync(
        Key,
        new PastQuery
        {
            Kind = PastQuery.Types.Kind.Locate,
            LastIndex = last,
            BeforeMicros = beforeMicros,
            NeedsState = NeedsState,
        },
        cancellation);

    private static PastException NotCome(Moment time, string present) => new(
        PastError.InvalidMoment, $"{time} has not come yet; {present}",
        "Name an earlier time, or now. If a clock is wrong, correct it");

    private PastException NotClosed(Moment time, PastPage last, string cause) => new(
        PastError.Unavailable, $"no record{log.Place} is as late as {time}, and none can be added: {cause}",
        $"Name a time up to {TimeText.Of(last.TimeMicros + last.ClocksAheadMicros)}");
}
