using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Shards;

/// <summary>
/// Makes the moves that the map wants, one at a time, as a client of the groups. It runs beside the home's leader and
/// stores nothing: a successor continues from the map, and two at once only slow each other down.
/// </summary>
/// <param name="network">The groups; the servers that it was given are the home's.</param>
/// <param name="options">Sizes and pauses.</param>
/// <param name="logger">Where lines go.</param>
internal sealed partial class ShardMover(IShardNetwork network, ShardMoverOptions options, ILogger logger)
{
    // Pairs of groups between which a move has failed, and when they are tried again.
    private readonly Dictionary<(uint Source, uint Target), long> _retryAtMs = [];
    private string _loggedObstacle = "";

    /// <summary>Runs until it is cancelled.</summary>
    public async Task RunAsync(CancellationToken cancellation)
    {
        var calls = new ShardCalls(network, cancellation);
        var copies = new ShardCopies(calls, options);
        while (true)
        {
            long pauseMs;
            try
            {
                pauseMs = await WorkAsync(calls, copies).ConfigureAwait(false) ? 0 : options.IdleMs;
            }
            catch (ShardException error)
            {
                Log(error.Message);
                pauseMs = options.IdleMs;
            }
            cancellation.ThrowIfCancellationRequested();
            if (pauseMs > 0)
                await calls.DelayAsync(pauseMs).ConfigureAwait(false);
        }
    }

    private static string TextOf(ShardException error) =>
        error.Cure.Length > 0 ? $"{error.Message}. {error.Cure}" : error.Message;

    [LoggerMessage(4200, LogLevel.Information, "moved slots {Slots} from group {Source} to group {Target} in {Ms} ms")]
    private static partial void Moved(ILogger logger, string slots, string source, string target, long ms);

    [LoggerMessage(4201, LogLevel.Warning, "slots cannot move at the moment: {Obstacle}")]
    private static partial void Obstructed(ILogger logger, string obstacle);

    // Returns whether there may be more to do at once.
    private async Task<bool> WorkAsync(ShardCalls calls, ShardCopies copies)
    {
        (ShardLayout layout, ShardReport home) = await calls.MapAsync().ConfigureAwait(false);
        if (home.State.PreparedGeneration != 0)
            throw ShardCalls.Rebinding();
        copies.Work(layout);
        if (copies.HasNews(layout) && new ShardPlanner(layout) is var planner && copies.Update(planner))
            return await calls.TrySetMapAsync(planner.ToLayout()).ConfigureAwait(false);
        if (layout.Map.Move is not null)
            return await MoveAsync(calls, layout).ConfigureAwait(false);
        if (ShardMoveRun.IsHeld(layout.Map, home.TimeMicros) || !layout.HasMoves)
        {
            await NoteAsync(calls, layout, "").ConfigureAwait(false);
            return false;
        }
        return await PlanAsync(calls, layout).ConfigureAwait(false);
    }

    private async Task<bool> MoveAsync(ShardCalls calls, ShardLayout layout)
    {
        ShardMove move = layout.Map.Move;
        long beganMs = calls.NowMs;
        try
        {
            await new ShardMoveRun(calls, options, layout).RunAsync().ConfigureAwait(false);
        }
        catch (ShardException error)
        {
            string obstacle = TextOf(error);
            Log(obstacle);
            _retryAtMs[(move.Source, move.Target)] = calls.NowMs + options.RetryMs;
            await calls.ChangeAsync(layout.Home, (planner, _) =>
            {
                if (planner.Map.Move is not { } current || current.Number != move.Number
                    || (current.Decided && planner.Map.Obstacle == obstacle))
                    return false;
                if (current.Decided)
                    planner.Map.Obstacle = obstacle;
                else
                    planner.GiveUp(obstacle);
                return true;
            }).ConfigureAwait(false);
            return false;
        }
        _loggedObstacle = "";
        (string slots, long ms) = (ShardSlots.Text(move.Slots), calls.NowMs - beganMs);
        (string source, string target) = (layout.Group(move.Source).Name, layout.Group(move.Target).Name);
        Moved(logger, slots, source, target, ms);
        return true;
    }

