using System.CommandLine;
using System.Diagnostics;
using System.Globalization;
using Chorus.Client.CommandLine;
using Chorus.Common.Client;
using Chorus.Common.Feed;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Client.Commands;

/// <summary><c>watch</c>: tells of committed writes to keys, as the feed of a replica does.</summary>
internal sealed class WatchCommand
{
    private const double SecondsMax = 1e8;
    private const double TimerSecondsMax = 4e6;

    private static readonly TimeSpan Look = TimeSpan.FromMilliseconds(100);

    // The changes of a transaction are published together.
    private static readonly TimeSpan RestOfTransaction = TimeSpan.FromMilliseconds(500);

    // Shorter outages are elections, or the time that connecting takes.
    private static readonly TimeSpan OutageMin = TimeSpan.FromSeconds(2);

    private static readonly FeedCursor Now = new(Guid.Empty, new LogIndex(ulong.MaxValue), 0);

    private readonly CommandContext _context;
    private readonly Argument<string> _prefix = new("PREFIX")
    {
        Description = "prefix of the keys to watch; '' for all keys",
    };
    private readonly FlagOption<bool> _exact = Flag.Switch(
        "exact", "only the key PREFIX itself, not longer keys");
    private readonly FlagOption<double> _time = Flag.Value(
        "time", "SECONDS", "stop after this time (default: never)", ParseTime,
        double.PositiveInfinity, null);
    private readonly FlagOption<double> _count = Flag.Value(
        "count", "N", "stop after N changes and the rest of their transaction (default: never)",
        ParseCount, double.PositiveInfinity, null);
    private readonly FlagOption<ulong> _from = Flag.Value(
        "from", "INDEX", "every change from this log index on, inclusive (default: new changes only, best effort)",
        text => Flag.ParseNumber<ulong>("-from", text, 1, long.MaxValue), 0ul, null);
    private readonly FlagOption<FeedCursor?> _cursor = Flag.Value<FeedCursor?>(
        "cursor", "CURSOR",
            "every change after this cursor of an earlier watch, or after 'now'; fails if it is of a different log",
        text => text == "now" ? Now
            : FeedCursor.TryParse(UserText.Trim(text), out FeedCursor cursor)
                && cursor.Positions.All(position => position.Index.Value < long.MaxValue) ? cursor
            : throw ChorusException.Usage(
                $"-cursor: '{text}' is not a cursor",
                "Use CLUSTER/INDEX/CHAIN as watch -o json prints it, or -from for a bare index"),
        null, null);

    private WatchCommand(CommandContext context)
    {
        _context = context;
        // CHORUS_FROM is the server that answers the reads of other commands.
        _from.DefaultValueFactory = _ => 0;
        _cursor.DefaultValueFactory = _ => null;
    }

    public static Command Create(CommandContext context)
    {
        var watch = new WatchCommand(context);
        return new Command(
            "watch", "Prints each committed change of the keys that begin with PREFIX, one line per change, with its "
                + "log index. It reads the feed of a follower if there is one. A watch can miss changes, under "
                + "load and while it switches to another replica: read the key to be sure. It runs until Ctrl-C, "
                + "unless -time or -count ends it.")
        {
            watch._prefix,
        }
            .WithFlags(
                [
                    .. context.ClusterFlags, context.Hex, watch._exact, watch._from, watch._cursor, watch._time,
                    watch._count,
                ])
            .WithExamples(
                new("Client watch user/", "every change of a key that begins with user/"),
                new("Client watch -exact greeting -count 1", "wait for the next change of one key"),
                new("Client watch user/ -from 1", "all past and future changes"),
                new("Client watch '' -time 10 -o json", "all changes for ten seconds, as JSON lines"))
            // With -count a script may wait for changes and ignore the output.
            .Does((parsed, stop) => double.IsFinite(parsed.GetValue(watch._count))
                ? watch.RunAsync(parsed, stop)
                : context.Terminal.WhileReadAsync(end => watch.RunAsync(parsed, end), stop));
    }

