using System.Text.Json.Nodes;
using Chorus.Common.Client;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The files that tell clients where a cluster is.</summary>
/// <param name="plan">The cluster.</param>
/// <param name="folder">Where the files go.</param>
/// <param name="nodes">The nodes that they name.</param>
internal sealed class ConnectionFiles(ClusterPlan plan, string folder, IEnumerable<ServerProcess> nodes)
{
    public const string Addresses = "addresses.json";

    public void WriteAddresses()
    {
        static JsonArray List(IEnumerable<string> texts) => new([.. texts.Select(text => (JsonNode)text)]);
        // A server takes a token from another machine only over TLS.
        string[] http = plan.HasTls ? Endpoints(ports => ports.Http) : [];
        var addresses = new JsonObject
        {
            ["servers"] = List(Endpoints(ports => ports.Client)),
            ["http"] = List(http.Select(endpoint => $"https://{endpoint}")),
            ["kafka"] = List(Endpoints(ports => ports.Kafka)),
        };
        if (nodes.Any(node => node.Group > 0))
        {
            addresses[KeyringAddresses.FirstGroup] =
                List(nodes.Where(node => node.Group == 0).Select(node => plan.EndpointOf(node, ports => ports.Client)));
        }
        KeyFile.Write(Path.Combine(folder, Addresses), $"{addresses}\n");
    }

    /// <summary>Writes the settings of Kafka's clients, if the cluster has that port.</summary>
    /// <param name="name">The application.</param>
    /// <param name="token">Its token.</param>
    /// <param name="authority">The text of <c>ca.crt</c>; null if there is none.</param>
    public void WriteKafka(string name, string token, string? authority)
    {
        if (plan.Kafka == 0)
            return;
        string[] common =
        [
            $"bootstrap.servers={string.Join(',', Endpoints(ports => ports.Kafka))}",
            "security.protocol=SASL_SSL",
            "ssl.endpoint.identification.algorithm=https",
            "sasl.mechanism=PLAIN",
        ];
        List<string> java =
        [
            .. common,
            "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
                + $"username=\"{name}\" password=\"{token}\";",
        ];
        List<string> librdkafka = [.. common, $"sasl.username={name}", $"sasl.password={token}"];
        if (authority is not null)
        {
            java.Add("ssl.truststore.type=PEM");
            java.Add($"ssl.truststore.certificates={authority.Trim().ReplaceLineEndings(@"\n")}");
            // These files have no way to write the line breaks of a certificate.
            librdkafka.Add("# Relative to the working directory. Outside this folder, set the full path.");
            librdkafka.Add("ssl.ca.location=ca.crt");
        }
        KeyFile.Write(Path.Combine(folder, "kafka.properties"), string.Join('\n', java) + "\n");
        KeyFile.Write(Path.Combine(folder, "librdkafka.properties"), string.Join('\n', librdkafka) + "\n");
    }

    private string[] Endpoints(Func<ServerPorts, int?> portOf) =>
        [.. nodes.Where(node => portOf(plan.PortsOf(node)) is not null).Select(node => plan.EndpointOf(node, portOf))];
}
