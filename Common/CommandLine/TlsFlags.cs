using System.CommandLine;

namespace Chorus.Common.Hosting;

/// <summary>The flags that turn on TLS for the HTTP and memcached ports of a server.</summary>
internal sealed class TlsFlags
{
    private readonly FlagOption<string?> _certificate = Flag.Path(
        "tls-cert", "FILE",
        "serve HTTP, memcached and Kafka over TLS with this PEM certificate chain; reloaded on change");
    private readonly FlagOption<string?> _key = Flag.Path("tls-key", "FILE", "the PEM private key of -tls-cert");
    private readonly FlagOption<string?> _clientCa = Flag.Path(
        "tls-client-ca", "FILE", "require client certificates that were issued by a CA in this PEM file");

    /// <summary>The flags, in the order of the help.</summary>
    public Option[] Options => [_certificate, _key, _clientCa];

    /// <summary>Reads them.</summary>
    /// <returns>Null without TLS.</returns>
    /// <exception cref="ChorusException">One is given without the others that it needs.</exception>
    public TlsFiles? Read(ParseResult parsed) =>
        (parsed.GetValue(_certificate), parsed.GetValue(_key), parsed.GetValue(_clientCa)) switch
        {
            (null, null, null) => null,
            ({ } certificate, { } key, var clientCa) => new TlsFiles(certificate, key, clientCa),
            (not null, _, _) => throw ChorusException.Usage(
                "-tls-cert needs -tls-key", "Name the file with the private key; it may be the same file"),
            (_, not null, _) => throw ChorusException.Usage(
                "-tls-key needs -tls-cert", "Name the file with the certificate; it may be the same file"),
            _ => throw ChorusException.Usage(
                "-tls-client-ca needs -tls-cert and -tls-key", "Give the server a certificate of its own"),
        };
}
