using System.Security.Cryptography;
using System.Text;
using Chorus.Client.Commands;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>Remembers what each application's folder says of the cluster, so that outdated ones can be named.</summary>
/// <remarks>
/// The tool does not rewrite such a folder by itself. A copy of the launch folder, as for a drill, would otherwise give
/// the real applications the addresses of the drill.
/// </remarks>
internal sealed class Admissions(ClusterFolder cluster)
{
    private readonly ClusterKeys _keys = new(cluster.Keys);

    private string Folder => cluster.PathOf("admitted");

    /// <summary>The folder of an application has just been written.</summary>
    public void Note(ClusterPlan plan, string name, string path)
    {
        Directory.CreateDirectory(Folder);
        KeyFile.Write(Path.Combine(Folder, name), $"{DigestOf(plan)} {path}");
    }

    /// <summary>The applications that are still admitted, and whose folders lack a change.</summary>
    public IEnumerable<(string Name, string Path)> Outdated(ClusterPlan plan)
    {
        string digest = DigestOf(plan);
        foreach (string file in Directory.Exists(Folder) ? Directory.GetFiles(Folder).Order().ToArray() : [])
        {
            string name = Path.GetFileName(file);
            if (File.Exists(_keys.TrustedOf(name)) && File.ReadAllText(file).Split(' ', 2) is [var noted, var path]
                && noted != digest)
                yield return (name, path);
        }
    }

    private string DigestOf(ClusterPlan plan)
    {
        string[] facts =
        [
            .. plan.InService().Nodes.Select(node => ServerQueries.AddressOf(plan, node)), $"{plan.Kafka}",
            KeyringFolder.FingerprintOf(_keys.PublicOf(Keyring.ServerName)) ?? "",
            ClusterCertificates.TrustedIn(cluster) ?? "",
        ];
        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', facts))))[..16];
    }
}
