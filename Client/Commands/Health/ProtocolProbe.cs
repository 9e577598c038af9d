using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;

namespace Chorus.Client.Commands;

/// <summary>Why a client cannot use a port that accepts connections.</summary>
/// <param name="Cause">The rest of a sentence about the port.</param>
/// <param name="Cure">What to do.</param>
internal sealed record PortFault(string Cause, string Cure);

/// <summary>Does at a port what a client does first: the TLS handshake, and a request that needs no token.</summary>
internal static class ProtocolProbe
{
    /// <summary>The one port whose address the servers tell their clients.</summary>
    public const string KafkaFlag = "-kafka";

    private const int ResponseBytes = 8;

    // ApiVersions in version 0: length, key, version, correlation id, and no client id.
    private static readonly byte[] KafkaRequest = [0, 0, 0, 10, 0, 18, 0, 0, .. "CHRS"u8, 0xff, 0xff];

    private static readonly Dictionary<string, Exchange> Exchanges = new()
    {
        [KafkaFlag] = new("Kafka", KafkaRequest, response => response.AsSpan(4).SequenceEqual("CHRS"u8)),
        ["-http"] = new(
            "HTTP", [.. "GET /livez HTTP/1.0\r\n\r\n"u8], response => response.AsSpan().StartsWith("HTTP/"u8)),
        // A port that wants a token responds with CLIENT_ERROR.
        ["-memcached"] = new(
            "memcached", [.. "version\r\n"u8],
            response => response.AsSpan().StartsWith("VERSION"u8) || response.AsSpan().StartsWith("CLIENT_"u8)),
    };

    /// <summary>Null if the port works, or if its protocol has no such request.</summary>
    public static async Task<PortFault?> TryAsync(
        IPAddress[] addresses, HostEndpoint at, AdvertisedPort port, CancellationToken stop)
    {
        if (!Exchanges.TryGetValue(port.Flag, out Exchange? exchange))
            return null;
        const string Cure = "Check that the address leads to this server and to no other, and see the server's log";
        var fault = new PortFault(
            $"does not respond to a client of {exchange.Protocol}{(port.Tls ? " with TLS" : "")}", Cure);
        PortFault? ofCertificate = null;
        try
        {
            using var client = new TcpClient();
            await client.ConnectAsync(addresses, at.Port, stop).ConfigureAwait(false);
            await using Stream stream = port.Tls ? new SslStream(client.GetStream()) : client.GetStream();
            if (stream is SslStream encrypted)
            {
                var options = new SslClientAuthenticationOptions
                {
                    TargetHost = at.Host,
                    CertificateChainPolicy = new X509ChainPolicy
                    {
                        DisableCertificateDownloads = true,
                        RevocationMode = X509RevocationMode.NoCheck,
                    },
                    RemoteCertificateValidationCallback = (_, certificate, _, errors) =>
                    {
                        ofCertificate = Judge(certificate as X509Certificate2, errors, at, port);
                        return ofCertificate is null;
                    },
                };
                await encrypted.AuthenticateAsClientAsync(options, stop).ConfigureAwait(false);
            }
            if (port.NeedsClientCertificate)
                return null;
            await stream.WriteAsync(exchange.Request, stop).ConfigureAwait(false);
            byte[] response = new byte[ResponseBytes];
            await stream.ReadExactlyAsync(response, stop).ConfigureAwait(false);
            return exchange.IsResponse(response) ? null : fault;
        }
        catch (Exception error)
            when (error is SocketException or IOException or AuthenticationException or OperationCanceledException)
        {
            return ofCertificate ?? (error is OperationCanceledException
                ? fault with { Cure = $"If the machines are busy, it may only be slow, so try again. {Cure}" }
                : fault);
        }
    }

    // The issuer is not judged: only the clients know which CAs they trust, and the probe sends nothing secret. Clients
    // of the other protocols may know the server by any name, such as that of a balancer.
    private static PortFault? Judge(
        X509Certificate2? certificate, SslPolicyErrors errors, HostEndpoint at, AdvertisedPort port)
    {
        if (port.Flag == KafkaFlag && errors.HasFlag(SslPolicyErrors.RemoteCertificateNameMismatch))
        {
            return new PortFault(
                $"has a TLS certificate that does not name {at.Host}",
                "Add that to the certificate's subjectAltName, or change -kafka-advertise");
        }
        DateTime now = DateTime.UtcNow;
        if (now >= certificate?.NotBefore.ToUniversalTime() && now <= certificate.NotAfter.ToUniversalTime())
            return null;
        return new PortFault(
            "has a TLS certificate that is not valid by the clock of this machine", "Renew it, or correct the clock");
    }

    private sealed record Exchange(string Protocol, byte[] Request, Func<byte[], bool> IsResponse);
}
