using Chorus.Common.Hosting;
using Microsoft.Extensions.Logging;

namespace Chorus.Logger;

/// <summary>The TLS certificate of each recording. The clients of each cluster may trust another authority.</summary>
internal sealed class LoggerCertificates(LoggerOptions options, ILoggerFactory loggers) : IDisposable
{
    private readonly List<string> _ids = [.. options.Host.Clusters.Select(cluster => cluster.Id)];

    /// <summary>None, one for all recordings, or one for each.</summary>
    public IReadOnlyList<ServerTls> All { get; } =
        [.. options.Certificates.Select(files => new ServerTls(files, loggers.CreateLogger("tls")))];

    /// <summary>Reads <c>-tls-cert</c> and <c>-tls-key</c>, which only a Logger takes as lists.</summary>
    /// <exception cref="ChorusException">A list has an empty item, or the wrong length.</exception>
    public static TlsFiles[] Parse(TlsFiles? given, int clusters)
    {
        if (given is null)
            return [];
        // The name of a file may have a comma, too.
        if (clusters == 1 || !given.Certificate.Contains(',') || File.Exists(given.Certificate))
            return [given];
        string[] certificates = KeyringChoice.Split("-tls-cert", given.Certificate, clusters);
        string[] keys = KeyringChoice.Split("-tls-key", given.Key, clusters);
        LoggerCommand.CheckCount("-tls-key", keys.Length, clusters);
        return [.. certificates.Zip(keys, (certificate, key) => new TlsFiles(certificate, key, given.ClientCa))];
    }

    /// <summary>The certificate for a name in <c>-id</c>; null without TLS.</summary>
    public ServerTls? Of(string id) => All.Count == 0 ? null : All[All.Count == 1 ? 0 : _ids.IndexOf(id)];

    public void Dispose()
    {
        foreach (ServerTls tls in All)
            tls.Dispose();
    }
}
