using Chorus.Raft;

namespace Chorus.Common.KeyValue;

/// <summary>Stores what <see cref="TopicState"/> only describes. Called with its lock held; must not block.</summary>
internal interface IMessageSink
{
    /// <summary>A batch is appended to an extent.</summary>
    /// <param name="key">The extent.</param>
    /// <param name="position">Where in its file the batch begins.</param>
    /// <param name="header">The header of the batch: see <see cref="BatchFrame"/>.</param>
    /// <param name="messages">What follows the header.</param>
    /// <param name="copies">Where else these messages are.</param>
    void Append(
        ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages, BatchCopies copies);

    /// <summary>The command at an index has removed an extent.</summary>
    void Remove(Extent extent, LogIndex index);

    /// <summary>The beginning of a partition may have moved, even if no extent was removed.</summary>
    void NoteTrim(Partition partition)
    {
    }

    /// <summary>A topic is created, reconfigured or deleted.</summary>
    void NoteTopicChange()
    {
    }
}

/// <summary>Existing copies of a batch's messages, which a sink may refer to instead of making its own.</summary>
/// <param name="InLog">Their place in the log, if it is known and they may stay there.</param>
/// <param name="InMemory">The messages in memory that never changes; empty if there is no such copy.</param>
internal readonly record struct BatchCopies(BatchSource InLog, ReadOnlyMemory<byte> InMemory)
{
    /// <summary>Their place in the log, if it is known.</summary>
    public BatchSource Origin { get; init; }
}

/// <summary>Where a record has the messages of a batch, byte for byte. It is no part of the replicated state.</summary>
/// <param name="Index">The record.</param>
/// <param name="BytesToEnd">How far before its end they begin, since a command ends its record; 0: unknown.</param>
internal readonly record struct BatchSource(LogIndex Index, int BytesToEnd)
{
    /// <summary>Whether it names a place.</summary>
    public bool IsKnown => BytesToEnd > 0;

    /// <summary>Whether the batch is written to its file however large it is, so that only streams use this.</summary>
    public bool IsAlwaysCopied { get; init; }
}
