namespace Chorus.Common.Transfer;

/// <summary>How far an upstream and its follower are, in records.</summary>
internal readonly record struct UpstreamProgress
{
    /// <summary>Changes whenever the upstream gets something.</summary>
    public ulong Position { get; init; }

    /// <summary>What the upstream lacks; 0 if it is about as far as the cluster.</summary>
    public ulong Lag { get; init; }

    /// <summary>Changes whenever the follower gets something, from any source.</summary>
    public ulong OwnPosition { get; init; }

    /// <summary>What the follower lacks.</summary>
    public ulong OwnLag { get; init; }

    /// <summary>Whether the upstream is known to have something that the follower lacks.</summary>
    public bool HasNews { get; init; }

    /// <summary>When the upstream last got a part of what the follower needs next; null if it has not said.</summary>
    public long? ReceivedAtMicros { get; init; }

    /// <summary>Whether the lag is a good part of what replicas keep.</summary>
    public bool IsUrgent { get; init; }
}

/// <summary>Decides when a Logger leaves its named upstream because that is behind, and when it returns.</summary>
/// <remarks>
/// <para>
/// An upstream is usually behind because the link to the replicas was down or is full. A Logger that turns to the
/// replicas then doubles the load on that link, and neither of the two ever catches up. But the upstream may as well
/// have a fault of its own, and from here both cases look the same. So the Logger stays while it gets something and the
/// lag does not keep growing, and otherwise it tries the replicas.
/// </para>
/// <para>
/// There are two states. <em>Following</em> ends when the upstream is behind, and stands still, or has had nothing new
/// for the time of the patience, or keeps losing ground. <em>Away</em> ends when the upstream has caught up. It also
/// ends when the upstream advances and the Logger does not catch up at the replicas, which shows that the link cannot
/// carry both, or when both are receiving the same long record. That doubles the patience, so in the long run the link
/// carries one copy. The messages follow the log. See "An upstream that is behind" in docs/design/copying.md.
/// </para>
/// </remarks>
internal sealed class UpstreamWatch
{
    private const long PatienceMicrosMin = 5_000_000;
    private const long PatienceMicrosMax = 160_000_000;

    // How long the upstream may get nothing at all.
    private const long StallMicros = 5_000_000;

    // How long the replicas are tried before the result is judged.
    private const long TrialMicros = 5_000_000;

    // The periods of the trend are so many times the patience, or as many times shorter if the lag is urgent.
    private const int TrendFactor = 4;

    private readonly LagTrend _trend = new();
    private UpstreamProgress _last;
    private bool? _isAway;
    private long _patienceMicros = PatienceMicrosMin;

    // The Logger's position when it gave up waiting for a long record. It gets that one from the replicas.
    private ulong? _tooSlowAt;

    // While following: when either of the two, and when the Logger last got something or had no need to.
    private long _advancedAtMicros;
    private long _receivedAtMicros;

    // While away: the present trial.
    private long _trialAtMicros;
    private UpstreamProgress _atTrial;
    private bool _wasLevel;

    /// <summary>Called regularly while the upstream is followed and heard.</summary>
    public bool ShouldLeave(in UpstreamProgress progress, long nowMicros)
    {
        bool hasReceived = progress.OwnPosition != _last.OwnPosition;
        if (progress.Position != _last.Position)
            _advancedAtMicros = nowMicros;
        bool hasReturned = Enter(isAway: false, progress);
        if (hasReturned || hasReceived || progress.HasNews || progress.Lag == 0)
            _advancedAtMicros = _receivedAtMicros = nowMicros;
        if (progress.Lag == 0)
        {
            _trend.Reset();
            _patienceMicros = PatienceMicrosMin;
            return false;
        }
        long periodMicros = progress.IsUrgent ? _patienceMicros / TrendFactor : _patienceMicros * TrendFactor;
        bool keepsGrowing = _trend.KeepsGrowing(progress.Lag, periodMicros, nowMicros);
        long stoodMicros = nowMicros - _advancedAtMicros;
        // One long record is crossing the link. Fetching it as well would make both copies take twice as long.
        if (stoodMicros > 0 && IsReceiving(progress, nowMicros))
        {
            if (stoodMicros < PatienceMicrosMax)
                return false;
            _tooSlowAt = progress.OwnPosition;
            return true;
        }
        return keepsGrowing || stoodMicros >= StallMicros || nowMicros - _receivedAtMicros >= _patienceMicros;
    }

    /// <summary>Called regularly while another source is followed, and the upstream is heard.</summary>
    public bool ShouldReturn(in UpstreamProgress progress, long nowMicros)
    {
        if (Enter(isAway: true, progress))
            BeginTrial(nowMicros);
        if (progress.Lag == 0)
            return true;
        _wasLevel |= progress.OwnLag == 0;
        if (nowMicros - _trialAtMicros < TrialMicros)
            return false;
        bool hasAdvanced = progress.Position != _atTrial.Position;
        bool catchesUp = _wasLevel || progress.OwnLag < _atTrial.OwnLag;
        BeginTrial(nowMicros);
        bool isOfUse = hasAdvanced && (!catchesUp || progress.HasNews);
        if (!isOfUse && !IsReceiving(progress, nowMicros))
            return false;
        _patienceMicros = Math.Min(2 * _patienceMicros, PatienceMicrosMax);
        return true;
    }

    private bool IsReceiving(in UpstreamProgress progress, long nowMicros) =>
        nowMicros - progress.ReceivedAtMicros < StallMicros && !progress.IsUrgent && progress.OwnPosition != _tooSlowAt;

    // Returns whether the state has changed.
    private bool Enter(bool isAway, in UpstreamProgress progress)
    {
        _last = progress;
        if (_isAway == isAway)
            return false;
        _isAway = isAway;
        _trend.Reset();
        return true;
    }

    private void BeginTrial(long nowMicros)
    {
        _trialAtMicros = nowMicros;
        _atTrial = _last;
        _wasLevel = false;
    }
}
