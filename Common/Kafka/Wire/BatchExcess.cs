using Chorus.Common.Protocol;

namespace Chorus.Kafka.Wire;

/// <summary>How a batch exceeds what every cluster can store.</summary>
[Flags]
internal enum BatchExcess
{
    None = 0,

    /// <summary>It is in the parts of an <see cref="ExpandingBatch"/>, which need command version 5.</summary>
    Divided = 1,

    /// <summary>A message has more than <see cref="TopicLimits.BatchBytesMax"/>, which needs version 6.</summary>
    LargeMessage = 2,
}
