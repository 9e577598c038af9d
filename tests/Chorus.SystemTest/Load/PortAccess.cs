using System.Collections.Concurrent;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Chorus.SystemTest;

/// <summary>The certificate of all HTTP, memcached and Kafka ports, and the token of their callers.</summary>
internal static class PortAccess
{
    private static readonly ConcurrentBag<string> Thumbprints = [];

    /// <summary>The file with the certificate and its key.</summary>
    public static string Pem { get; private set; } = "";

    /// <summary>A writer's token, limited to the keys of the model. Null without a keyring.</summary>
    public static string? Token { get; private set; }

    /// <summary>What every server is started with.</summary>
    public static string[] Flags =>
        ["-tls-cert", Pem, "-tls-key", Pem, .. Token is null ? [] : (string[])["-auth"]];

    /// <summary>Accepts only the certificates of this run.</summary>
    public static SslClientAuthenticationOptions Tls => new()
    {
        TargetHost = "localhost",
        RemoteCertificateValidationCallback = (_, certificate, _, _) =>
            Thumbprints.Contains(certificate?.GetCertHashString()),
    };

    /// <summary>Creates the certificate, and reads the token that scripts/system-test has left.</summary>
    public static void Open(Run run)
    {
        string file = Path.Combine(run.Folder, "writer.token");
        Token = File.Exists(file) ? File.ReadAllText(file).Trim() : null;
        Pem = Path.Combine(run.Folder, "tls.pem");
        RenewCertificate();
    }

    public static void RenewCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=localhost", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(365));
        Thumbprints.Add(certificate.Thumbprint);
        File.WriteAllText($"{Pem}.new", $"{certificate.ExportCertificatePem()}\n{key.ExportPkcs8PrivateKeyPem()}\n");
        File.Move($"{Pem}.new", Pem, overwrite: true);
    }
}
