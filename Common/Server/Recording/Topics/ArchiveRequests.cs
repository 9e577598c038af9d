using System.Text;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>Answers the frames of clients at a Logger's transfer port, where only fetches are served.</summary>
internal sealed class ArchiveRequests(ArchiveReads reads, AccessLog access)
{
    // Further fetches of the same frame are refused, and clients send them again.
    private const int FrameBytesMax = 4 << 20;
    private const int RequestsTag = (Requests.Requests_FieldNumber << 3) | 2;

    /// <summary>A serialized <see cref="Responses"/>; null if the frame holds no fetch.</summary>
    /// <param name="frame">Unchecked.</param>
    /// <param name="caller">The owner of its CURVE key; null: everything is allowed.</param>
    /// <param name="address">The address of its sender; null: unknown.</param>
    public byte[]? Answer(ReadOnlySpan<byte> frame, Principal? caller, string? address)
    {
        if (frame is not [RequestsTag, ..] || Requests.Parser.ParseOrNull(frame) is not { } requests
            || !requests.Requests_.Any(IsFetch))
            return null;
        var responses = new Responses();
        int bytes = 0;
        foreach (Request request in requests.Requests_)
        {
            Response response = bytes < FrameBytesMax
                ? Answer(request, caller, address)
                : Fail(Code.Overloaded, "the responses to this frame exceed 4 MiB", "Send the fetch again");
            response.Id = request.Id;
            responses.Responses_.Add(response);
            bytes += response.Payload.Length;
        }
        return responses.ToByteArray();
    }

    private static bool IsFetch(Request request) =>
        KvCommandView.OperationOf(request.Read.Span) == KvCommand.Types.Operation.TopicFetch;

    private static Response Fail(Code code, string message, string cure) =>
        new() { Code = code, Message = message, Cure = cure };

    private Response Answer(Request request, Principal? caller, string? address)
    {
        if (!IsFetch(request))
            return Fail(Code.BadRequest, "a Logger answers only TOPIC_FETCH", "Send this request to a replica");
        if (caller is not null
            && Permissions.Check(caller, Request.ReadFieldNumber, request.Read.Span, true, out _) is { } denial)
        {
            access.Refused(caller.Description, address, "read", denial.Message);
            Response refusal = Fail(denial.Code, denial.Message, denial.Cure);
            refusal.Payload = ByteString.CopyFrom(RefusalReason.Denied);
            return refusal;
        }
        var command = new StoreCommand(request.Read.Span);
        return command.Key.Length is > 0 and <= TopicLimits.NameLengthMax
            && TopicFetch.Parser.ParseOrNull(command.TopicBody) is { } fetch
            ? new Response
            {
                Payload = UnsafeByteOperations.UnsafeWrap(reads.Fetch(Encoding.UTF8.GetString(command.Key), fetch)),
            }
            : Fail(Code.BadRequest, "the query is not a TopicFetch", "See docs/wire-protocol.md");
    }
}
