using Chorus.Raft;

namespace Chorus.Common.Replica;

/// <summary>
/// Times the way of writes through this replica, one at a time: the next one begins when the last one has come to its
/// end. So it costs a comparison at each stage and some looks at the clock a commit. Written by the loop's thread.
/// </summary>
/// <param name="clock">Monotonic.</param>
internal sealed class WriteTimes(IClock clock)
{
    // A leader that loses its place, or a truncated log, leaves a write without an end.
    private const long PatienceMicros = 1_000_000;

    private static readonly string[] Names = [.. Enum.GetValues<WriteStage>().Select(NameOf)];

    private readonly long[] _totals = new long[Names.Length];
    private readonly long[] _reached = new long[Names.Length];
    private LogIndex _index;
    private long _beganMicros;
    private int _missing;

    /// <summary>Writes of clients that were timed.</summary>
    public long Writes { get; private set; }

    /// <summary>Records of a leader that were timed.</summary>
    public long Copies { get; private set; }

    /// <summary>Sums of the microseconds from the beginning to each stage, and how many were timed.</summary>
    public IEnumerable<KeyValuePair<string, long>> All()
    {
        yield return new("chorus_writes_timed_total", Writes);
        yield return new("chorus_copies_timed_total", Copies);
        for (int i = 0; i < Names.Length; i++)
            yield return new(Names[i], _totals[i]);
    }

    /// <summary>When reading from clients or the leader begins; 0 while another write is under way.</summary>
    internal long Begin()
    {
        if (_missing > 0 && clock.MonotonicMicros - _beganMicros > PatienceMicros)
            _missing = 0;
        return _missing == 0 ? clock.MonotonicMicros : 0;
    }

    /// <summary>What was read stands in the log.</summary>
    /// <param name="beganMicros">As <see cref="Begin"/> said.</param>
    /// <param name="before">Last index before.</param>
    /// <param name="last">Last index of the log.</param>
    /// <param name="isLeader">Whether clients have written, and not the leader.</param>
    internal void Appended(long beganMicros, LogIndex before, LogIndex last, bool isLeader)
    {
        if (beganMicros == 0 || _missing > 0 || last <= before)
            return;
        (_index, _beganMicros) = (last, beganMicros);
        Array.Clear(_reached);
        _missing = isLeader ? (int)WriteStage.Copied : Names.Length - (int)WriteStage.Copied;
        Reach(isLeader ? WriteStage.Appended : WriteStage.Copied, last);
    }

    /// <summary>Everything up to an index has come to a stage.</summary>
    internal void Reach(WriteStage stage, LogIndex index)
    {
        bool isLeaders = _reached[(int)WriteStage.Copied] == 0 && stage != WriteStage.Copied;
        if (_missing == 0 || index < _index || _reached[(int)stage] != 0 || isLeaders != stage < WriteStage.Copied)
            return;
        _reached[(int)stage] = Math.Max(1, clock.MonotonicMicros - _beganMicros);
        if (--_missing > 0)
            return;
        for (int i = 0; i < _totals.Length; i++)
            _totals[i] += _reached[i];
        if (isLeaders)
            Writes++;
        else
            Copies++;
    }

    private static string NameOf(WriteStage stage) => stage < WriteStage.Copied
        ? $"chorus_write_{stage.ToString().ToLowerInvariant()}_micros_total"
        : $"chorus_copy_{stage.ToString().ToLowerInvariant()}_micros_total";
}

/// <summary>Where a write comes by: first at the leader, then at a follower.</summary>
internal enum WriteStage
{
    /// <summary>It stands in the leader's log.</summary>
    Appended,

    /// <summary>It has left for the followers.</summary>
    Sent,

    /// <summary>The leader's disk has it.</summary>
    Flushed,

    /// <summary>A majority has it.</summary>
    Committed,

    /// <summary>The state machine has it.</summary>
    Applied,

    /// <summary>The client is answered.</summary>
    Answered,

    /// <summary>Observers are told.</summary>
    Published,

    /// <summary>It stands in a follower's log.</summary>
    Copied,

    /// <summary>The follower's disk has it.</summary>
    Synced,

    /// <summary>The leader is told.</summary>
    Confirmed,
}
