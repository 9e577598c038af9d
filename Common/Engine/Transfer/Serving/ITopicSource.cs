using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Transfer;

/// <summary>Answers the requests about topics at a transfer port. Called by the transfer thread.</summary>
internal interface ITopicSource
{
    /// <summary>The response; null if this source does not know the request.</summary>
    IMessage? Answer(TopicTransferRequest request);

    /// <summary>Adds to what the node says of itself. Any thread.</summary>
    void Describe(LogDescription description);
}
