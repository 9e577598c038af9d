using Chorus.Common.Messaging;
using Chorus.Tests.Log;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Tests.Keys;

/// <summary>A client follows the rotation of CURVE keys on each driver that has them.</summary>
[Trait("Needs", "direct-driver")]
public sealed class KeyRotationTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();

    public void Dispose() => _folder.Dispose();

    [Theory]
    [InlineData(ZmqLibrary.Direct, "server")]
    [InlineData(ZmqLibrary.Managed, "server")]
    [InlineData(ZmqLibrary.Direct, "client")]
    [InlineData(ZmqLibrary.Managed, "client")]
    internal void A_client_whose_first_handshake_fails_tries_the_other_key(ZmqLibrary library, string rotated)
    {
        var keys = new KeyFolder(_folder.Path);
        keys.Make("a", KeyRole.Member);
        keys.Make("client", KeyRole.Client);
        Keyring own = keys.Open("client");
        if (rotated == "client")
            keys.Make("client", KeyRole.Client);
        using var serverContext = new ZmqContext(ZmqLibrary.Direct, keys.Open("a"));
        using var server = new ZmqClientTransport(serverContext, new Endpoint(Endpoint.Loopback, 0));
        if (rotated == "server")
        {
            File.Move(Path.Combine(keys.Path, "server.key"), Path.Combine(keys.Path, "server.old.key"));
            keys.Make("server");
            own = keys.Open("client");
        }

        using var context = new ZmqContext(library, own);
        using var link = new DealerLink(
            context, server.LocalEndpoint.ToString(), new ZmqTransportOptions(), DealerLink.SendOnly, null,
            NullLogger.Instance);
        Waiting.Until(
            () =>
            {
                link.LookAfter();
                link.Socket!.TrySendFrame("hello"u8);
                return server.TryReceive(out _, out _);
            },
            "a message to arrive");
    }
}
