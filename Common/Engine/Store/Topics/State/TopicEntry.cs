using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.KeyValue;

/// <summary>What <see cref="TopicState"/> stores as one record of a snapshot, and one term of the digest.</summary>
internal abstract class TopicEntry
{
    /// <summary>What it contributes to the digest at present.</summary>
    public ulong DigestTerm { get; set; }

    /// <summary>Whether it has changed since <see cref="DigestTerm"/> was computed.</summary>
    public bool IsChanged { get; set; }

    /// <summary>Whether it no longer belongs to the state.</summary>
    public bool IsRemoved { get; set; }

    /// <summary>All of it.</summary>
    public abstract TopicRecord ToRecord();

    /// <summary>Its record as bytes, which the caller must not change.</summary>
    public virtual byte[] Encode() => ToRecord().ToByteArray();
}
