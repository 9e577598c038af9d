using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>The PEM files of a server's TLS ports.</summary>
/// <param name="Certificate">The server's certificate, followed by its intermediates.</param>
/// <param name="Key">Its private key.</param>
/// <param name="ClientCa">The CAs that issue client certificates; null: clients need none.</param>
internal sealed record TlsFiles(string Certificate, string Key, string? ClientCa)
{
    private const int FileBytesMax = 1 << 20;

    /// <summary>The error for a server that has these files, but no port that would use them.</summary>
    /// <param name="ports">The flags of such ports.</param>
    public static ChorusException Unused(string ports) => ChorusException.Usage(
        $"-tls-cert has no effect without {ports}", "ZeroMQ connections are encrypted by -keyring, not by TLS");

    /// <summary>Reads the files by their paths, so that replaced files and symbolic links are followed.</summary>
    /// <exception cref="ChorusException">A file cannot be read.</exception>
    public TlsContent Read() => new(
        Read("-tls-cert", Certificate), Read("-tls-key", Key),
        ClientCa is null ? null : Read("-tls-client-ca", ClientCa));

    /// <summary>Parses what <see cref="Read()"/> returned.</summary>
    /// <exception cref="ChorusException">A file is malformed, or the key does not match.</exception>
    public TlsCredentials Parse(TlsContent content)
    {
        X509Certificate2Collection chain = CertificatesIn("-tls-cert", Certificate, content.Certificate);
        X509Certificate2Collection? clientCas =
            ClientCa is null ? null : CertificatesIn("-tls-client-ca", ClientCa, content.ClientCa!);
        if (clientCas?.Any(ca => ca.Subject == ca.Issuer) == false)
            throw Error($"-tls-client-ca: {ClientCa} has no root certificate", "Add the self-signed root of the CA");
        X509Certificate2 own = WithKey(content);
        // .NET sends the chain that it builds, which ends at the first root that it knows. Clients may know only an
        // older root that has signed that one. So it gets no roots, and is told to prefer these to the system's.
        X509Certificate2[] intermediates = [.. chain.Skip(1).Where(other => !IsRoot(other))];
        EnsureHome();
        try
        {
            var server = SslStreamCertificateContext.Create(
                own, [.. intermediates], offline: true,
                SslCertificateTrust.CreateForX509Collection([.. intermediates]));
            return new TlsCredentials(server, clientCas)
            {
                Unsent = [.. intermediates.Except([own, .. server.IntermediateCertificates])],
            };
        }
        catch (Exception error) when (error is CryptographicException or NotSupportedException)
        {
            throw Error($"-tls-cert: {Certificate} cannot be used for TLS: {error.Message}", "Use RSA or ECDSA");
        }
    }

    // When a CA changes its key, it signs the new one with the old one, under the same name.
    private static bool IsRoot(X509Certificate2 certificate) => certificate.Subject == certificate.Issuer
        && (certificate.Extensions.OfType<X509AuthorityKeyIdentifierExtension>().FirstOrDefault()?.KeyIdentifier
                is not { } signer
            || certificate.Extensions.OfType<X509SubjectKeyIdentifierExtension>()
                .All(own => own.SubjectKeyIdentifierBytes.Span.SequenceEqual(signer.Span)));

    // .NET looks into the user's certificate stores for every chain, and throws if the user has no home directory, as
    // with an arbitrary user id in a container. One that does not exist counts as empty.
    private static void EnsureHome()
    {
        if (!OperatingSystem.IsWindows() && string.IsNullOrEmpty(Environment.GetEnvironmentVariable("HOME")))
            Environment.SetEnvironmentVariable("HOME", "/nonexistent");
    }

    private static string Read(string flag, string path)
    {
        try
        {
            using var file = new FileStream(
                path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            if (!file.CanSeek || file.Length > FileBytesMax)
                throw Error($"{flag}: {path} is not a regular file of at most 1 MiB", "Name a PEM file");
            // A chain is often concatenated from files without a final line end.
            return UserText.Read(path, FileBytesMax).Replace("----------BEGIN", "-----\n-----BEGIN");
        }
        catch (Exception error) when (error is FileNotFoundException or DirectoryNotFoundException)
        {
            throw Error($"{flag}: {path} does not exist", "Check the path");
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            throw Error($"{flag}: cannot read {path}: {error.Message}", "Name a PEM file that this user may read");
        }
    }

    private static X509Certificate2Collection CertificatesIn(string flag, string path, string pem)
    {
        X509Certificate2Collection certificates = [];
        string cure = "Use PEM format, which begins with -----BEGIN CERTIFICATE-----";
        try
        {
            certificates.ImportFromPem(pem);
        }
        catch (CryptographicException)
        {
            throw Error($"{flag}: {path} has a damaged certificate", cure);
        }
        // The parser skips a block without an end, as in a file that is still being written.
        if (pem.AsSpan().Count("-----BEGIN CERTIFICATE") > certificates.Count)
            throw Error($"{flag}: {path} has an incomplete certificate", "Copy the whole file");
        return certificates.Count > 0 ? certificates : throw Error($"{flag}: {path} has no certificate", cure);
    }

    private static ChorusException Error(string cause, string cure) => ChorusException.Failed("tls", cause, cure);

    private X509Certificate2 WithKey(TlsContent content)
    {
        if (!content.Key.Contains("PRIVATE KEY-----", StringComparison.Ordinal))
            throw Error($"-tls-key: {Key} has no private key", "Use PEM format, as in -----BEGIN PRIVATE KEY-----");
        if (content.Key.Contains("ENCRYPTED", StringComparison.Ordinal))
            throw Error($"-tls-key: {Key} is protected by a password", "Decrypt it: openssl pkey -in FILE -out FILE2");
        try
        {
            X509Certificate2 certificate = X509Certificate2.CreateFromPem(content.Certificate, content.Key);
            // The TLS library of Windows cannot use a key that exists only in memory.
            return OperatingSystem.IsWindows()
                ? X509CertificateLoader.LoadPkcs12(certificate.Export(X509ContentType.Pkcs12), null)
                : certificate;
        }
        catch (Exception error) when (error is CryptographicException or ArgumentException)
        {
            throw Error(
                $"-tls-key: {Key} is not the RSA or ECDSA key of the first certificate in {Certificate}",
                "Use the matching key, and put the server's certificate before its intermediates");
        }
    }
}

/// <summary>The text of <see cref="TlsFiles"/> at one time.</summary>
internal sealed record TlsContent(string Certificate, string Key, string? ClientCa)
{
    /// <summary>Leaves the key out.</summary>
    public override string ToString() => nameof(TlsContent);
}

/// <summary>What a handshake needs.</summary>
/// <param name="Server">The certificate, its key and its intermediates.</param>
/// <param name="ClientCas">The CAs of client certificates; null: clients need none.</param>
internal sealed record TlsCredentials(SslStreamCertificateContext Server, X509Certificate2Collection? ClientCas)
{
    /// <summary>Certificates in the server's file that are neither in its chain nor roots.</summary>
    public IReadOnlyList<X509Certificate2> Unsent { get; init; } = [];
}
