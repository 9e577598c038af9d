using Chorus.Common.Health;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>
/// Counts on the leader which keys and timers a jump over the log's lag would end. If a lag makes
/// <see cref="LagGuard"/> refuse requests, and the jump would end none, it accepts the clocks. Otherwise the counts are
/// for the operator. Used by the loop's thread.
/// </summary>
internal sealed partial class LagReview(ReplicaContext replica, KeyMachine keys, TimerTable? timers)
{
    private const long CountMicros = 2_000_000;

    // Writes wait no longer for the first count, which needs a majority that stores records.
    private const long HoldMicrosMax = 3_000_000;

    private (int Keys, int Timers)? _ending;
    private long _countAtMicros;
    private int _toldSkips;

    // While this node leads with such a lag: when it noticed that, and whether it has declined the jump since.
    private long? _noticedAtMicros;
    private bool _hasDeclined;

    /// <summary>Whether writes wait for the decision, so that a harmless lag refuses none.</summary>
    public bool HoldsWrites => IsRefusing && !_hasDeclined
        && !(replica.Clock.MonotonicMicros - _noticedAtMicros > HoldMicrosMax);

    private bool IsRefusing => replica.Node.Role == Role.Leader && replica.Time.UnconfirmedLagMicros > 0;

    /// <summary>Once a round.</summary>
    public void Work()
    {
        if (!IsRefusing)
        {
            _noticedAtMicros = null;
            _hasDeclined = false;
        }
        else
        {
            _noticedAtMicros ??= replica.Clock.MonotonicMicros;
        }
    }

    /// <summary>Called while nothing is being applied, before expired keys are removed.</summary>
    public void BeginDue(LogIndex applied)
    {
        LogClock time = replica.Time;
        if (time.LagSkips != _toldSkips)
        {
            _toldSkips = time.LagSkips;
            if (keys.CountDue(time.NowMicros, FindingText.KeysCountedMax) is > 0 and int expired)
                KeysExpire(replica.Logger, FindingText.Keys(expired));
        }
        long lagMicros = time.LagMicros ?? 0;
        if (lagMicros == 0)
        {
            _ending = null;
            return;
        }
        if (!HoldsWrites && replica.Clock.MonotonicMicros < _countAtMicros)
            return;
        _countAtMicros = replica.Clock.MonotonicMicros + CountMicros;
        _ending = CountEnding(time.NowMicros, time.NowMicros + lagMicros);
        if (_ending != (0, 0) || lagMicros > LogClock.HarmlessLagMicrosMax)
            _hasDeclined = IsRefusing;
        // A record that is not applied yet may set a key with a lifetime, or a timer.
        else if (IsRefusing && applied == replica.Log.LastIndex)
            time.TryAcceptLag(lagMicros);
    }

    /// <summary>Adds the counts, if this node leads a log that lags.</summary>
    public void AddTo(Status status)
    {
        if (_ending is not { } ending || replica.Node.Role != Role.Leader)
            return;
        var details = new ServerDetails { KeysExpiringInLag = (uint)ending.Keys, TimersDueInLag = (uint)ending.Timers };
        if (IsRefusing && !HoldsWrites)
            details.RefusingLagMs = (ulong)replica.Time.UnconfirmedLagMicros / 1_000;
        status.AddDetails(details);
    }

    [LoggerMessage(9602, LogLevel.Warning, "the jump of the log's time has let {Keys} expire")]
    private static partial void KeysExpire(ILogger logger, string keys);

    // What is due already does not count, unless it hides the rest.
    private (int Keys, int Timers) CountEnding(long nowMicros, long laterMicros)
    {
        const int CountMax = FindingText.KeysCountedMax;
        int Between(Func<long, int> countDue) =>
            countDue(laterMicros) is < CountMax and int all ? all - countDue(nowMicros) : CountMax;

        return (
            Between(micros => keys.CountDue(micros, CountMax)),
            Between(micros => timers?.CountDueBy(micros, CountMax) ?? 0));
    }
}
