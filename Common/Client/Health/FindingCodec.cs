using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Health;

/// <summary>Findings as a server puts them into its status.</summary>
internal static class FindingCodec
{
    public static ByteString Encode(IEnumerable<Finding> findings) => new FindingList
    {
        Examined = true,
        Findings =
        {
            findings.Select(finding => new ListedFinding
            {
                Code = finding.Kind.Code,
                Severity = finding.Severity,
                Node = finding.Node,
                Message = finding.Message,
                Cure = finding.Cure,
                Topic = finding.Topic,
            }),
        },
    }.ToByteString();

    /// <summary>Adds to <see cref="Status.Details"/>. Protobuf merges messages that follow each other.</summary>
    public static void AddDetails(this Status status, ServerDetails details) =>
        status.Details = ByteString.CopyFrom([.. status.Details.Span, .. details.ToByteArray()]);

    /// <summary>Reads <see cref="Status.Details"/>.</summary>
    public static ServerDetails DecodeDetails(ByteString bytes) =>
        ServerDetails.Parser.ParseOrNull(bytes.Span) ?? new ServerDetails();

    /// <summary>Null if the server has not examined itself.</summary>
    public static IReadOnlyList<Finding>? Decode(ByteString bytes)
    {
        if (FindingList.Parser.ParseOrNull(bytes.Span) is not { Examined: true } list)
            return null;
        return
        [
            .. from one in list.Findings
               let kind = FindingCatalogue.Find(one.Code, one.Severity)
               select new Finding(kind, one.Message, one.Cure) { Node = one.Node, Topic = one.Topic },
        ];
    }
}
