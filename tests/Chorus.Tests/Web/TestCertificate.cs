using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Chorus.Tests.Web;

/// <summary>A certificate for this machine with its key, and the chain that issued it.</summary>
internal sealed class TestCertificate
{
    private static readonly DateTimeOffset Start = DateTimeOffset.UtcNow;

    private readonly TestCertificate? _issuer;

    private TestCertificate(string name, TestCertificate? issuer, bool isCa, int days, string? usage)
    {
        _issuer = issuer;
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        KeyPem = key.ExportPkcs8PrivateKeyPem();
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isCa, false, 0, true));
        var names = new SubjectAlternativeNameBuilder();
        names.AddDnsName("localhost");
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        if (usage is not null)
            request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(usage)], false));
        (DateTimeOffset from, DateTimeOffset until) = (Start.AddDays(-10), Start.AddDays(days));
        Certificate = issuer is null
            ? request.CreateSelfSigned(from, until)
            : request.Create(issuer.Certificate, from, until, RandomNumberGenerator.GetBytes(8))
                .CopyWithPrivateKey(key);
    }

    public X509Certificate2 Certificate { get; }

    public string KeyPem { get; }

    /// <summary>This certificate and its intermediates; a root alone.</summary>
    public string ChainPem =>
        Certificate.ExportCertificatePem() + "\n" + (_issuer?._issuer is null ? "" : _issuer.ChainPem);

    public static TestCertificate Root(string name) => new(name, null, isCa: true, 10, null);

    public TestCertificate Issue(string name, bool isCa = false, int days = 10, string? usage = null) =>
        new(name, this, isCa, days, usage);

    /// <summary>The name and key of another CA, signed by this one.</summary>
    public string CrossSign(TestCertificate other)
    {
        var request = new CertificateRequest(
            other.Certificate.SubjectName, other.Certificate.PublicKey, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        return request.Create(Certificate, Start.AddDays(-1), Start.AddDays(1), [1]).ExportCertificatePem() + "\n";
    }

    /// <summary>Writes <c>tls.crt</c> and <c>tls.key</c>.</summary>
    public void WriteTo(string folder)
    {
        Directory.CreateDirectory(folder);
        File.WriteAllText(Path.Combine(folder, "tls.crt"), ChainPem);
        File.WriteAllText(Path.Combine(folder, "tls.key"), KeyPem);
    }

    /// <summary>The options of a client that trusts only this root.</summary>
    public SslClientAuthenticationOptions Trusting(TestCertificate? own = null)
    {
        X509Certificate2Collection chain = [];
        chain.ImportFromPem(own?.ChainPem);
        return new SslClientAuthenticationOptions
        {
            TargetHost = "localhost",
            AllowTlsResume = false,
            CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                CustomTrustStore = { Certificate },
                RevocationMode = X509RevocationMode.NoCheck,
            },
            ClientCertificateContext =
                own is null ? null : SslStreamCertificateContext.Create(own.Certificate, chain, offline: true),
        };
    }
}
