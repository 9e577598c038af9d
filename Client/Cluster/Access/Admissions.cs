using System.Security.Cryptography;
using System.Text;
using Chorus.Client.Commands;
using Chorus.Common.Hosting;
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
        KeyFile.Write(Path.Combine(Folder, name), $"{string.Join(',', [DigestOf(plan), .. AddressesOf(plan)])} {path}");
    }

    /// <summary>Warns of the applications whose folders lack a change, and returns their names.</summary>
    public string[] WarnOfOutdated(ClusterPlan plan, Action<string> warn)
    {
        Admission[] outdated = [.. Read().Where(one => one.Digest != DigestOf(plan))];
        foreach (Admission one in outdated)
            warn($"the folder of {one.Name} is out of date. {CureFor(one)}");
        return [.. outdated.Select(one => one.Name)];
    }

    /// <summary>Refuses a change that takes away the last address of an application.</summary>
    public void RequireAddresses(ClusterPlan before, ClusterPlan after)
    {
        static bool Reaches(Admission one, ClusterPlan plan) => one.Addresses.Intersect(AddressesOf(plan)).Any();
        if (Read().FirstOrDefault(one => Reaches(one, before) && !Reaches(one, after)) is not { } stranded)
            return;
        throw ChorusException.Failed(
            "refused", $"the folder of {stranded.Name} names no node that would remain, so it would be cut off",
            $"{CureFor(stranded)}. If it has other addresses, delete "
                + $"{ShellWord.Of(Path.Combine(Folder, stranded.Name))} instead");
    }

    private static string CureFor(Admission one) =>
        $"Run admit {one.Name} -out {ShellWord.Of(one.Path)}, and hand it out";

    private static IEnumerable<string> AddressesOf(ClusterPlan plan) =>
        plan.InService().Nodes.Select(node => ServerQueries.AddressOf(plan, node));

    // Those that are still admitted. A note of 0.11.0 has no addresses.
    private IEnumerable<Admission> Read()
    {
        foreach (string file in Directory.Exists(Folder) ? Directory.GetFiles(Folder).Order().ToArray() : [])
        {
            string name = Path.GetFileName(file);
            if (File.Exists(_keys.TrustedOf(name)) && File.ReadAllText(file).Split(' ', 2) is [var facts, var path]
                && facts.Split(',') is [var digest, .. var addresses])
                yield return new Admission(name, path, digest, addresses);
        }
    }

    private string DigestOf(ClusterPlan plan)
    {
        string[] facts =
        [
            .. AddressesOf(plan), $"{plan.Kafka}",
            KeyringFolder.FingerprintOf(_keys.PublicOf(Keyring.ServerName)) ?? "",
            ClusterCertificates.TrustedIn(cluster) ?? "",
        ];
        return Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(string.Join('\n', facts))))[..16];
    }

    private sealed record Admission(string Name, string Path, string Digest, string[] Addresses);
}
