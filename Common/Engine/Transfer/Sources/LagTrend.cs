namespace Chorus.Common.Transfer;

/// <summary>Finds out whether a lag keeps growing.</summary>
/// <remarks>A burst makes any lag grow once, so only growth in two periods in a row counts.</remarks>
internal sealed class LagTrend
{
    private long? _periodAtMicros;
    private ulong _lagAtStart;
    private int _growths;

    /// <summary>Takes the present lag, in any unit.</summary>
    public bool KeepsGrowing(ulong lag, long periodMicros, long nowMicros)
    {
        if (_periodAtMicros is null || nowMicros - _periodAtMicros >= periodMicros)
        {
            _growths = _periodAtMicros is not null && lag > _lagAtStart ? _growths + 1 : 0;
            _periodAtMicros = nowMicros;
            _lagAtStart = lag;
        }
        return _growths >= 2;
    }

    /// <summary>The lag has ended, or is another source's from now on.</summary>
    public void Reset() => _periodAtMicros = null;
}