    private async Task<int> RunAsync(ParseResult parsed, CancellationToken stop)
    {
        Answer answer = _context.AnswerFor(parsed);
        KeyText text = _context.KeyTextFor(parsed);
        var request = new Request(
            text.Read(parsed.GetRequiredValue(_prefix), "prefix"), parsed.GetValue(_exact), parsed.GetValue(_time),
            parsed.GetValue(_count), _context.TimeoutOf(parsed));
        (ulong from, FeedCursor? cursor) = (parsed.GetValue(_from), parsed.GetValue(_cursor));
        if (from > 0 && cursor is not null)
            throw ChorusException.Usage("-from and -cursor cannot be used together");
        IReadOnlyList<string> servers = _context.ServersOf(parsed);
        ClusterStatus status;
        await using (ClusterAccess cluster = _context.Open(parsed, stop))
        {
            status = await ClusterStatus.AskAsync(OfOneGroup(cluster.Status), servers, only: false)
                .ConfigureAwait(false);
        }
        List<NodeStatus> nodes = [.. Best(status)];
        if (nodes.Count == 0)
            return answer.Fail(status.Silence);
        var output = new WatchOutput(_context.Terminal, answer, text, nodes);
        var clusterId = new Guid(nodes[0].Status!.ClusterId.Span);
        try
        {
            if (from > 0)
                cursor = new FeedCursor(clusterId, new LogIndex(from - 1), 0);
            if (cursor == Now)
                cursor = await EndAsync(servers, request, stop).ConfigureAwait(false);
            else if (cursor?.ClusterId == clusterId && status.Leader?.Status is { } leader
                && cursor.Value.Index.Value > leader.LastIndex)
            {
                output.Warn(
                    $"index {cursor.Value.Index.Next} is beyond the end of the log, which is {leader.LastIndex}");
            }
            if (cursor is { } start)
                await FollowAsync(servers, start, from, request, output, stop).ConfigureAwait(false);
            else
                Listen(clusterId, nodes, servers, request, output, stop);
            // An empty result must not pass for a quiet log.
            return output.Outage is { } outage && !stop.IsCancellationRequested
                ? answer.Fail(new ChorusException(ExitCodes.Unreachable, "unavailable", outage.Why, outage.Cure))
                : ExitCodes.Ok;
        }
        catch (Exception error) when (Explain(error, nodes.Exists(node => node.Status!.IsSharded)) is { } known)
        {
            return answer.Fail(known);
        }
    }

    // Any group leads to the whole store, so the first that answers is taken.
    private static Func<string, Task<Status?>> OfOneGroup(Func<string, Task<Status?>> ask)
    {
        Status? first = null;
        return async address =>
        {
            Status? status = await ask(address).ConfigureAwait(false);
            Guid store = ShardSummaries.StoreOf(status);
            return store != Guid.Empty && Interlocked.CompareExchange(ref first, status, null) is { } chosen
                && ShardSummaries.StoreOf(chosen) == store && chosen.ClusterId != status!.ClusterId ? null : status;
        };
    }

    private static Task<FeedCursor> EndAsync(IReadOnlyList<string> servers, Request request, CancellationToken stop) =>
        new KeyChangeLog(string.Join(',', servers)) { UnavailableAfter = request.OutageAfter }.ReadEndAsync(stop);

    private static ChorusException? Explain(Exception error, bool isSharded) => error switch
    {
        HistoryGapException gap when isSharded => ChorusException.Failed(
            "gap", $"the log of group {gap.ClusterId} is no longer kept from index {gap.LostFrom} on",
            "Watch with -cursor now, and read the keys for what is missing"),
        WrongClusterException other when isSharded => ChorusException.Failed(
            "other_log", other.Why, "Watch with a whole cursor of this store, or with -cursor now and read the keys"),
        HistoryGapException gap => ChorusException.Failed(
            "gap", $"the log is kept from index {gap.KeptFrom} on",
            $"Watch with -from {gap.KeptFrom}, and read the keys for what is missing"),
        WrongClusterException other => ChorusException.Failed(
            "other_log", other.Why, "Check -servers. After a restore, read the keys again and start a new watch"),
        UnknownCommandException unknown => ChorusException.Failed("unknown_command", unknown.Message),
        ClientException refused => Answer.Explain(refused.Result),
        ChangesUnavailableException outage => ChorusException.Failed("unavailable", outage.Why, outage.Cure),
        _ => error as ChorusException,
    };

    private static void Listen(
        Guid clusterId, List<NodeStatus> nodes, IReadOnlyList<string> servers, Request request, WatchOutput output,
        CancellationToken stop)
    {
        long start = Stopwatch.GetTimestamp();
        // Behind a tunnel or a load balancer only the named client ports can be reached. Relays serve watches there.
        string[] named =
            [.. nodes.Where(node => node.Status!.Relays && servers.Contains(node.Address)).Select(one => one.Address)];
        // Feeds refuse a CURVE key that may not read the whole log.
        bool isLimited = nodes.Exists(node => node.Status!.LogRefusal.Length > 0);
        string[] first = isLimited
            ? [.. named.Union(nodes.Select(node => node.Address))]
            : [.. nodes.Select(node => node.Status!.FeedAddress)];
        bool mayFallBack = !isLimited && named.Length > 0;
        if (!TryListen(clusterId, first, isLimited, mayFallBack, start, request, output, stop))
            TryListen(clusterId, named, atClientPorts: true, mayFallBack: false, start, request, output, stop);
    }

