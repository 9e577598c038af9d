using System.Reflection;
using Chorus.Common.Messaging;
using static Chorus.Tests.Curve.Handshakes;
using static Chorus.Tests.Curve.ScriptedPeer;

namespace Chorus.Tests.Curve;

/// <summary>Both sides of the handshake, against a peer that shares no code with them.</summary>
public sealed class CurveHandshakeTests
{
    private static readonly string[] Names = ["HELLO", "WELCOME", "INITIATE", "READY"];

    // What a key of zeros leads to where nobody checks: nothing at all, or HSalsa20 of a shared secret of zeros.
    private static readonly byte[][] KeysOfZeros =
        [new byte[32], Convert.FromHexString("351f86faa3b988468a850122b65b0acece9c4826806aeee63de9c0da2bd7f91e")];

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void An_honest_peer_is_established_and_both_sides_get_the_metadata(bool isServer)
    {
        ScriptedPeer peer = PeerOf(isServer);
        var established = Assert.IsType<HandshakeStep.Established>(Run(isServer, peer));
        Assert.Equal(peer.Metadata, established.PeerMetadata);
        Assert.Equal(OwnMetadata, peer.OtherMetadata);
        Assert.Equal(isServer ? [] : ClientKeys.Public, peer.ClientKey);
    }

    [Fact]
    public void A_trusted_public_key_without_its_secret_fails_before_anybody_is_asked()
    {
        var impostor = new ScriptedPeer(ScriptedKeys.Make() with { Public = ClientKeys.Public });
        bool wasAsked = false;
        Assert.IsType<HandshakeStep.Failed>(WithClient(impostor, _ => wasAsked = true));
        Assert.False(wasAsked);
    }

    [Theory]
    [InlineData("vouched transient key")]
    [InlineData("vouched server key")]
    public void A_vouch_for_another_connection_or_another_server_fails(string part)
    {
        var client = new ScriptedPeer(ClientKeys) { Edit = Changing(part, _ => ScriptedKeys.Make().Public) };
        Assert.IsType<HandshakeStep.Failed>(WithClient(client));
    }

    [Fact]
    public void A_key_that_is_not_admitted_gets_the_error_400()
    {
        var denied = Assert.IsType<HandshakeStep.Denied>(WithClient(new ScriptedPeer(ScriptedKeys.Make())));
        Assert.Equal(Command("ERROR", [3, .. "400"u8]), denied.Reply);
        var server = new ScriptedPeer(ServerKeys) { Edit = Changing("READY", _ => denied.Reply) };
        Assert.IsType<HandshakeStep.Denied>(WithServer(server));
    }

