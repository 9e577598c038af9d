using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Chaos;

/// <summary>Answers requests for faults.</summary>
internal static class FaultControl
{
    /// <summary>Takes a request; the answer bears what is in force then.</summary>
    /// <param name="faults">The faults of this node.</param>
    /// <param name="request">A serialized <see cref="ChangeFaults"/>.</param>
    public static Response Take(FaultSwitch faults, ReadOnlySpan<byte> request)
    {
        if (ChangeFaults.Parser.ParseOrNull(request) is not { } change)
            return Refused("the request is malformed");
        if (change.Faults is { } wanted)
        {
            if (FaultSwitch.Objection(wanted) is { } objection)
                return Refused(objection);
            faults.Use(wanted);
        }
        return new Response { Payload = faults.Faults.ToByteString() };
    }

    private static Response Refused(string message) =>
        new() { Code = Code.BadRequest, Message = message, Cure = "See docs/wire-protocol.md" };
}
