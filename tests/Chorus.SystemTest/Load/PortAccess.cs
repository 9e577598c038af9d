using System.Collections.Concurrent;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Chorus.SystemTest;

/// <summary>The certificate of all HTTP and memcached ports, and the token of their callers.</summary>
internal static class PortAccess
{
    private static readonly ConcurrentBag<string> Thumbprints = [];
    private static string _pem = "";

    /// <summary>A writer's token, limited to the keys of the model. Null without a keyring.</summary>
    public static string? Token { get; private set; }

    /// <summary>What every server is started with.</summary>
    public static string[] Flags =>
        ["-tls-cert", _pem, "-tls-key", _pem, .. Token is null ? [] : (string[])["-auth"]];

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
        _pem = Path.Combine(run.Folder, "tls.pem");
        RenewCertificate();
    }

    public static void RenewCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 certificate = new CertificateRequest("CN=localhost", key, HashAlgorithmName.SHA256)
            .CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(365));
        Thumbprints.Add(certificate.Thumbprint);
        File.WriteAllText($"{_pem}.new", $"{certificate.ExportCertificatePem()}\n{key.ExportPkcs8PrivateKeyPem()}\n");
        File.Move($"{_pem}.new", _pem, overwrite: true);
    }
}
