namespace Chorus.Bench.Topics;

/// <summary>One connection to a cluster with one topic or stream.</summary>
internal interface IBroker : IAsyncDisposable
{
    /// <summary>Makes a producer, whose task ends when the cluster has acknowledged the message.</summary>
    Func<byte[], Task> NewProducer();

    /// <summary>Reads the lengths of the messages, from the first or from the next one.</summary>
    IAsyncEnumerable<int> ReadAsync(bool fromStart);
}
