using Chorus.Common.Protocol;

namespace Chorus.Common.KeyValue;

/// <summary>The messages of a replica or a Logger, as a <see cref="MessageServing"/> reads them.</summary>
internal interface IMessageSource
{
    /// <summary>Every other member but <see cref="Read"/> needs it.</summary>
    Lock Lock { get; }

    /// <summary>Hears of every change to what the catalog shows.</summary>
    MarkSets Marks { get; }

    /// <summary>The records of its newest batches.</summary>
    BatchOrigins Origins { get; }

    /// <summary>The fields that even an unchanged catalog has; null if the node must not serve messages.</summary>
    TopicCatalog? Status();

    /// <summary>The catalog, with those fields.</summary>
    TopicCatalog Catalog(TopicCatalogRequest request);

    /// <summary>What the catalog says of one partition; null if its topic is gone.</summary>
    PartitionInfo? RangeOf(PartitionKey partition);

    /// <summary>The length of an extent, also of a trimmed one whose file is still here; otherwise 0.</summary>
    int LengthOf(ExtentKey key);

    /// <summary>Reads a part of an extent without verifying it. It may block, so the lock must not be held.</summary>
    /// <returns>The length that was read.</returns>
    int Read(ExtentKey key, int position, Span<byte> into);
}
