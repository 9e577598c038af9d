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
    void Append(ExtentKey key, int position, ReadOnlySpan<byte> header, ReadOnlySpan<byte> messages);

    /// <summary>
    /// The messages of the next <see cref="Append"/> stand at the end of an array, behind room for their header. The
    /// sink may keep that array, and change it.
    /// </summary>
    void Offer(byte[] array)
    {
    }

    /// <summary>The command at an index has removed an extent.</summary>
    void Remove(Extent extent, LogIndex index);
}
