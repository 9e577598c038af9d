namespace Chorus.Common.Hosting;

/// <summary>How far an archive is behind its cluster.</summary>
/// <param name="Messages">The messages that it knows of, and has neither copied nor given up.</param>
/// <param name="Micros">For how long it has lacked the oldest of them; 0 while that is within the tolerance.</param>
/// <param name="StalledMicros">For how long it has come no closer to having those.</param>
/// <param name="IsInFirstCopy">Whether it may still lack messages from before its start, whose age is unknown.</param>
internal readonly record struct MessageLag(ulong Messages, long Micros, long StalledMicros, bool IsInFirstCopy)
{
    /// <summary>Whether the Logger must not be shown as caught up.</summary>
    public bool IsBehind => Micros > 0;
}

/// <summary>
/// Measures the lag of an archive in time. Under load some messages are always under way, so a count cannot tell a
/// Logger that keeps up from one that does not. Thread-safe.
/// </summary>
/// <remarks>
/// Each measurement notes the ends of the lagging partitions as a goal, and the lag is the age of the oldest goal that
/// is not reached. It looks at the archive itself, so it also works while the thread that copies is stuck.
/// </remarks>
internal sealed class ArchiveLag(TopicArchive archive)
{
    // A shorter lag counts as none.
    private const long ToleranceMicros = 5_000_000;

    // An idle archive asks its source every five seconds.
    private const long SilenceMicrosMax = 5_000_000 + ToleranceMicros;
    private const long GoalPauseMicros = 500_000;

    // Beyond this, the two goals that are closest in time become one, which overstates the lag a little.
    private const int GoalsMax = 16;

    private readonly List<Goal> _goals = [];
    private bool _isInFirstCopy = true;

    // Since when it has lacked messages of which it did not know; null once it has those. They may be of any age, so
    // there is no tolerance for them.
    private long? _unawareSinceMicros;
    private long _lastUnawareMicros = long.MinValue;
    private (ulong Remaining, long AtMicros)? _progress;

    /// <summary>Measures it. The Logger does so twice a second, for its report to the replicas.</summary>
    /// <param name="freshness">What the archive has heard.</param>
    /// <param name="canCopy">Whether progress can be expected, because the Logger's log is up to date.</param>
    public MessageLag Measure(ArchiveFreshness freshness, bool canCopy)
    {
        lock (archive.Lock)
        {
            long now = freshness.NowMicros;
            Goal? reached = _goals.FindLast(goal => goal.Remaining == 0);
            _goals.RemoveAll(goal => goal.Remaining == 0);
            ArchivedPartition[] lagging = [.. archive.Changes.Lagging];
            if (lagging.Length > 0)
                AddGoal(lagging, now);
            if (freshness.SilenceMicros is null or > SilenceMicrosMax)
            {
                _unawareSinceMicros ??= now - (freshness.SilenceMicros ?? 0);
                _lastUnawareMicros = now;
            }
            else if (lagging.Length == 0 || reached?.AtMicros > _lastUnawareMicros)
            {
                _unawareSinceMicros = null;
                _isInFirstCopy = false;
            }
            else if (_isInFirstCopy)
            {
                _unawareSinceMicros ??= now;
            }
            long lagMicros = LagMicros(now);
            ulong remaining = _goals.FirstOrDefault()?.Remaining ?? 0;
            if (lagMicros == 0 || !canCopy || reached is not null || remaining != _progress?.Remaining)
                _progress = (remaining, now);
            ulong messages = (ulong)lagging.Sum(partition => (long)partition.Lag);
            return new MessageLag(messages, lagMicros, Math.Max(0, now - _progress.Value.AtMicros), _isInFirstCopy);
        }
    }

    private long LagMicros(long now)
    {
        long goalMicros = now - (_goals.FirstOrDefault()?.AtMicros ?? now);
        if (_unawareSinceMicros is { } since)
            return Math.Max(1, Math.Max(goalMicros, now - since));
        return goalMicros > ToleranceMicros ? goalMicros : 0;
    }

    private void AddGoal(ArchivedPartition[] lagging, long now)
    {
        if (_goals is [.., var newest] && now - newest.AtMicros < GoalPauseMicros)
            return;
        _goals.Add(new Goal(now, [.. lagging.Select(partition => (partition, partition.SourceEnd))]));
        if (_goals.Count <= GoalsMax)
            return;
        // The oldest goal stays as it is, because progress is measured against it.
        int closest = Enumerable.Range(1, _goals.Count - 2).MinBy(at => _goals[at + 1].AtMicros - _goals[at].AtMicros);
        _goals[closest] = _goals[closest] with { Ends = _goals[closest + 1].Ends };
        _goals.RemoveAt(closest + 1);
    }

    private sealed record Goal(long AtMicros, (ArchivedPartition Partition, ulong End)[] Ends)
    {
        public ulong Remaining => (ulong)Ends.Sum(one => (long)(one.End - Math.Min(one.End, one.Partition.Next)));
    }
}
