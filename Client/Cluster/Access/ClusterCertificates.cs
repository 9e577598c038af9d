using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Chorus.Common.Hosting;
using Chorus.Common.Messaging;

namespace Chorus.Client.Cluster;

/// <summary>The certificate authority of a launch folder, and the certificates that it issues to machines.</summary>
/// <remarks>A certificate shares one file with its private key, so that the two are replaced together.</remarks>
internal sealed class ClusterCertificates(LaunchContext context, DateTimeOffset now)
{
    /// <summary>What clients trust: the authority's certificate, and those of its predecessors.</summary>
    public const string TrustedFile = "tls/ca.crt";

    private const string AuthorityFile = "tls/ca.key";
    private const string ServerAuthentication = "1.3.6.1.5.5.7.3.1";
    private const int AuthorityYears = 10;
    private const int MachineYears = 2;

    /// <summary>How far this machine's clock may differ from those of the servers.</summary>
    public static readonly TimeSpan ClockErrorMax = TimeSpan.FromHours(12);

    /// <summary>Why the time cannot be trusted, so that no certificate may be issued; null if it can.</summary>
    public string? ClockError { get; init; }

    // The clock of a client may be behind.
    private DateTimeOffset ValidFrom => now.AddDays(-1);

    /// <summary>The certificate and key of a machine, relative to the launch folder.</summary>
    public static string FileOf(string address) => $"tls/{address}.pem";

    /// <summary>The text of <see cref="TrustedFile"/>; null if clients use their system's authorities.</summary>
    public static string? TrustedIn(ClusterFolder folder) =>
        File.Exists(folder.PathOf(TrustedFile)) ? SettingsFile.Read(folder.PathOf(TrustedFile)) : null;

    /// <summary>Issues the certificates that are missing, or past half of their life.</summary>
    /// <param name="addresses">The machines.</param>
    /// <param name="renewsAll">Whether to replace the others too.</param>
    public void Ensure(IEnumerable<string> addresses, bool renewsAll)
    {
        using X509Certificate2 authority = OpenAuthority();
        foreach (string address in addresses)
        {
            string path = context.Folder.PathOf(FileOf(address));
            bool exists = File.Exists(path);
            // A certificate that is only due must not hold up a revocation.
            if (exists && !renewsAll && (ClockError is not null || !IsDue(path, authority)))
                continue;
            Issue(address, path, authority);
            if (exists)
                context.Report($"renewed the certificate of {address}");
        }
    }

    private static X509Certificate2 Load(string path)
    {
        try
        {
            return X509Certificate2.CreateFromPemFile(path);
        }
        catch (Exception error) when (error is CryptographicException or ArgumentException)
        {
            throw ChorusException.Failed(
                "bad_certificate", $"{path} does not hold a certificate and its private key",
                "Put your copy of it back, or remove it to get a new one");
        }
    }

    private static void Save(string path, X509Certificate2 certificate, ECDsa key) =>
        KeyFile.Write(path, $"{certificate.ExportCertificatePem()}\n{key.ExportPkcs8PrivateKeyPem()}\n");

    // Strict clients, such as Python 3.13, refuse a certificate without key identifiers and usages.
    private static CertificateRequest RequestFor(string name, ECDsa key, bool isAuthority)
    {
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        X509KeyUsageFlags usages = isAuthority
            ? X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign
            : X509KeyUsageFlags.DigitalSignature;
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isAuthority, isAuthority, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(usages, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return request;
    }

    private static X509Extension NamesOf(string address)
    {
        var names = new SubjectAlternativeNameBuilder();
        foreach (string name in new[] { address, "localhost", "127.0.0.1" }.Distinct())
        {
            if (IPAddress.TryParse(name, out IPAddress? number))
                names.AddIpAddress(number);
            else
                names.AddDnsName(name.TrimEnd('.'));
        }
        return names.Build();
    }

    private X509Certificate2 OpenAuthority()
    {
        string path = context.Folder.PathOf(AuthorityFile);
        if (!File.Exists(path))
        {
            RequireClock();
            Directory.CreateDirectory(Path.GetDirectoryName(path)!);
            using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            string name = $"Chorus authority {RandomNumberGenerator.GetHexString(8, lowercase: true)}";
            using X509Certificate2 created =
                RequestFor(name, key, isAuthority: true).CreateSelfSigned(ValidFrom, now.AddYears(AuthorityYears));
            Save(path, created, key);
        }
        X509Certificate2 authority = Load(path);
        string trusted = TrustedIn(context.Folder) ?? "";
        string own = authority.ExportCertificatePem();
        if (!trusted.Contains(own, StringComparison.Ordinal))
            KeyFile.Write(context.Folder.PathOf(TrustedFile), $"{own}\n{trusted}", isPrivate: false);
        return authority;
    }

    private void RequireClock()
    {
        if (ClockError is not null)
        {
            throw ChorusException.Failed(
                "wrong_clock", $"{ClockError}, so clients could refuse a new certificate",
                "No machine was changed. Set the clock that is wrong, and repeat the command");
        }
    }

    private bool IsDue(string path, X509Certificate2 authority)
    {
        using X509Certificate2 certificate = Load(path);
        // Clients that do not know the new authority yet would refuse its certificate.
        if (certificate.Issuer != authority.Subject)
        {
            context.Warn($"{path} is from an earlier authority, and is not renewed. Give the new {TrustedFile} to all "
                + "applications and to Prometheus, and then run push -renew");
            return false;
        }
        return now > certificate.NotBefore + ((certificate.NotAfter - certificate.NotBefore) / 2);
    }

    private void Issue(string address, string path, X509Certificate2 authority)
    {
        RequireClock();
        string cure = $"To replace it, remove {context.Folder.PathOf(AuthorityFile)} and run push (docs/production.md)";
        if (now < authority.NotBefore || now >= authority.NotAfter)
        {
            throw ChorusException.Failed(
                "bad_certificate", $"the certificate authority is not valid at {now:u}", $"Check the clock. {cure}");
        }
        DateTimeOffset from = ValidFrom > authority.NotBefore ? ValidFrom : authority.NotBefore;
        DateTimeOffset until = now.AddYears(MachineYears);
        if (until > authority.NotAfter)
        {
            until = authority.NotAfter;
            context.Warn($"the certificate of {address} ends with its authority, at {until:u}. {cure}");
        }
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = RequestFor("Chorus server", key, isAuthority: false);
        request.CertificateExtensions.Add(NamesOf(address));
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(ServerAuthentication)], false));
        request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromCertificate(
            authority, includeKeyIdentifier: true, includeIssuerAndSerial: false));
        using X509Certificate2 certificate = request.Create(authority, from, until, RandomNumberGenerator.GetBytes(16));
        Save(path, certificate, key);
    }
}
