using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>Counters that several callers increment. A lost or repeated increment shows in their sums.</summary>
internal sealed class Counters(Run run)
{
    public const string Prefix = "counter/";

    private const int Count = 32;

    private readonly Counter[] _all = [.. Enumerable.Range(0, Count).Select(i => new Counter($"{Prefix}{i}"))];

    public async Task IncrementAsync(KvClient kv, Random random)
    {
        Counter counter = _all[random.Next(Count)];
        (long floor, ulong version) = counter.Newest;
        ClientResult result = await kv.IncrementAsync(counter.Key);
        lock (counter)
        {
            if (result.IsOutcomeUnknown)
                counter.Unknown++;
            if (result is not { IsOk: true, Number: { } sum })
            {
                run.Count($"increments: {result.Code}");
                return;
            }
            Run.Expect(counter.Sums.Add(sum) && sum > floor, $"{counter.Key} returns {sum} after {floor}, or twice");
            Run.Expect(result.Index > version, $"{counter.Key} has version {result.Index} after {version}");
            if (sum > counter.Newest.Sum)
                counter.Newest = (sum, result.Index);
        }
        run.Count("increments");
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
