using Chorus.Common.Protocol;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.ShardStep.Types.Kind;

namespace Chorus.Common.Shards;

/// <summary>One attempt to finish a map's move, from wherever an earlier one has stopped.</summary>
internal sealed class ShardMoveRun(ShardCalls calls, ShardMoverOptions options, ShardLayout layout)
{
    private const int PollMs = 10;
    private const int MapCheckMs = 500;

    private readonly ShardMove _move = layout.Map.Move;
    private readonly ShardGroup _source = layout.Group(layout.Map.Move.Source);
    private readonly ShardGroup _target = layout.Group(layout.Map.Move.Target);
    private ShardLayout _layout = layout;

    private bool IsDecided => _layout.Map.Move.Decided;

    /// <summary>Whether an operator or a backup holds the moves that are not decided.</summary>
    public static bool IsHeld(ShardMap map, long timeMicros) => map.Paused || timeMicros < map.HeldUntilMicros;

    /// <summary>Runs until the map has the new owner.</summary>
    /// <exception cref="ShardException">The attempt failed.</exception>
    public async Task RunAsync()
    {
        (ShardReply atSource, ClockReading sourceClock) = await TimedAsync(_source, Kind.CopyMap).ConfigureAwait(false);
        ShardRelease? release = atSource.Progress?.Release is { } known && known.Move == _move.Number ? known : null;
        ShardProgress? served = release is null ? null : await TryServeAsync(release).ConfigureAwait(false);
        if (served is null)
        {
            release = await CopyAsync(await ArriveAsync(sourceClock).ConfigureAwait(false), release)
                .ConfigureAwait(false);
            served = await TryServeAsync(release).ConfigureAwait(false)
                ?? throw new ShardException($"group {_target.Name} does not hold what group {_source.Name} released");
        }
        await calls.ChangeAsync(_layout.Home, (planner, _) =>
        {
            if (planner.Map.Move?.Number != _move.Number)
                return false;
            planner.NoteRelease(served.Release.Index);
            planner.Finish(served.VersionOffset);
            return true;
        }).ConfigureAwait(false);
    }

    private ShardStep Step(Kind kind) => new()
    {
        Kind = kind,
        Home = _layout.Home.ClusterId,
        Map = kind == Kind.Piece ? ByteString.Empty : _layout.Bytes,
        Move = _move.Number,
        Bytes = kind == Kind.Arrive ? _move.Bytes : 0,
        Decided = IsDecided,
    };

    private async Task<(ShardReply, ClockReading)> TimedAsync(ShardGroup group, Kind kind)
    {
        long askedMs = calls.NowMs;
        ShardReply reply = await calls.StepAsync(group, Step(kind)).ConfigureAwait(false);
        return (reply, ClockReading.Of(group, reply.TimeMicros, askedMs, calls.NowMs));
    }

    // Returns the number of the attempt, once the target has dropped what an earlier one left.
    private async Task<ulong> ArriveAsync(ClockReading source)
    {
        for (long pauseMs = PollMs; ; pauseMs = Math.Min(2 * pauseMs, 10 * PollMs))
        {
            (ShardReply reply, ClockReading target) = await TimedAsync(_target, Kind.Arrive).ConfigureAwait(false);
            if (!IsDecided)
                await ShardClocks.CheckAsync(calls, target, source, options.ClockSkewMsMax).ConfigureAwait(false);
            if (reply.Progress is { } progress)
                return progress.Attempt;
            await calls.DelayAsync(pauseMs).ConfigureAwait(false);
        }
    }

    private async Task<ShardRelease> CopyAsync(ulong attempt, ShardRelease? release)
    {
        var query = new ShardQuery { Move = _move.Number, BytesMax = options.PieceBytesMax };
        (ulong pieces, ulong changedBytes, long checkedMs) = (0, 0, calls.NowMs);
        while (true)
        {
            long beganMs = calls.NowMs;
            ShardPiece piece = await calls.ExportAsync(_source, query).ConfigureAwait(false);
            query.Cursor = piece.Next;
            if (!piece.Entries.IsEmpty)
            {
                ShardStep step = Step(Kind.Piece);
                (step.Attempt, step.Number) = (attempt, pieces++);
                await calls.StepAsync(_target, step, piece.Entries).ConfigureAwait(false);
            }
            if (release is not null)
            {
                if (piece.Drained)
                    return release;
                continue;
            }
            // Writers that outrun the copy are stopped by the release. No more than the slots hold can be missing then.
            changedBytes += piece.Walked ? (ulong)piece.Entries.Length : 0;
            if (piece.Walked && (piece.BehindBytes <= options.BehindBytesMax || changedBytes > 2 * _move.Bytes))
            {
                release = await ReleaseAsync(attempt).ConfigureAwait(false);
                continue;
            }
            if (!piece.Walked)
                await calls.DelayAsync(options.PausePerPiece * (calls.NowMs - beganMs)).ConfigureAwait(false);
            if (calls.NowMs - checkedMs < MapCheckMs)
                continue;
            (ShardLayout current, ShardReport home) = await calls.MapAsync(_layout.Home).ConfigureAwait(false);
            CheckWanted(current.Map, home.TimeMicros);
            checkedMs = calls.NowMs;
        }
    }

    private async Task<ShardRelease> ReleaseAsync(ulong attempt)
    {
        _layout = await calls.ChangeAsync(_layout.Home, (planner, timeMicros) =>
        {
            CheckWanted(planner.Map, timeMicros);
            bool isNews = !planner.Map.Move.Decided;
            (planner.Map.Move.Decided, planner.Map.Move.Attempt) = (true, attempt);
            return isNews;
        }).ConfigureAwait(false);
        ShardStep step = Step(Kind.Release);
        step.Slots.AddRange(_move.Slots);
        return (await calls.StepAsync(_source, step).ConfigureAwait(false)).Progress.Release;
    }

    private void CheckWanted(ShardMap map, long timeMicros)
    {
        if (map.Move?.Number != _move.Number)
            throw new ShardException("another leader has ended the move");
        if (!map.Move.Decided && IsHeld(map, timeMicros))
            throw new ShardException("moves are paused");
    }

    // Null if the target lacks something. It waits with serving until its clock has reached the source's.
    private async Task<ShardProgress?> TryServeAsync(ShardRelease release)
    {
        ShardStep step = Step(Kind.Serve);
        step.Release = release;
        while (true)
        {
            ShardReply reply = await calls.TryStepAsync(_target, step).ConfigureAwait(false);
            if (reply.Refusal.Length > 0 || reply.Progress.Release is not null)
                return reply.Refusal.Length > 0 ? null : reply.Progress;
            await calls.DelayAsync(Math.Clamp((release.TimeMicros - reply.TimeMicros) / 1_000, 1, 1_000))
                .ConfigureAwait(false);
        }
    }
}
