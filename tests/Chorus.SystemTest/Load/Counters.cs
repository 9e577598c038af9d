using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>Counters that several callers increment. A lost or repeated increment shows in their sums.</summary>
internal sealed class Counters(Run run, int count = 32)
{
    public const string Prefix = "counter/";

    private readonly Counter[] _all = [.. Enumerable.Range(0, count).Select(i => new Counter($"{Prefix}{i}"))];

    public async Task IncrementAsync(KvClient kv, Random random)
    {
        Counter counter = _all[random.Next(count)];
        (long floor, ulong version) = counter.Newest;
        ClientResult result = await kv.IncrementAsync(counter.Key);
        Outcome outcome = result.IsOutcomeUnknown ? Outcome.Unknown
            : result is { IsOk: true, Number: not null } ? Outcome.Acknowledged
            : Outcome.Refused;
        Run.Expect(
            outcome != Outcome.Acknowledged || result.Index > version,
            $"{counter.Key} has version {result.Index} after {version}");
        Note("increments", counter, floor, outcome, result.Number ?? 0, result.Index);
    }

    /// <summary>The same through a protocol that returns the new sum, and no version.</summary>
    public async Task IncrementAsync(string name, Random random, Func<string, Task<(Outcome, long)>> increment)
    {
        Counter counter = _all[random.Next(count)];
        (long floor, ulong version) = counter.Newest;
        (Outcome outcome, long sum) = await increment(counter.Key);
        Note(name, counter, floor, outcome, sum, version);
    }

    /// <summary>With no increment under way. Returns the total.</summary>
    public async Task<long> VerifyAsync(KvClient kv)
    {
        long total = 0;
        foreach (Counter counter in _all)
        {
            long sum = (await kv.GetAsync(counter.Key)).EnsureAnswered().Number ?? 0;
            Run.Expect(
                sum >= counter.Sums.Count && sum <= counter.Sums.Count + counter.Unknown,
                $"{counter.Key} is {sum} after {counter.Sums.Count} increments and {counter.Unknown} unknown ones");
            total += sum;
        }
        return total;
    }

    private void Note(string name, Counter counter, long floor, Outcome outcome, long sum, ulong version)
    {
        run.Count(outcome == Outcome.Acknowledged ? name : $"increments: {outcome}");
        lock (counter)
        {
            if (outcome == Outcome.Unknown)
                counter.Unknown++;
            if (outcome != Outcome.Acknowledged)
                return;
            Run.Expect(counter.Sums.Add(sum) && sum > floor, $"{counter.Key} returns {sum} after {floor}, or twice");
            if (sum > counter.Newest.Sum)
                counter.Newest = (sum, version);
        }
    }

    private sealed class Counter(string key)
    {
        public string Key => key;

        public HashSet<long> Sums { get; } = [];

        public int Unknown { get; set; }

        public (long Sum, ulong Version) Newest
        {
            get
            {
                lock (this)
                    return field;
            }
            set;
        }
    }
}
