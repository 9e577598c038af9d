using System.Text;
using System.Text.Json;
using Chorus.Common.Client;

namespace Chorus.SystemTest;

/// <summary>
/// Streamiz counts words while leaders are killed and its changelog is compacted. After each round it loses its local
/// state, and must restore the same counts. With transactions it is also killed in the middle of its work, and its
/// token may only consume the input. The application is tests/Streamiz/WordCount.cs.
/// </summary>
internal sealed class StreamizScenario(Run run, World world)
{
    private const string Lines = "lines";
    private const string Changelog = "wordcount-counts-changelog";
    private const int RoundsMin = 3;
    private const int KillsPerRound = 3;
    private const int CommonWords = 200;
    private const int WordsPerLine = 20;

    private readonly Cluster _cluster = world.Kv;
    private readonly Server _counter = new(run, world.Programs, "wordcount", Environment.ProcessPath!, 0);
    private readonly Random _random = run.RandomFor("words");
    private readonly Dictionary<string, long> _counts = [];
    private long _lineCount;
    private volatile bool _isPublishing;

    private string StateFolder => Path.Combine(run.Folder, "wordcount");

    private string CountsFile => Path.Combine(StateFolder, "counts.json");

    public async Task PlayAsync()
    {
        await _cluster.StartAsync();
        await _cluster.ClientAsync("topic", "create", Lines, "-partitions", "2");
        await using var store = new KeyValueStore(_cluster.Options with { Timeout = Run.Deadline });
        await StartCounterAsync();
        for (int round = 0; round < RoundsMin || run.Now < run.Time; round++)
        {
            await CountWhileLeadersFailAsync(store);
            await CountedAsync("Streamiz has counted every word once");
            await _counter.StopAsync();
            await run.UntilAsync(
                "the changelog has one message for each word",
                async () => (await ReadChangelogAsync(store)).Count == _counts.Count);
            run.Say($"Streamiz restores {_counts.Count} counts, which had {_counts.Values.Sum()} updates");
            Directory.Delete(StateFolder, recursive: true);
            await StartCounterAsync();
            run.Count("restored tables");
        }
        await _counter.StopAsync();
        await _cluster.EqualAsync();
    }

    private static async Task<HashSet<(int Partition, long Offset)>> ReadChangelogAsync(KeyValueStore store) =>
        await store.Topic(Changelog).ReadAsync<byte[]>(TopicPosition.At(0), new() { StopAtEnd = true })
            .Select(message => (message.Partition, message.Offset)).ToHashSetAsync();

    private Task StartCounterAsync()
    {
        StartCounter();
        return CountedAsync("Streamiz has restored its table");
    }

    private void StartCounter()
    {
        Directory.CreateDirectory(StateFolder);
        string program = Path.Combine(run.Root, "artifacts", "streamiz", "WordCount.dll");
        string guarantee = run.HasTransactions ? "exactly-once" : "at-least-once";
        string[] access = run.HasPlainPorts ? [] : [PortAccess.Pem, Path.Combine(run.Folder, "wordcount.token")];
        _counter.Start([program, _cluster.KafkaPorts, StateFolder, CountsFile, guarantee, .. access]);
    }

    // Its successor is another instance, which has only what was committed.
    private async Task ReplaceCounterAsync()
    {
        await run.PauseAsync(_random.Next(500));
        await _counter.KillAsync();
        Directory.Delete(StateFolder, recursive: true);
        StartCounter();
        run.Count("killed instances");
    }

    private async Task CountWhileLeadersFailAsync(KeyValueStore store)
    {
        _isPublishing = true;
        Task publishing = run.Spawn("the producer", () => PublishAsync(store));
        for (int i = 0; i < KillsPerRound; i++)
        {
            HashSet<(int, long)> before = await ReadChangelogAsync(store);
            await run.PauseAsync(_random.Next(2_000));
            await _cluster.FailOverAsync();
            await _cluster.HealthyAsync();
            run.Count("killed leaders");
            await run.UntilAsync("the changelog has grown, and was compacted", async () =>
            {
                HashSet<(int, long)> now = await ReadChangelogAsync(store);
                bool hasChanged = !now.IsSupersetOf(before) && !now.IsSubsetOf(before);
                before = before.Count == 0 ? now : before;
                return hasChanged;
            });
            if (run.HasTransactions && i == 0)
                await ReplaceCounterAsync();
        }
        _isPublishing = false;
        await run.AllAsync(publishing);
    }

    // The first word of each line never comes again, so all later passes have to keep its count.
    private async Task PublishAsync(KeyValueStore store)
    {
        for (; _isPublishing; await run.PauseAsync(50))
        {
            string[] words =
            [
                $"rare{++_lineCount}",
                .. Enumerable.Range(1, WordsPerLine - 1).Select(_ => $"common{_random.Next(CommonWords)}"),
            ];
            var options = new PublishOptions { Producer = "author", Sequence = _lineCount };
            await store.Topic(Lines).PublishAsync(Encoding.UTF8.GetBytes(string.Join(' ', words)), options, run.Stop);
            foreach (string word in words)
                _counts[word] = _counts.GetValueOrDefault(word) + 1;
        }
    }

    private Task CountedAsync(string what) => run.UntilClearAsync(what, DifferenceAsync, Run.Wrong);

    private async Task<string?> DifferenceAsync()
    {
        if (!File.Exists(CountsFile))
            return $"it does not run:\n{_counter.Tail()}";
        var counted = JsonSerializer.Deserialize<Dictionary<string, long>>(await File.ReadAllTextAsync(CountsFile))!;
        return counted.Keys.Union(_counts.Keys)
            .Select(word => (word, Found: counted.GetValueOrDefault(word), Expected: _counts.GetValueOrDefault(word)))
            .Where(one => one.Found != one.Expected)
            .Select(one => $"it counts {one.word} {one.Found} times instead of {one.Expected}\n{_counter.Tail()}")
            .FirstOrDefault();
    }
}
