namespace Chorus.Raft;

/// <summary>Measures how long a leader's commits take, and whether its own disk is much slower than that.</summary>
/// <remarks>
/// An entry that is committed but not durable here proves that a majority has flushed without the leader. One entry
/// is timed at a time.
/// </remarks>
internal sealed class CommitPace(NodeState state)
{
    // A new segment and a save of the hard state can cost twelve flushes in a row, on a disk as fast as the others.
    private const ulong SlowerFactor = 16;

    // A commit may have waited for hours for this very disk, until another voter returned.
    private const ulong StallsMax = 40;

    private LogIndex _last;
    private ulong _lastAppendedAt;
    private LogIndex _uncommitted;
    private ulong _uncommittedSince;
    private ulong _lastCommitTicks;
    private LogIndex _unflushed;
    private ulong _unflushedSince;
    private ulong _slowestCommitTicks;

    /// <summary>How long the last commit took, or the current one has taken if that is longer.</summary>
    public ulong CommitTicks => _uncommitted > state.Commit
        ? Math.Max(_lastCommitTicks, state.Now - _uncommittedSince)
        : _lastCommitTicks;

    /// <summary>Whether another voter would make a better leader, because only this node's disk is slow.</summary>
    public bool IsOwnDiskSlow
    {
        get
        {
            ulong stallTicks = (ulong)state.Options.DiskStallTicks;
            ulong limit = Math.Clamp(SlowerFactor * _slowestCommitTicks, stallTicks, StallsMax * stallTicks);
            return _unflushed > state.Durable && state.Now - _unflushedSince >= limit;
        }
    }

    /// <summary>A leadership begins.</summary>
    public void Start()
    {
        _last = LogIndex.Zero;
        _uncommitted = LogIndex.Zero;
        _unflushed = LogIndex.Zero;
        _lastCommitTicks = 0;
    }

    /// <summary>Called after each step of the leader.</summary>
    public void Update()
    {
        if (_last != state.Log.Last)
        {
            _last = state.Log.Last;
            _lastAppendedAt = state.Now;
        }
        if (_uncommitted <= state.Commit)
        {
            if (_uncommitted > LogIndex.Zero)
                _lastCommitTicks = state.Now - _uncommittedSince;
            _uncommitted = state.Log.Last > state.Commit ? state.Log.Last : LogIndex.Zero;
            _uncommittedSince = _lastAppendedAt;
        }
        if (_unflushed <= state.Durable)
        {
            _unflushed = state.Commit;
            _unflushedSince = state.Now;
            _slowestCommitTicks = 0;
        }
        _slowestCommitTicks = Math.Max(_slowestCommitTicks, CommitTicks);
    }
}
