using Chorus.Common.Protocol;
using Kind = Chorus.Common.Protocol.TopicStep.Types.Kind;

namespace Chorus.Simulation.Topics;

/// <summary>Creates the topics, and now and then trims, resizes or deletes one.</summary>
/// <param name="caller">Its connection.</param>
/// <param name="hasKafka">Whether it may use the steps for Kafka's producers and settings.</param>
/// <param name="ignored">Named in every CREATE, which must ignore it.</param>
internal sealed class TopicOperator(TopicCaller caller, bool hasKafka, Partitioner ignored)
{
    /// <summary>Trimmed by size or age.</summary>
    public const string Feed = "feed";

    /// <summary>Kept until it is consumed.</summary>
    public const string Jobs = "jobs";

    /// <summary>Has many extents, which mostly outlast the run.</summary>
    public const string Archive = "archive";

    /// <summary>Of Kafka's producers, in the runs that have them.</summary>
    public const string Events = "events";

    /// <summary>In a field that its steps do not use; it tells its trims from those of a leader.</summary>
    public const string Signature = "operator";

    private readonly string[] _names = hasKafka ? [Feed, Jobs, Archive, Events] : [Feed, Jobs, Archive];
    private readonly double _thinkMicros = caller.Random.Pick([200_000.0, 700_000, 5_000_000]);

    /// <summary>Whether some of its trims are those of DeleteRecords.</summary>
    public bool Purges { get; init; }

    /// <summary>Goes on for as long as the workload runs.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        TopicStep step = Missing() is { } name ? Create(name)
            : hasKafka && caller.Random.Chance(0.2) ? new() { Kind = Kind.Delete, Topic = Events }
            : Change();
        if (hasKafka && step.Settings is not null && caller.Random.Chance(0.6))
            AddNewSettings(step);
        caller.Write(TopicCommand.Write(step), _ => caller.After(Missing() is null ? _thinkMicros : 1_000, Think));
    }

    /// <summary>Gives topics more partitions, for as long as the workload runs.</summary>
    public void Grow()
    {
        if (!caller.IsRunning)
            return;
        caller.After(400_000, Grow);
        if (caller.Ledger.Find(caller.Random.Pick(_names)) is not { Partitions.Length: < 6 and int count } topic)
            return;
        var settings = new TopicSettings { Partitions = (uint)(count + 1 + caller.Random.Next(2)) };
        caller.Write(
            TopicCommand.Write(new TopicStep { Kind = Kind.Grow, Topic = topic.Name, Settings = settings }), _ => { });
    }

    /// <summary>Switches the newest command version on, at some time. That is refused while a replica is down.
    /// </summary>
    public void Switch() => caller.After(1_500_000, () =>
    {
        if (caller.IsRunning)
            caller.Write(CommandVersions.Enable(CommandVersions.Newest), _ => Switch());
    });

    // An older kind of step must ignore these settings.
    private void AddNewSettings(TopicStep step)
    {
        step.Settings.Compression = step.Settings.AgeMs == 500 ? Compression.None : Compression.Zstd;
        step.Settings.PartitionBytes = Math.Max(1_000, step.Settings.Bytes / 4);
        if (caller.Random.Chance(0.3))
            return;
        step.Kind = step.Kind == Kind.Set ? Kind.Configure : Kind.CreateConfigured;
        step.Settings.ClearBytes();
        step.Settings.Partitioner = Partitioner.Slot;
    }

    private string? Missing() => Array.Find(_names, name => caller.Ledger.Find(name) is null);

    private TopicStep Create(string name) => new()
    {
        Kind = name == Events ? Kind.CreateWithPartitioner : Kind.Create,
        Topic = name,
        Settings = new TopicSettings
        {
            Partitions = caller.Random.Pick<uint>([1, 2, name == Feed ? 4u : 3]),
            AgeMs = AgeOf(name),
            Bytes = SizeOf(name),
            UntilConsumed = name == Jobs,
            Partitioner = name == Events ? Partitioner.Slot : ignored,
        },
    };

    private ulong AgeOf(string name) => name == Archive ? 0 : caller.Random.Pick<ulong>([0, 500, 3_000]);

    private ulong SizeOf(string name) =>
        caller.Random.Pick<ulong>(name == Archive ? [24_000, 64_000] : [2_000, 6_000, 16_000]);

    private TopicStep Change()
    {
        ModelTopic topic = caller.Ledger.Find(caller.Random.Pick([Feed, Feed, Feed, Jobs, Archive]))!;
        var step = new TopicStep
        {
            Kind = caller.Random.Pick([Kind.Trim, Kind.Trim, Kind.Set, Kind.Delete]),
            Topic = topic.Name,
            TopicId = topic.Id,
            Member = Signature,
        };
        if (step.Kind == Kind.Set)
            step.Settings = new TopicSettings { Bytes = SizeOf(topic.Name), AgeMs = AgeOf(topic.Name) };
        // Producers race with the step, as they do with a dialog of the console.
        if (step.Kind == Kind.Delete && caller.NowMicros % 2 == 0)
            step.Seen = new SeenState { Published = (ulong)topic.Partitions.Sum(one => (long)one.End) };
        if (step.Kind == Kind.Trim)
        {
            step.Partition = (uint)caller.Random.Next(topic.Partitions.Length);
            ModelPartition partition = topic.Partitions[step.Partition];
            step.Offset = (ulong)caller.Random.Between((long)partition.First, (long)partition.End + 10);
            step.Purges = Purges && caller.Random.Chance(0.7);
            // Kafka's tools may name an offset that an earlier purge has passed.
            if (step.Purges && caller.Random.Chance(0.3))
                step.Offset /= 2;
        }
        return step;
    }
}
