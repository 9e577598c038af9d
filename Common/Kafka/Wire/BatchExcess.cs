using Chorus.Common.Protocol;

namespace Chorus.Kafka.Wire;

/// <summary>How a batch exceeds what a plain APPEND can hold.</summary>
[Flags]
internal enum BatchExcess
{
    None = 0,

    /// <summary>It is in the parts of an <see cref="ExpandingBatch"/>.</summary>
    Divided = 1,

    /// <summary>A message has more than <see cref="TopicLimits.BatchBytesMax"/>.</summary>
    LargeMessage = 2,
}
