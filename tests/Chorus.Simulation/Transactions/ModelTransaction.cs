using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;

namespace Chorus.Simulation.Transactions;

/// <summary>What an application means by one transaction, and how far that has come.</summary>
internal sealed class ModelTransaction(int number)
{
    public int Number => number;

    /// <summary>In the order in which they are published.</summary>
    public List<ModelBatch> Batches { get; } = [];

    /// <summary>The group whose offset in the input it commits; null if it commits none.</summary>
    public string? Group { get; init; }

    public KafkaCaller Caller { get; init; } = new() { Generation = -1 };

    public long Offset { get; init; }

    /// <summary>What a <see cref="Processor"/> has based it on.</summary>
    public ProcessorState? Basis { get; init; }

    /// <summary>The input topic in which its offset is held; 0 before that.</summary>
    public ulong HeldIn { get; set; }

    /// <summary>The index of the last command that has brought that offset.</summary>
    public ulong HeldAt { get; set; }

    /// <summary>Whether it has had batches under way to two brokers at once.</summary>
    public bool IsSpread { get; set; }

    public bool WantsCommit { get; set; }

    public bool IsCommitted { get; set; }

    public override string ToString() => $"transaction {number}";
}

/// <summary>A batch of a transaction. The key of each of its messages is its number.</summary>
internal sealed class ModelBatch(ModelTransaction transaction, Lane lane, TopicMessages messages)
{
    public ModelTransaction Transaction => transaction;

    public Lane Lane => lane;

    public TopicMessages Messages => messages;

    public uint Sequence { get; set; }

    /// <summary>The last topic that has staged it; 0 if none has.</summary>
    public ulong StagedIn { get; set; }

    /// <summary>The offset that its producer was told.</summary>
    public long ReportedOffset { get; set; }
}

/// <summary>What a processor believes: its input topic, its position there, and the end of its changelog.</summary>
internal sealed record ProcessorState(ulong InputFiles, long Position, ulong ChangelogEnd);
