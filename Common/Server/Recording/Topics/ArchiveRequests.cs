using System.Buffers;
using System.Text;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Common.Hosting;

/// <summary>
/// Answers the frames of clients at a Logger's transfer port, where only fetches are served. Used by one thread.
/// </summary>
internal sealed class ArchiveRequests(ArchiveReads reads, AccessLog access, ArchiveActions? actions = null)
{
    // Further fetches of the same frame are refused, and clients send them again.
    private const int FrameBytesMax = 4 << 20;
    private const int RequestsTag = (Requests.Requests_FieldNumber << 3) | 2;

    private readonly ArrayBufferWriter<byte> _responses = new();

    /// <summary>A serialized <see cref="Responses"/>, valid until the next call; empty if there is no fetch.</summary>
    /// <param name="frame">Unchecked.</param>
    /// <param name="caller">The owner of its CURVE key; null: everything is allowed.</param>
    /// <param name="address">The address of its sender; null: unknown.</param>
    public ReadOnlySpan<byte> Answer(ReadOnlySpan<byte> frame, Principal? caller, string? address)
    {
        if (frame is not [RequestsTag, ..] || Requests.Parser.ParseOrNull(frame) is not { } requests
            || !requests.Requests_.Any(IsFetch))
            return [];
        _responses.ResetWrittenCount();
        foreach (Request request in requests.Requests_)
            Answer(request, caller, address);
        return _responses.WrittenSpan;
    }

    private static bool IsFetch(Request request) =>
        KvCommandView.OperationOf(request.Read.Span) == KvCommand.Types.Operation.TopicFetch;

    private void Fail(Request request, Code code, string message, string cure, ReadOnlySpan<byte> payload = default) =>
        WireWriter.AppendResponse(_responses, request.Id, code, payload, message, cure, "", 0);

    private void Answer(Request request, Principal? caller, string? address)
    {
        if (_responses.WrittenCount >= FrameBytesMax)
        {
            Fail(request, Code.Overloaded, "the responses to this frame exceed 4 MiB", "Send the fetch again");
            return;
        }
        if (!IsFetch(request))
        {
            Fail(request, Code.BadRequest, "a Logger answers only TOPIC_FETCH", "Send this request to a replica");
            return;
        }
        if (caller is not null
            && Permissions.Check(caller, Request.ReadFieldNumber, request.Read.Span, true, out _) is { } denial)
        {
            access.Refused(caller.Description, address, "read", denial.Message);
            Fail(request, denial.Code, denial.Message, denial.Cure, RefusalReason.Denied);
            return;
        }
        var command = new StoreCommand(request.Read.Span);
        if (command.Key.Length is 0 or > TopicLimits.NameLengthMax
            || TopicFetch.Parser.ParseOrNull(command.TopicBody) is not { } fetch)
        {
            Fail(request, Code.BadRequest, "the query is not a TopicFetch", "See docs/wire-protocol.md");
            return;
        }
        string topic = Encoding.UTF8.GetString(command.Key);
        if (fetch.Action == ArchiveAction.NoAction || actions is null)
        {
            reads.AppendResponse(_responses, request.Id, topic, fetch);
        }
        else if (caller?.Check(Rights.Administer) is { } refusal)
        {
            access.Refused(caller.Description, address, "change the archive", refusal.Message);
            Fail(request, refusal.Code, refusal.Message, refusal.Cure, RefusalReason.Denied);
        }
        else
        {
            byte[] result = actions.Run(topic, fetch).ToByteArray();
            WireWriter.AppendResponse(_responses, request.Id, Code.Ok, result, "", "", "", 0);
        }
    }
}
