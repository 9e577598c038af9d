using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Tests.Fixtures;

/// <summary>Fetches from the archive of a Logger without a socket.</summary>
internal static class ArchiveFetches
{
    public static byte[] Fetch(this ArchiveReads reads, string topic, TopicFetch fetch) =>
        reads.Read(topic, reads.Plan(topic, fetch), reads.NewReader()).Payload.ToArray();

    public static FetchedPage FetchTopic(this LoggerView view, string topic, TopicFetch fetch) =>
        new(view.Archives(null).FirstOrDefault()?.Fetch(topic, fetch));

    public static Requests FrameOf(string topic, TopicFetch fetch) =>
        new() { Requests_ = { new Request { Id = 7, Read = ByteString.CopyFrom(TopicCommand.Fetch(topic, fetch)) } } };

    /// <summary>Asks as the transfer port does.</summary>
    public static Task<Response> AskAsync(this ArchiveRequests port, Requests frame, Principal? caller = null)
    {
        var response = new TaskCompletionSource<Response>(TaskCreationOptions.RunContinuationsAsynchronously);
        Assert.True(port.TryAnswer(
            frame.ToByteArray(), caller, null,
            reply => response.SetResult(Responses.Parser.ParseFrom(reply).Responses_[0])));
        return response.Task.WaitAsync(Waiting.Patience);
    }
}