    /// <returns>False if it has given up early, because no feed was heard.</returns>
    private static bool TryListen(
        Guid clusterId, string[] feeds, bool atClientPorts, bool mayFallBack, long start, Request request,
        WatchOutput output, CancellationToken stop)
    {
        using var watch = new KeyWatch(clusterId, feeds, request.Prefix, null, atClientPorts)
        {
            UnavailableAfter = request.OutageAfter,
        };
        long told = 0;
        ulong transaction = 0;
        while (!stop.IsCancellationRequested && told < request.Count)
        {
            TimeSpan passed = Stopwatch.GetElapsedTime(start);
            if (passed.TotalSeconds >= request.Seconds)
                break;
            bool hasChange = watch.TryReceive(Look, out KeyChange? change);
            transaction = 0;
            if (hasChange && request.Wants(change!))
            {
                output.Tell(change!);
                told++;
                transaction = watch.IsInTransaction && !request.IsExact ? change!.Index : 0;
            }
            output.Note(watch);
            if (!output.HasHeard && mayFallBack && (passed > KeyWatch.Patience || passed > request.Timeout / 2))
                return false;
            if (!output.HasHeard && passed > request.Timeout)
            {
                throw new ChorusException(
                    ExitCodes.Unreachable, "no_feed",
                    $"nothing was received from {string.Join(", ", watch.SilentFeeds)}",
                    "The feed of a replica is at the port of -raft + 4000 unless -feed says otherwise: it must be "
                        + "reachable from here.");
            }
            output.Note(output.HasHeard ? watch.Outage : null);
        }
        while (transaction > 0 && watch.TryReceive(RestOfTransaction, out var rest) && rest!.Index == transaction)
            output.Tell(rest);
        return true;
    }

    // Out of the log, so that nothing is missing.
    private static async Task FollowAsync(
        IReadOnlyList<string> servers, FeedCursor cursor, ulong from, Request request, WatchOutput output,
        CancellationToken stop)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(stop);
        if (double.IsFinite(request.Seconds))
            end.CancelAfter(TimeSpan.FromSeconds(Math.Min(request.Seconds, TimerSecondsMax)));
        var log = new KeyChangeLog(string.Join(',', servers))
        {
            UnavailableAfter = request.OutageAfter,
            Unavailable = output.Note,
            RoundEnded = output.Note,
        };
        List<KeyChange> command = [];
        long told = 0;
        while (told < request.Count && !end.IsCancellationRequested)
        {
            try
            {
                IAsyncEnumerable<KeyChange> changes =
                    cursor.Index.Value < from ? log.ReadFromAsync(from, end.Token) : log.ReadAsync(cursor, end.Token);
                await foreach (KeyChange change in changes.ConfigureAwait(false))
                {
                    if (request.Wants(change))
                        command.Add(change);
                    if (change.HasMore)
                        continue;
                    cursor = change.Cursor;
                    output.Tell(command, cursor);
                    told += command.Count;
                    command.Clear();
                    if (told >= request.Count)
                        break;
                }
            }
            catch (OperationCanceledException) when (end.IsCancellationRequested)
            {
            }
            catch (UnknownOutcomeException unknown)
            {
                cursor = unknown.Change.Cursor;
                if (unknown.Changes.Any(request.Wants))
                    output.Warn($"the outcome of the conditional write at index {cursor.Index} is unknown");
            }
        }
        output.NoteEnd(cursor);
    }

    /// <summary>Nodes with a feed: followers first, so that the leader has nothing to do with it.</summary>
    private static IEnumerable<NodeStatus> Best(ClusterStatus status) =>
        status.Answered.Where(node => node.Status!.FeedAddress.Length > 0 && node.Status.ClusterId.Length == 16)
            .OrderBy(node => node == status.Leader);

    private static double ParseTime(string text) => TimeText.Seconds(text) is { } seconds and > 0 and <= SecondsMax
        ? seconds
        : throw ChorusException.Usage($"-time: '{text}' is not a positive number", Flag.SecondsCure);

    private static double ParseCount(string text) =>
        double.TryParse(text, NumberStyles.Float, CultureInfo.InvariantCulture, out double number)
            && number > 0 && number <= long.MaxValue
            ? number
            : throw ChorusException.Usage($"-count: '{text}' is not a positive number");

    private sealed record Request(byte[] Prefix, bool IsExact, double Seconds, double Count, TimeSpan Timeout)
    {
        public TimeSpan OutageAfter => Timeout > OutageMin ? Timeout : OutageMin;

        public bool Wants(KeyChange change) =>
            IsExact ? change.Key.Span.SequenceEqual(Prefix) : change.Key.Span.IsShownUnder(Prefix);
    }
}
