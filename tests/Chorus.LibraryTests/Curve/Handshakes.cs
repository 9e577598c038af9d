using Chorus.Common.Messaging;

namespace Chorus.Tests.Curve;

/// <summary>Runs one side of the product's handshake against a <see cref="ScriptedPeer"/>, until it ends.</summary>
internal static class Handshakes
{
    public static readonly ScriptedKeys ServerKeys = ScriptedKeys.Make();
    public static readonly ScriptedKeys ClientKeys = ScriptedKeys.Make();
    public static readonly byte[] OwnMetadata = ScriptedPeer.Property("Socket-Type", "ROUTER"u8.ToArray());

    private static readonly CurveKeyPair ServerPair = CurveKeyPair.Of(ServerKeys.Secret);

    /// <summary>A server that admits only <see cref="ClientKeys"/>, unless it is told otherwise.</summary>
    public static CurveServerHandshake NewServer(Func<byte[], bool>? admits = null) =>
        new(ServerPair, OwnMetadata, admits ?? (key => key.SequenceEqual(ClientKeys.Public)));

    public static CurveClientHandshake NewClient(byte[]? serverKey = null) =>
        new(ClientKeys.Public, ClientKeys.Secret, serverKey ?? ServerKeys.Public, OwnMetadata);

    public static HandshakeStep WithClient(ScriptedPeer client, Func<byte[], bool>? admits = null)
    {
        using CurveServerHandshake server = NewServer(admits);
        HandshakeStep step = server.Take(client.Hello(ServerKeys.Public));
        if (step is HandshakeStep.Continued)
            step = server.Take(client.Initiate(step.Reply));
        if (step is HandshakeStep.Established)
            client.TakeReady(step.Reply);
        return step;
    }

    public static HandshakeStep WithServer(ScriptedPeer server)
    {
        using CurveClientHandshake client = NewClient();
        HandshakeStep step = client.Take(server.Welcome(client.Begin().Reply));
        return step is HandshakeStep.Continued ? client.Take(server.Ready(step.Reply)) : step;
    }

    /// <summary>The peer of the product's server, or of its client.</summary>
    public static ScriptedPeer PeerOf(bool isServer) => new(isServer ? ClientKeys : ServerKeys);

    public static HandshakeStep Run(bool isServer, ScriptedPeer peer) => isServer ? WithClient(peer) : WithServer(peer);
}
