using System.Globalization;
using Chorus.Common.History;

namespace Chorus.Tests.History;

/// <summary>Histories of a store that works, and short ones of a store that may not.</summary>
internal sealed class RandomHistory(int seed)
{
    private static readonly HistoryAction[][] Mixes =
    [
        [HistoryAction.Read, HistoryAction.Write],
        [HistoryAction.Read, HistoryAction.Read, HistoryAction.Write, HistoryAction.CompareAndSet],
        [HistoryAction.Read, HistoryAction.Write, HistoryAction.Delete, HistoryAction.CompareAndSet],
        [HistoryAction.Read, HistoryAction.Increment, HistoryAction.Increment, HistoryAction.Write],
        [HistoryAction.Read, HistoryAction.Append, HistoryAction.Append, HistoryAction.Write],
    ];

    private readonly Random _random = new(seed);
    private readonly Dictionary<string, string?> _store = [];
    private int _written;

    /// <summary>A few operations on one key: what a store answered, and now and then something else.</summary>
    public List<HistoryOperation> Short()
    {
        _store.Clear();
        HistoryAction[] mix = Mixes[_random.Next(Mixes.Length)];
        int values = _random.Next(3) == 0 ? 100 : 3;
        bool isUnreliable = _random.Next(8) > 0;
        List<HistoryOperation> history = Run(
            _random.Next(3, 8), _random.Next(2, 5), 1, mix, () => $"{1 + _random.Next(values)}", 0.2);
        for (int i = 0; isUnreliable && i < history.Count; i++)
        {
            if (_random.Next(4) > 0 && history[i] is { HasResult: true, Action: HistoryAction.Read })
                history[i] = history[i] with { Result = history[_random.Next(history.Count)].Value };
            if (_random.Next(3) == 0 && history[i].Held is { } held)
                history[i] = history[i] with { Held = !held, HasResult = false, Result = null };
        }
        return history;
    }

    /// <summary>What a reliable store answers; now and then the answer is lost.</summary>
    public List<HistoryOperation> Long(int operations, int clients, int keys, bool hasDeletes) => Run(
        operations, clients, keys,
        [
            HistoryAction.Read, HistoryAction.Read, HistoryAction.Write, HistoryAction.CompareAndSet,
            hasDeletes ? HistoryAction.Delete : HistoryAction.Write,
        ],
        () => $"{++_written}", 0.03);

    private List<HistoryOperation> Run(
        int operations, int clients, int keys, HistoryAction[] mix, Func<string> value, double lost)
    {
        List<HistoryOperation> history = [];
        long[] free = new long[clients];
        List<(long At, int Operation)> moments = [];
        for (int i = 0; i < operations; i++)
        {
            int client = Array.IndexOf(free, free.Min());
            long called = free[client] + _random.Next(1, 20);
            long returned = called + _random.Next(1, 100);
            free[client] = returned;
            moments.Add((_random.NextInt64(called, returned + 1), i));
            history.Add(new HistoryOperation
            {
                Process = $"{client}",
                Key = $"k{_random.Next(keys)}",
                Action = mix[_random.Next(mix.Length)],
                Value = value(),
                CalledAt = called,
                ReturnedAt = returned,
            });
        }
        foreach ((_, int i) in moments.OrderBy(moment => moment.At))
            history[i] = Answer(history[i], _random.NextDouble() < lost);
        return history;
    }

    private HistoryOperation Answer(HistoryOperation asked, bool isLost)
    {
        string? old = _store.GetValueOrDefault(asked.Key);
        if (asked.Action == HistoryAction.CompareAndSet)
            asked = asked with { Expected = _random.Next(3) == 0 ? "1" : old };
        bool holds = asked.Action == HistoryAction.Delete ? old is not null : old == asked.Expected;
        string? after = asked.Action switch
        {
            HistoryAction.Write => asked.Value,
            HistoryAction.Delete => null,
            HistoryAction.CompareAndSet => holds ? asked.Value : old,
            HistoryAction.Increment => Sum(old, asked.Value!),
            HistoryAction.Append => old + asked.Value,
            _ => old,
        };
        // A change whose answer is lost may not have happened.
        if (!isLost || _random.Next(2) == 0)
            _store[asked.Key] = after;
        if (isLost)
            return asked with { ReturnedAt = long.MaxValue };
        bool isConditional = asked.Action is HistoryAction.Delete or HistoryAction.CompareAndSet;
        bool hasResult = asked.Action is HistoryAction.Read or HistoryAction.Increment
            || (asked.Action == HistoryAction.CompareAndSet && !holds);
        return asked with
        {
            Outcome = HistoryOutcome.Done,
            Held = isConditional ? holds : null,
            HasResult = hasResult,
            Result = hasResult ? after : null,
        };
    }

    private static string Sum(string? value, string addend) =>
        (long.Parse(value ?? "0", CultureInfo.InvariantCulture) + long.Parse(addend, CultureInfo.InvariantCulture))
        .ToString(CultureInfo.InvariantCulture);
}
