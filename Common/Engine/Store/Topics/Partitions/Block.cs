using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>Messages of a partition that compaction has kept: one message of the topic's companion.</summary>
internal sealed class Block(BlockInfo info) : TopicEntry
{
    /// <summary>All of it. Never changed, so any thread may read it.</summary>
    public BlockInfo Info => info;

    /// <summary>The offset after its last message.</summary>
    public ulong End => info.End;

    /// <inheritdoc/>
    public override TopicRecord ToRecord() => new() { Block = info };
}