    [Theory]
    [InlineData("\0", true)]
    [InlineData("\u0004busy", true)]
    [InlineData("", false)]
    [InlineData("\u0004400", false)]
    public void Any_well_formed_error_after_initiate_is_a_denial(string reason, bool isDenial)
    {
        var server = new ScriptedPeer(ServerKeys) { Edit = Changing("READY", _ => Command("ERROR", Ascii(reason))) };
        Assert.IsType(isDenial ? typeof(HandshakeStep.Denied) : typeof(HandshakeStep.Failed), WithServer(server));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Each_connection_has_another_transient_key(bool isServer)
    {
        ScriptedPeer peer = PeerOf(isServer);
        Run(isServer, peer);
        byte[] first = peer.OtherTransient;
        peer.Counter = 1;
        Assert.IsType<HandshakeStep.Established>(Run(isServer, peer));
        Assert.NotEqual(first, peer.OtherTransient);
    }

    [Fact]
    public void A_disposed_key_is_overwritten()
    {
        BoxKey key = BoxKey.Generate();
        FieldInfo field = typeof(BoxKey).GetField("_key", BindingFlags.NonPublic | BindingFlags.Instance)!;
        var bytes = (byte[])field.GetValue(key)!;
        Assert.NotEqual(new byte[32], bytes);
        key.Dispose();
        Assert.Equal(new byte[32], bytes);
    }

    [Fact]
    public void A_hello_for_another_server_gets_no_reply()
    {
        HandshakeStep step = NewServer().Take(new ScriptedPeer(ClientKeys).Hello(ScriptedKeys.Make().Public));
        Assert.Empty(Assert.IsType<HandshakeStep.Failed>(step).Reply);
    }

    [Fact]
    public void A_server_without_the_secret_key_gets_no_initiate()
    {
        CurveClientHandshake client = NewClient();
        byte[] welcome = new ScriptedPeer(ScriptedKeys.Make()).WelcomeUnchecked(client.Begin().Reply);
        Assert.Empty(Assert.IsType<HandshakeStep.Failed>(client.Take(welcome)).Reply);
    }

    [Fact]
    public void A_signature_that_is_not_zeros_fails()
    {
        var client = new ScriptedPeer(ClientKeys) { Edit = Changing("signature", zeros => [.. zeros[1..], 1]) };
        Assert.IsType<HandshakeStep.Failed>(NewServer().Take(client.Hello(ServerKeys.Public)));
    }

    [Theory]
    [InlineData(0ul)]
    [InlineData(1ul)]
    public void An_initiate_whose_counter_has_not_risen_fails(ulong counter)
    {
        var client = new ScriptedPeer(ClientKeys);
        CurveServerHandshake server = NewServer();
        byte[] welcome = server.Take(client.Hello(ServerKeys.Public)).Reply;
        client.Counter = counter;
        Assert.IsType<HandshakeStep.Failed>(server.Take(client.Initiate(welcome)));
    }

    [Fact]
    public void A_replayed_handshake_fails_in_both_directions()
    {
        CurveClientHandshake client = NewClient();
        CurveServerHandshake server = NewServer();
        byte[] hello = client.Begin().Reply;
        byte[] welcome = server.Take(hello).Reply;
        byte[] initiate = client.Take(welcome).Reply;
        Assert.IsType<HandshakeStep.Established>(client.Take(server.Take(initiate).Reply));

        CurveServerHandshake nextServer = NewServer();
        Assert.NotEqual(welcome, nextServer.Take(hello).Reply);
        Assert.IsType<HandshakeStep.Failed>(nextServer.Take(initiate));
        CurveClientHandshake nextClient = NewClient();
        Assert.NotEqual(hello, nextClient.Begin().Reply);
        Assert.IsType<HandshakeStep.Failed>(nextClient.Take(welcome));
    }

    [Fact]
    public void Each_stage_accepts_one_command_and_none_after_a_failure()
    {
        for (int stage = 0; stage <= 4; stage++)
        {
            for (int other = 0; other < 4; other++)
            {
                // Stages 0 and 2 are the server's. After the last one, neither side takes anything.
                CurveClientHandshake client = NewClient();
                ICurveHandshake[] sides = [NewServer(), client];
                List<byte[]> commands = [client.Begin().Reply];
                for (int i = 0; i < stage; i++)
                    commands.Add(sides[i % 2].Take(commands[i]).Reply);
                if (other == stage)
                    continue;
                byte[] wrong = other < stage ? commands[other] : Command(Names[other], new byte[300]);
                Assert.IsType<HandshakeStep.Failed>(sides[stage % 2].Take(wrong));
                Assert.IsType<HandshakeStep.Failed>(sides[stage % 2].Take(commands[stage]));
                Assert.IsType<HandshakeStep.Failed>(client.Begin());
            }
        }
    }

    [Theory]
    [InlineData(true, "transient key")]
    [InlineData(true, "permanent key")]
    [InlineData(false, "transient key")]
    public void A_key_of_zeros_fails_although_its_boxes_would_open(bool isServer, string part)
    {
        foreach (byte[] key in KeysOfZeros)
        {
            var peer = new ScriptedPeer(isServer ? ClientKeys : ServerKeys)
            {
                Edit = Changing(part, _ => new byte[32]),
                KeyOfZeros = key,
            };
            Assert.IsType<HandshakeStep.Failed>(isServer ? WithClient(peer, _ => true) : WithServer(peer));
        }
    }

    [Fact]
    public void A_client_sends_nothing_to_a_server_key_of_zeros() =>
        Assert.Empty(Assert.IsType<HandshakeStep.Failed>(NewClient(serverKey: new byte[32]).Begin()).Reply);

    [Theory]
    [InlineData("\u0001a")]
    [InlineData("\u0001a\0\0")]
    [InlineData("\u0001a\0\0\0\u0001")]
    [InlineData("\u0001a\u007f\u00ff\u00ff\u00ffx")]
    [InlineData("\u0001a\u00ff\u00ff\u00ff\u00ffx")]
    [InlineData("\u0005a")]
    [InlineData("\0\0\0\0\0")]
    [InlineData("\u0001 \0\0\0\0")]
    public void A_malformed_last_property_fails_on_both_sides(string property)
    {
        foreach (bool isServer in (bool[])[true, false])
        {
            ScriptedPeer peer = PeerOf(isServer);
            peer.Edit = Changing("metadata", metadata => [.. metadata, .. Ascii(property)]);
            Assert.IsType<HandshakeStep.Failed>(Run(isServer, peer));
        }
    }

    // Both sides are the product's here, because the scripted peer would take a minute for so many handshakes.
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Every_flipped_bit_every_truncation_and_one_more_byte_fail_a_command(int stage)
    {
        int length = 0;
        Assert.True(Succeeds(stage, command => command[..(length = command.Length)]));
        Assert.False(Succeeds(stage, command => [.. command, 0]));
        for (int kept = 0; kept < length; kept++)
            Assert.False(Succeeds(stage, command => command[..kept]), $"{kept} bytes");
        for (int bit = 0; bit < 8 * length; bit++)
            Assert.False(Succeeds(stage, command => Flipped(command, bit)), $"bit {bit}");
    }

    [Fact]
    public void A_disposed_handshake_takes_nothing()
    {
        CurveServerHandshake server = NewServer();
        CurveClientHandshake client = NewClient();
        byte[] hello = client.Begin().Reply;
        byte[] welcome = NewServer().Take(hello).Reply;
        server.Dispose();
        client.Dispose();
        Assert.IsType<HandshakeStep.Failed>(server.Take(hello));
        Assert.IsType<HandshakeStep.Failed>(client.Take(welcome));
    }

    [Fact]
    public void A_disposed_pair_has_no_secret()
    {
        CurveKeyPair pair = CurveKeyPair.Generate();
        ReadOnlySpan<byte> secret = pair.Secret;
        pair.Dispose();
        Assert.Equal(new byte[32], secret.ToArray());
        Assert.Throws<ObjectDisposedException>(() => pair.Secret.Length);
    }

    internal static byte[] Flipped(byte[] bytes, int bit)
    {
        byte[] flipped = [.. bytes];
        flipped[bit / 8] ^= (byte)(1 << (bit % 8));
        return flipped;
    }

    // Whether the handshake succeeds for the side that gets the changed command. Curve25519 ignores the highest bit of
    // a key, so a HELLO in which that is flipped fails only at the vouch.
    private static bool Succeeds(int changedStage, Func<byte[], byte[]> change)
    {
        using CurveClientHandshake client = NewClient();
        using CurveServerHandshake server = NewServer();
        ICurveHandshake[] sides = [server, client];
        byte[] command = client.Begin().Reply;
        for (int stage = 0; ; stage++)
        {
            HandshakeStep step = sides[stage % 2].Take(stage == changedStage ? change(command) : command);
            if (step is HandshakeStep.Failed or HandshakeStep.Denied)
                return false;
            if (step is HandshakeStep.Established && stage % 2 == changedStage % 2)
                return true;
            command = step.Reply;
        }
    }
}
