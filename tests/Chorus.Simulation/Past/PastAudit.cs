using Chorus.Common.Client;
using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using Chorus.Simulation.World;
using Google.Protobuf;

namespace Chorus.Simulation.Past;

/// <summary>
/// At the end of a run, asks the files of replicas and Loggers about random indexes and times. An answer must be that
/// of the state machine. A source may say that something is missing, but not one that has the whole log.
/// </summary>
internal sealed class PastAudit
{
    private const int Moments = 8;

    private readonly AppliedLog _applied;
    private readonly Situations _situations;
    private readonly SeededRandom _random;
    private readonly ModelSource[] _sources;
    private readonly ByteString[] _keys;
    private readonly ulong _end;

    // Otherwise the reference would have to convert times as well. RangeAudit and PauseTrials check such logs.
    private readonly bool _hasTrueTimes;

    private PastAudit(Cluster cluster)
    {
        (_applied, _situations) = (cluster.Context.Applied, cluster.Context.Invariants.Situations);
        _random = cluster.Context.Random.Fork();
        _end = cluster.Context.Invariants.Committed.Last;
        _sources = ModelSource.Of(cluster.Nodes, cluster.Loggers, _random);
        _hasTrueTimes = Array.TrueForAll(_sources, source => !source.TellsOfClockTrouble());
        _keys = [.. _applied.Order.Select(one => KeyOf(one.Index)).OfType<ByteString>().Distinct()];
    }

    public static void Run(Cluster cluster)
    {
        var audit = new PastAudit(cluster);
        if (audit._keys.Length == 0 || audit._sources.Length == 0)
            return;
        audit.CheckStates();
        audit.CheckHistory(audit._random.Pick(audit._keys));
    }

    private ByteString? KeyOf(ulong index) =>
        _applied.TryGet(index, out AppliedLog.Applied known) && KvCommandView.TryRead(known.Command, out var command)
            ? ByteString.CopyFrom(command.Key)
            : null;

    private void CheckStates()
    {
        var reference = new ReferenceState(_applied);
        int[] places = [.. Enumerable.Range(0, Moments).Select(_ => _random.Next(_applied.Order.Count)).Order()];
        foreach ((ulong index, long timeMicros) in places.Distinct().Select(place => _applied.Order[place]))
        {
            while (reference.Next?.Index <= index)
                reference.ApplyNext();
            // The sources grow from question to question, and often end before an outcome.
            Array.ForEach(_sources, source => source.ShowUpTo(index + 2));
            CheckState(reference, Moment.FromIndex(index), timeMicros, mayBeBehind: true);
            long latestMicros = reference.Next?.TimeMicros ?? timeMicros;
            ulong spanMicros = (ulong)Math.Max(1, latestMicros - timeMicros);
            long laterMicros = latestMicros - (long)(_random.NextBits() % spanMicros);
            if (laterMicros > timeMicros && _hasTrueTimes)
                CheckState(reference, Moment.TimeOf(laterMicros), laterMicros, mayBeBehind: true);
        }
        Array.ForEach(_sources, source => source.ShowUpTo(ulong.MaxValue));
        while (reference.Next is not null)
            reference.ApplyNext();
        CheckState(reference, Moment.FromIndex(_applied.Order[^1].Index), _applied.Order[^1].TimeMicros, false);
    }

    private void CheckState(ReferenceState reference, Moment at, long timeMicros, bool mayBeBehind)
    {
        List<KvEntry> right = reference.EntriesAt(timeMicros);
        ulong versionsFrom = reference.Store.Keys.VersionsFrom;
        ByteString key = _random.Pick(_keys);
        Ask(mayBeBehind, (reader, where) => ReferenceState.Compare(
            reader.GetAsync(key.ToByteArray(), at, default).GetAwaiter().GetResult() is { } entry ? [entry] : [],
            right.Where(one => one.Key == key), versionsFrom, $"at {where}, {key.ToStringUtf8()} at {at}"));
        Ask(mayBeBehind, (reader, where) => ReferenceState.Compare(
            reader.ListAsync([], at, default).GetAwaiter().GetResult(),
            right.Where(one => one.Key.Span.IsShownUnder(default)), versionsFrom, $"at {where}, the state at {at}"));
    }

    private void CheckHistory(ByteString key)
    {
        ulong from = _random.Chance(0.5) ? 1 : _random.Pick(_applied.Order).Index;
        var reference = new ReferenceState(_applied);
        HashSet<ulong> changing = [];
        HashSet<ulong> accepted = [];
        while (reference.Next is var (index, _))
        {
            (ByteString, long)? before = reference.Stored(key);
            // A plain delete is listed whether or not the key existed.
            bool isDelete = KvCommandView.OperationOf(reference.NextCommand) == KvCommand.Types.Operation.Delete;
            if ((reference.ApplyNext() == Code.Ok || isDelete) && index >= from)
                accepted.Add(index);
            if (before != reference.Stored(key) && index >= from)
                changing.Add(index);
        }
        Ask(mayBeBehind: false, (reader, where) =>
        {
            List<ulong> listed = ReadHistory(reader, key, from, isNewestFirst: false);
            List<ulong> reversed = ReadHistory(reader, key, from, isNewestFirst: true);
            if (!changing.IsSubsetOf(listed) || !accepted.IsSupersetOf(listed) || !listed.SequenceEqual(listed.Order())
                || !listed.SequenceEqual(Enumerable.Reverse(reversed)))
            {
                throw new Violation(
                    "a history has exactly the writes that took place",
                    $"at {where}, {key.ToStringUtf8()} lacks [{string.Join(", ", changing.Except(listed))}] and has "
                        + $"[{string.Join(", ", listed.Except(accepted))}], or another order");
            }
        });
    }

    private List<ulong> ReadHistory(PastReader reader, ByteString key, ulong from, bool isNewestFirst)
    {
        var keys = new PastKeys(key.ToByteArray(), IsExact: true);
        PastChanges changes =
            reader.OpenAsync(keys, Moment.FromIndex(from), null, isNewestFirst, default).GetAwaiter().GetResult();
        List<ulong> indexes = [];
        while (changes.HasMore)
        {
            Task<List<PastChange>> page = changes.NextAsync(1 + _random.Next(20), false, default).AsTask();
            indexes.AddRange(page.GetAwaiter().GetResult().Select(change => change.Command.Index));
        }
        return indexes;
    }

    // One source alone, and then all together.
    private void Ask(bool mayBeBehind, Action<PastReader, string> check)
    {
        foreach (ModelSource[] sources in new[] { [_random.Pick(_sources)], _sources })
        {
            string where = string.Join(" and ", sources.Select(source => source.Name));
            try
            {
                check(new PastReader(new ModelServers(null, _ => (_end, sources))), where);
                _situations.Note(Situation.PastAnswered);
            }
            catch (PastException missing)
            {
                bool isWhole = sources.Any(one => one.Whole.First.Value == 1 && one.Whole.Limit.Index.Value >= _end);
                bool isExcused = missing.Error == PastError.OutcomeUnknown
                    || (missing.Error == PastError.Unavailable && mayBeBehind);
                if (isWhole && !isExcused)
                    throw new Violation("a whole log answers for the past", $"at {where}: {missing.Message}");
                if (missing.Error == PastError.NotKept)
                    _situations.Note(Situation.PastNotKept);
            }
        }
    }
}
