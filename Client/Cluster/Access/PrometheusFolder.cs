using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>All that Prometheus needs to watch a cluster. The paths are relative, so the folder can be moved.</summary>
internal static class PrometheusFolder
{
    /// <summary>The name of the folder within the launch folder, and of its token.</summary>
    public const string Name = "prometheus";

    /// <summary>Brings the folder up to date. A revoked token is replaced by a new one.</summary>
    public static void Write(ClusterFolder folder, ClusterPlan plan)
    {
        string PathOf(string file) => Path.Combine(folder.PathOf(Name), file);
        Directory.CreateDirectory(folder.PathOf(Name));
        string grantPath = new ClusterKeys(folder.Keys).TokenOf(Name);
        if (!File.Exists(grantPath))
        {
            var grant = TokenFile.Create(Name, new Grant(KeyRole.Monitor, []), out string token);
            KeyFile.Write(PathOf("token"), token + "\n");
            grant.Write(grantPath);
        }
        string? authority = ClusterCertificates.TrustedIn(folder);
        if (authority is not null)
            KeyFile.Write(PathOf("ca.crt"), authority, isPrivate: false);
        KeyFile.Write(PathOf("alerts.yml"), EmbeddedFile.Read("alerts.yml"), isPrivate: false);
        KeyFile.Write(PathOf("prometheus.yml"), ConfigurationOf(plan, authority is not null), isPrivate: false);
    }

    private static string ConfigurationOf(ClusterPlan plan, bool hasAuthority)
    {
        static string Targets(IEnumerable<string> endpoints) => string.Join(", ", endpoints.Select(at => $"\"{at}\""));
        string HttpOf(ServerProcess process) => plan.EndpointOf(process, ports => ports.Http);
        IEnumerable<string> loggers =
            plan.Loggers.Select(HttpOf).Concat(plan.Attachments.Select(one => one.EndpointOf(one.Ports.Http)));
        return $$"""
            # Client cluster rewrites this folder. Make your own changes in a copy.
            global:
              scrape_interval: 15s
            rule_files: [alerts.yml]
            scrape_configs:
              - job_name: chorus
                scheme: https
                tls_config: {{(hasAuthority ? "{ca_file: ca.crt}" : "{}")}}
                authorization: {credentials_file: token}
                static_configs:
                  - targets: [{{Targets(plan.Nodes.Select(HttpOf))}}]
                  - targets: [{{Targets(loggers)}}]
                    labels: {role: logger}

            """;
    }
}
