using Chorus.Common.Health;
using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Store;

/// <summary>
/// Counts on the leader which keys a jump over the log's lag removes: before it for <c>doctor</c>, and afterwards for
/// the server's log.
/// </summary>
internal sealed partial class LagExpiries(ReplicaContext replica, KeyMachine keys)
{
    private const long CountMicros = 2_000_000;

    private long _countAtMicros;
    private int? _count;
    private bool _hasToldSkip;

    /// <summary>Called while nothing is being applied, before expired keys are removed.</summary>
    public void BeginDue()
    {
        LogClock time = replica.Time;
        if (time.HasSkippedLag && !_hasToldSkip)
        {
            _hasToldSkip = true;
            KeysExpire(replica.Logger, FindingText.Keys(keys.CountDue(time.NowMicros, FindingText.KeysCountedMax)));
        }
        long lagMicros = time.LagMicros ?? 0;
        if (lagMicros == 0)
        {
            _count = null;
        }
        else if (replica.Clock.MonotonicMicros >= _countAtMicros)
        {
            _countAtMicros = replica.Clock.MonotonicMicros + CountMicros;
            _count = keys.CountDue(time.NowMicros + lagMicros, FindingText.KeysCountedMax);
        }
    }

    /// <summary>Adds the count, if this node leads a log that lags.</summary>
    public void AddTo(Status status)
    {
        if (_count is { } count && replica.Node.Role == Role.Leader)
            status.AddDetails(new ServerDetails { KeysExpiringInLag = (uint)count });
    }

    [LoggerMessage(9602, LogLevel.Warning, "the jump of the log's time has let {Keys} expire")]
    private static partial void KeysExpire(ILogger logger, string keys);
}
