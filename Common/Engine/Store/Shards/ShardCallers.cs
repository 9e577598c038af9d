using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>
/// Groups that have asked this replica lately although its map lacks them. They show a rebind the groups that a backup
/// does not know. They are not part of the replicated state.
/// </summary>
internal sealed class ShardCallers
{
    private const int CallersMax = 64;
    private const int CallerBytesMax = 16 << 10;
    private const long KeptMicros = 30_000_000;

    private readonly List<(ShardGroup Group, long TimeMicros)> _callers = [];

    /// <summary>Notes a caller, in place of the oldest if there are too many.</summary>
    public void Note(ShardGroup caller, long timeMicros)
    {
        if (caller.ClusterId.Length != ShardLayout.ClusterIdBytes || caller.CalculateSize() > CallerBytesMax)
            return;
        _callers.RemoveAll(known => known.Group.ClusterId == caller.ClusterId);
        if (_callers.Count == CallersMax)
            _callers.RemoveAt(0);
        _callers.Add((caller, timeMicros));
    }

    /// <summary>Those of the last 30 seconds.</summary>
    public IEnumerable<ShardGroup> Recent(long timeMicros) =>
        _callers.Where(known => timeMicros - known.TimeMicros < KeptMicros).Select(known => known.Group);
}
