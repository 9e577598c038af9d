using System.Diagnostics;
using System.Reflection;
using Chorus.Bucket;
using Chorus.Common.Client;
using Chorus.Common.Health;
using Chorus.Common.Protocol;
using Chorus.Raft;
using RunKind = Chorus.Simulation.Nodes.RunKind;

namespace Chorus.Simulation.Commands;

/// <summary>Hunts every mutant, each in a process of its own.</summary>
internal static class MutantHunt
{
    /// <summary>Runs the hunt.</summary>
    /// <returns>0 when all were found.</returns>
    public static int Run(Arguments arguments, SeedRange seeds)
    {
        List<string> missed = [];
        IReadOnlyList<string> names = MutantSwitch.NamesOf(seeds.Kind);
        foreach (string name in names)
        {
            string[] words = ["--seeds", $"{seeds}", "--mutant", name, "--jobs", $"{arguments.Jobs}"];
            if (RunChild(words, Console.WriteLine) != 0)
                missed.Add(name);
        }
        Console.WriteLine(missed.Count == 0
            ? $"{names.Count} mutants, all found"
            : $"{names.Count} mutants, NOT FOUND: {string.Join(", ", missed)}");
        return missed.Count == 0 ? 0 : Sweep.CheckFailed;
    }

    /// <summary>Runs this program again, with other arguments.</summary>
    public static int RunChild(IEnumerable<string> words, Action<string> line)
    {
        ProcessStartInfo start = new("dotnet") { RedirectStandardOutput = true, RedirectStandardError = true };
        start.ArgumentList.Add(typeof(MutantHunt).Assembly.Location);
        foreach (string word in words)
            start.ArgumentList.Add(word);
        using Process child = Process.Start(start)!;
        child.ErrorDataReceived += (_, _) => { };
        child.BeginErrorReadLine();
        while (child.StandardOutput.ReadLine() is { } text)
            line(text);
        child.WaitForExit();
        return child.ExitCode;
    }
}

/// <summary>Turns mutants on. They are static, so no run that they affect may be under way.</summary>
internal static class MutantSwitch
{
    private const string OfShardedTopics = nameof(TopicMutants.SlotsWithTopicsMove);

    private static readonly Type[] Types =
    [
        typeof(Mutants), typeof(ShardMutants), typeof(TopicMutants), typeof(KafkaGroupMutants),
        typeof(KafkaClientMutants), typeof(SlowMutants), typeof(BucketMutants), typeof(ReadMutants),
        typeof(CompactionMutants), typeof(HealthMutants), typeof(TransactionMutants), typeof(TimerMutants),
        typeof(GroupProtocolMutants),
    ];

    /// <summary>The names of all mutants.</summary>
    public static IEnumerable<string> AllNames => Enum.GetValues<RunKind>().SelectMany(NamesOf);

    /// <summary>The names of the mutants that a kind of run must find, ordered.</summary>
    public static IReadOnlyList<string> NamesOf(RunKind kind) => kind switch
    {
        RunKind.Cluster => NamesIn(typeof(Mutants)),
        RunKind.Health => NamesIn(typeof(HealthMutants)),
        RunKind.Slow => NamesIn(typeof(SlowMutants)),
        RunKind.Sharded => NamesIn(typeof(ShardMutants)),
        RunKind.Topics => [.. NamesIn(typeof(TopicMutants)).Where(name => name != OfShardedTopics)],
        RunKind.Timers => NamesIn(typeof(TimerMutants)),
        RunKind.Compaction => NamesIn(typeof(CompactionMutants)),
        RunKind.KafkaGroups => NamesIn(typeof(KafkaGroupMutants)),
        RunKind.KafkaClients => NamesIn(typeof(KafkaClientMutants)),
        RunKind.Transactions => NamesIn(typeof(TransactionMutants)),
        RunKind.GroupProtocol => NamesIn(typeof(GroupProtocolMutants)),
        RunKind.Bucket => NamesIn(typeof(BucketMutants)),
        RunKind.History => NamesIn(typeof(ReadMutants)),
        _ => [OfShardedTopics],
    };

    /// <summary>Turns one on or off.</summary>
    public static void Set(string name, bool isOn) =>
        Types.Select(type => type.GetField(name)).OfType<FieldInfo>().Single().SetValue(null, isOn);

    private static string[] NamesIn(Type type) =>
    [
        .. type.GetFields(BindingFlags.Static | BindingFlags.Public).Select(field => field.Name)
            .Order(StringComparer.Ordinal),
    ];
}
