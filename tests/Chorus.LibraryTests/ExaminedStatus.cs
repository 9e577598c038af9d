using Chorus.Common.Health;
using Chorus.Common.Protocol;

namespace Chorus.Tests;

/// <summary>Completes the statuses that tests make up.</summary>
internal static class ExaminedStatus
{
    /// <summary>A copy with the findings that a replica would send, unless the test has set them.</summary>
    public static Status Examined(this Status status)
    {
        if (FindingCodec.Decode(status.Findings) is not null)
            return status;
        Status copy = status.Clone();
        var facts = new ReplicaFacts { LeaderlessMicros = status.Leader.Length == 0 ? long.MaxValue : 0 };
        copy.Findings = ReplicaFindings.Encode(status, facts);
        return copy;
    }
}