    private async Task<bool> PlanAsync(ShardCalls calls, ShardLayout layout)
    {
        // The pair whose failure is oldest goes first, so that groups which are down do not hold up the others.
        IGrouping<(uint Source, uint Target), int> pair = Enumerable.Range(0, ShardSlots.Count).Reverse()
            .Where(slot => layout[slot].Wanted != layout[slot].Owner)
            .GroupBy(slot => (layout[slot].Owner, layout[slot].Wanted))
            .MinBy(slots => _retryAtMs.GetValueOrDefault(slots.Key, long.MinValue))!;
        if (calls.NowMs < _retryAtMs.GetValueOrDefault(pair.Key, long.MinValue))
            return false;
        (ShardGroup source, ShardGroup target) = (layout.Group(pair.Key.Source), layout.Group(pair.Key.Target));
        var planner = new ShardPlanner(layout);
        try
        {
            ShardReport report = await calls.ReportAsync(source, withSlots: true, withTopics: true)
                .ConfigureAwait(false);
            ulong room = ShardAdmin.RoomOf(await calls.StatusAsync(target).ConfigureAwait(false));
            // The source is still finding the slots of its keys.
            if (report.SlotBytes.Count != ShardSlots.Count)
                return false;
            bool hasNews = planner.NoteTopics(source.Number, report);
            if (hasNews)
                planner.Balance();
            (List<uint> slots, ulong bytes) = Choose(
                pair.Where(slot => planner[slot].Wanted == target.Number && !planner[slot].HasTopics), report, room);
            if (bytes > room)
                throw ShardAdmin.NoRoom(target, bytes, room);
            if (slots.Count > 0)
                planner.Plan(slots, source.Number, target.Number, bytes);
            else if (!hasNews)
                throw HeldByTopics(layout, source, report);
        }
        catch (ShardException error)
        {
            _retryAtMs[pair.Key] = calls.NowMs + options.RetryMs;
            await NoteAsync(calls, layout, TextOf(error)).ConfigureAwait(false);
            return true;
        }
        await calls.TrySetMapAsync(planner.ToLayout()).ConfigureAwait(false);
        return true;
    }

    // The topics were created after an operator's leave or move; the balance alone never wants their slots to move.
    private static ShardException HeldByTopics(ShardLayout layout, ShardGroup source, ShardReport report)
    {
        string[] topics =
        [
            .. report.Topics.Where(topic => layout[ShardTopics.SlotOf(topic)] is var slot
                && slot.Owner == source.Number && slot.Wanted != slot.Owner),
        ];
        return new ShardException(
            $"slots of group {source.Name} cannot move, because they hold {ShardTopics.Text(topics)}",
            "Delete the topics, or " + (source.Leaving
                ? "keep the group with Client shards join"
                : "remove the pins with Client shards move SLOT auto"));
    }

    private (List<uint> Slots, ulong Bytes) Choose(IEnumerable<int> wanted, ShardReport source, ulong room)
    {
        (List<uint> slots, ulong bytes) = ([], 0);
        foreach (int slot in wanted.Take(options.SlotsMax))
        {
            if (slots.Count > 0 && bytes + source.SlotBytes[slot] > Math.Min(room, options.BytesMax))
                break;
            slots.Add((uint)slot);
            bytes += source.SlotBytes[slot];
        }
        return (slots, bytes);
    }

    // Figures in an obstacle change with every attempt, and would fill the map's history.
    private static bool AreAlike(string one, string other) =>
        one.Where(char.IsLetter).SequenceEqual(other.Where(char.IsLetter));

    private async Task NoteAsync(ShardCalls calls, ShardLayout layout, string obstacle)
    {
        Log(obstacle);
        if (AreAlike(layout.Map.Obstacle, obstacle))
            return;
        var planner = new ShardPlanner(layout);
        planner.Map.Obstacle = obstacle;
        await calls.TrySetMapAsync(planner.ToLayout()).ConfigureAwait(false);
    }

    private void Log(string obstacle)
    {
        if (obstacle.Length > 0 && !AreAlike(obstacle, _loggedObstacle))
            Obstructed(logger, obstacle);
        _loggedObstacle = obstacle;
    }
}
