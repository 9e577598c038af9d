using Chorus.Common.Protocol;
using Chorus.Simulation.Topics;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Compaction;

/// <summary>Creates compacted topics, and now and then trims, grows, limits or deletes one, or changes its policy.
/// </summary>
internal sealed class TableOperator(TopicCaller caller)
{
    private readonly double _thinkMicros = caller.Random.Pick([150_000.0, 600_000, 5_000_000]);

    // One for the run, so that the ledger need not know under which times a pass has begun.
    private readonly long _lagMsMin = caller.Random.Pick([0L, 0, 80]);
    private readonly long _tombstoneMs = caller.Random.Pick([0L, 100, 400]);

    public static string[] Names { get; } = ["prices", "stock"];

    /// <summary>Changes the policy of a topic during a pass, which is too short to be met by chance.</summary>
    public void Interrupt()
    {
        if (!caller.IsRunning)
            return;
        caller.After(40_000, Interrupt);
        if (caller.Ledger.Find(Names[1]) is not { } topic || !caller.Ledger.Compaction.IsInPass(topic))
            return;
        TopicSettings settings = Settings(compacts: !topic.Settings.Compact);
        var step = new TopicStep { Kind = Kind.ConfigureCompaction, Topic = topic.Name, Settings = settings };
        caller.Write(TopicCommand.Write(step), _ => { });
    }

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        TopicStep step = Missing() is { } name ? Create(name) : Change();
        caller.Write(TopicCommand.Write(step), _ => caller.After(Missing() is null ? _thinkMicros : 1_000, Think));
    }

    private string? Missing() => Array.Find(Names, name => caller.Ledger.Find(name) is null);

    private TopicStep Create(string name)
    {
        TopicSettings settings = Settings(compacts: name == Names[0] || caller.Random.Chance(0.6));
        settings.Partitions = caller.Random.Pick<uint>([1, 1, 2]);
        settings.Compression = caller.Random.Pick([Compression.None, Compression.Zstd]);
        CompactionSettings.Declare(settings, CompactionSettings.MinLag, _lagMsMin);
        CompactionSettings.Declare(settings, CompactionSettings.TombstoneAge, _tombstoneMs);
        if (caller.Random.Chance(0.6))
            CompactionSettings.Declare(settings, CompactionSettings.MaxLag, caller.Random.Pick([1L, 200]));
        return new TopicStep { Kind = Kind.CreateCompacted, Topic = name, Settings = settings };
    }

    // The largest size is never reached, but makes small extents.
    private TopicSettings Settings(bool compacts) => new()
    {
        Compact = compacts,
        AgeMs = caller.Random.Pick<ulong>([0, 0, 0, 1_500]),
        Bytes = caller.Random.Pick<ulong>([0, 64_000, 64_000, 3_000, 3_000]),
    };

    private TopicStep Change()
    {
        ModelTopic topic = caller.Ledger.Find(caller.Random.Pick(Names))!;
        var step = new TopicStep { Topic = topic.Name, TopicId = topic.Id, Member = TopicOperator.Signature };
        int choice = caller.Random.Next(100);
        if (choice < 40)
        {
            step.Kind = Kind.Trim;
            step.Partition = (uint)caller.Random.Next(topic.Partitions.Length);
            ModelPartition partition = topic.Partitions[step.Partition];
            step.Offset = (ulong)caller.Random.Between((long)partition.First, (long)partition.End + 3);
        }
        else if (choice < 85)
        {
            step.Kind = Kind.ConfigureCompaction;
            step.Settings = Settings(compacts: !topic.Settings.Compact || caller.Random.Chance(0.5));
        }
        else if (choice < 95 && topic.Partitions.Length < 3)
        {
            step.Kind = Kind.Grow;
            step.Settings = new TopicSettings { Partitions = (uint)topic.Partitions.Length + 1 };
        }
        else
        {
            step.Kind = Kind.Delete;
        }
        return step;
    }
}
