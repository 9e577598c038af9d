using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;

namespace Chorus.Common.Store;

/// <summary>
/// Passes over all partitions under one size limit, each to the end that it had at the same moment. Their blocks are
/// then exactly the live data of that moment.
/// </summary>
internal sealed class SizeRound(SizeLimit limit)
{
    /// <summary>The settings that it was begun for.</summary>
    public TopicSettings Settings { get; } = limit.Topic.Settings;

    /// <summary>The partitions that still need their pass, and where that ends.</summary>
    public Dictionary<Partition, ulong> Horizons { get; } =
        limit.Partitions.Where(MayShrink).ToDictionary(partition => partition, partition => partition.End);

    /// <summary>Whether a publish has had to wait for it.</summary>
    public bool HoldsPublishes { get; set; }

    /// <summary>Its last TRIM, which may not be applied yet.</summary>
    public LogIndex LastTrim { get; set; }

    private static bool MayShrink(Partition partition) =>
        partition.FirstOriginal < partition.End || partition.Compaction is { Mark: > 0 };
}

/// <summary>
/// Enforces the size limits of compacted topics, on the leader: first by passes, and then by a trim if the live data
/// itself exceeds a limit. Needs the lock of the state.
/// </summary>
internal sealed class SizeRounds(
    ReplicaContext replica, TopicState state, CompactionOptions options, CleanerRoute route)
{
    private const long WarningMicros = 600_000_000;

    private readonly Dictionary<SizeLimit, SizeRound> _rounds = [];
    private readonly Dictionary<Topic, long> _warnedAtMicros = [];
    private long _searchAtMicros;

    /// <summary>How many rounds have begun.</summary>
    public long BegunCount { get; private set; }

    /// <summary>Whether producers wait for a round.</summary>
    public bool HoldsPublishes => _rounds.Values.Any(round => round.HoldsPublishes);

    /// <summary>Whether so many uncompacted bytes call for a round.</summary>
    public static bool IsDue(SizeLimit limit, long uncompactedBytes)
    {
        if (uncompactedBytes < limit.GrowthBytesMax)
            return false;
        // A round also compacts messages that should stay longer, which only a full topic justifies.
        return limit.BlockBytes + uncompactedBytes >= limit.Bytes
            || CompactionSettings.Find(limit.Topic.Settings, CompactionSettings.MinLag) is null or 0;
    }

    /// <summary>The round that a partition belongs to; null if none is under way.</summary>
    public SizeRound? Find(Partition partition) => _rounds.GetValueOrDefault(SizeLimit.Of(partition));

    /// <summary>Begins a round, unless one is under way.</summary>
    public SizeRound Begin(SizeLimit limit)
    {
        if (_rounds.TryGetValue(limit, out SizeRound? round))
            return round;
        BegunCount++;
        return _rounds[limit] = new SizeRound(limit);
    }

    /// <summary>Forgets the rounds, since another leader may have changed their partitions.</summary>
    public void Clear() => _rounds.Clear();

    /// <summary>Once a round of the loop, while this node leads.</summary>
    public void Work()
    {
        foreach ((SizeLimit limit, SizeRound round) in _rounds)
        {
            bool isObsolete = limit.Partitions[0].IsRemoved || !ReferenceEquals(round.Settings, limit.Topic.Settings);
            if (isObsolete || (HasPassed(limit, round) && TryEnd(limit, round)))
                _rounds.Remove(limit);
        }
        if (state.HasSizeLimits && replica.Clock.MonotonicMicros >= _searchAtMicros)
            Search();
    }

    private static bool HasPassed(SizeLimit limit, SizeRound round)
    {
        foreach ((Partition partition, ulong horizon) in round.Horizons)
        {
            if (partition.First >= horizon)
                round.Horizons.Remove(partition);
        }
        return round.Horizons.Count == 0 && !limit.Partitions.Any(one => one.Compaction is { HasCursor: true });
    }

    // Publishes begin most rounds. This finds those after a change of the leader or of a limit.
    private void Search()
    {
        long now = replica.Clock.MonotonicMicros;
        _searchAtMicros = now + options.SearchMicros;
        foreach (SizeLimit limit in state.Topics.SelectMany(SizeLimit.AllOf))
        {
            if (IsDue(limit, limit.UncompactedBytes) || limit.FindExcess().Count > 0)
                Begin(limit);
        }
        foreach ((Topic topic, long warnedAtMicros) in _warnedAtMicros)
        {
            if (now - warnedAtMicros >= WarningMicros)
                _warnedAtMicros.Remove(topic);
        }
    }

    // False while it waits for a trim, or for the chance to write one.
    private bool TryEnd(SizeLimit limit, SizeRound round)
    {
        if (replica.Applier.AppliedIndex < round.LastTrim)
            return false;
        Topic topic = limit.Topic;
        if (limit.IsExceeded && _warnedAtMicros.TryAdd(topic, replica.Clock.MonotonicMicros))
        {
            replica.Logger.LiveDataExceedsLimit(
                replica.Options.Id, CompactionSettings.ExceededText(topic.Name), CompactionSettings.CureOf(topic.Name));
        }
        Dictionary<Partition, ulong> cuts = limit.FindExcess();
        foreach ((Partition partition, ulong offset) in cuts)
        {
            byte[] trim = TopicCommand.Write(TrimPlanner.TrimOf(topic, partition.Number, offset));
            if (route.AddRoute(trim) is not { } command)
                return true;
            if (route.IsOutdated(command) || !replica.Node.TransferTarget.IsNone
                || !replica.Log.HasRoom(RecordHeader.SizeBytes + command.Length))
                return false;
            round.LastTrim = replica.Proposals.Append(
                RecordKind.Command, replica.Time.NowMicros, command, CommandVersions.Topics);
        }
        return cuts.Count == 0;
    }
}
