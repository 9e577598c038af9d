using System.Text;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>Whether an archive knows what its cluster has.</summary>
internal enum ArchiveState
{
    /// <summary>It knows the cluster's topics and their ends, although it may still be copying them.</summary>
    Current,

    /// <summary>It has heard nothing since the process has started, but expects to.</summary>
    Starting,

    /// <summary>New messages do not reach it.</summary>
    CutOff,

    /// <summary>See <see cref="ArchiveDivergence"/>.</summary>
    Diverged,
}

/// <summary>How an archive compares with its cluster at one moment. The default is an archive that is live.</summary>
internal readonly record struct ArchiveFreshness
{
    public ArchiveState State { get; init; }

    /// <summary>Whether the state is likely to change in a moment, so that a request may wait for that.</summary>
    public bool IsSettling { get; init; }

    /// <summary>Whether it is still copying what it had missed before the process started.</summary>
    public bool IsInFirstCopy { get; init; }

    /// <summary>Whether it has not caught up with its source for several seconds.</summary>
    public bool IsFarBehind { get; init; }

    /// <summary>See <see cref="ArchiveMirror.Copied"/>.</summary>
    public ulong Copied { get; init; }

    /// <summary>See <see cref="ArchiveMirror.Lag"/>.</summary>
    public ulong Uncopied { get; init; }

    /// <summary>The moment, on the monotonic clock.</summary>
    public long NowMicros { get; init; }

    /// <summary>The time since it has last learned the ends of the topics; null if this process never has.</summary>
    public long? SilenceMicros { get; init; }

    /// <summary>The time since it was last known to have all messages; null if that is not known.</summary>
    public long? AgeMicros { get; init; }

    /// <summary>The slots of its shard, as in <see cref="TopicCatalog.ServedSlots"/>.</summary>
    public ByteString? ServedSlots { get; init; }

    /// <summary>False if a topic of this name is known to belong to another shard.</summary>
    public bool MayHold(string topic)
    {
        if (ServedSlots is not { Length: ShardSlots.Count / 8 } bits)
            return true;
        int slot = ShardSlots.Of(Encoding.UTF8.GetBytes(topic));
        return (bits[slot / 8] & (1 << (slot % 8))) != 0;
    }
}
