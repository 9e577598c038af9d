using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Common.Transfer;

/// <summary>Answers the requests about topics at a transfer port. Called by the transfer thread.</summary>
internal interface ITopicSource
{
    /// <summary>The response; null if this source does not know the request.</summary>
    IMessage? Answer(TopicTransferRequest request);

    /// <summary>Begins a stream of messages.</summary>
    /// <param name="chunkBytes">The usual limit on the batches of a chunk.</param>
    /// <param name="clock">Time.</param>
    /// <param name="wake">Wakes the transfer thread, from any thread.</param>
    PacedServing Stream(int chunkBytes, IClock clock, Action wake);

    /// <summary>Adds to what the node says of itself. Any thread.</summary>
    void Describe(LogDescription description);
}
