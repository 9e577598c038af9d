using Chorus.Common.Health;
using Chorus.Common.Overview;
using Chorus.Common.Protocol;
using Google.Protobuf;

namespace Chorus.Common.Metrics;

/// <summary>The digests of a server's grants as a metric.</summary>
internal static class GrantMetrics
{
    /// <summary>Adds those that the details of a replica or a recording have.</summary>
    public static void AddTo(MetricSet set, ByteString clusterId, string member, ByteString encodedDetails)
    {
        void Add(string kind, double digest) => set.Add(
            "chorus_grants_digest", digest, ("cluster_id", StatusJson.ClusterIdText(clusterId)), ("member", member),
            ("kind", kind));

        ServerDetails details = FindingCodec.DecodeDetails(encodedDetails);
        if (details.HasKeysDigest)
            Add("keys", details.KeysDigest);
        if (details.HasTokensDigest)
            Add("tokens", details.TokensDigest);
    }
}
