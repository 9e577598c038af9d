using System.Buffers.Binary;
using System.Security.Cryptography;
using System.Text;
using NaCl;

namespace Chorus.Tests.Curve;

/// <summary>
/// A client or a server of CURVE that can lie about each part of a command. It is written from RFC 26 on NaCl.Net, and
/// shares neither code nor primitives with the product. It does no I/O, and throws at a box that does not open.
/// </summary>
internal sealed class ScriptedPeer(ScriptedKeys own, string socketType = "DEALER")
{
    private readonly ScriptedKeys _transient = ScriptedKeys.Make();
    private byte[] _otherTransient = [];
    private byte[] _serverKey = [];
    private byte[] _cookie = [];
    private XSalsa20Poly1305? _session;
    private bool _isServer;

    /// <summary>Gets each part by its name, before it is sealed or sent, and returns what to use instead.</summary>
    public Func<string, byte[], byte[]> Edit { get; set; } = static (_, bytes) => bytes;

    /// <summary>The key of the boxes that belong to an own public key of zeros.</summary>
    public byte[] KeyOfZeros { get; init; } = new byte[32];

    /// <summary>The next short nonce.</summary>
    public ulong Counter { get; set; } = 1;

    /// <summary>The other side's last short nonce.</summary>
    public ulong OtherCounter { get; private set; }

    public byte[] Metadata { get; init; } = Property("Socket-Type", Ascii(socketType));

    public byte[] OtherMetadata { get; private set; } = [];

    /// <summary>The permanent key for which a client has vouched.</summary>
    public byte[] ClientKey { get; private set; } = [];

    public byte[] OtherTransient => _otherTransient;

    private byte[] Transient => field ??= Edit("transient key", _transient.Public);

    public static Func<string, byte[], byte[]> Changing(string part, Func<byte[], byte[]> change) =>
        (name, bytes) => name == part ? change([.. bytes]) : bytes;

    public static byte[] Ascii(string text) => Encoding.Latin1.GetBytes(text);

    public static byte[] Greeting(string mechanism = "CURVE") =>
        [0xff, .. new byte[8], 0x7f, 3, 0, .. Ascii(mechanism.PadRight(20, '\0')), .. new byte[32]];

    public static byte[] Property(string name, byte[] value) =>
        [(byte)name.Length, .. Ascii(name), .. BigEndian((ulong)value.Length)[4..], .. value];

    public static byte[] Frame(byte[] body, int flags = 0) => body.Length < 256
        ? [(byte)flags, (byte)body.Length, .. body]
        : [(byte)(flags | 2), .. BigEndian((ulong)body.Length), .. body];

    public static byte[] Command(string name, byte[] rest) => [(byte)name.Length, .. Ascii(name), .. rest];

    public static byte[] BigEndian(ulong number)
    {
        byte[] bytes = new byte[8];
        BinaryPrimitives.WriteUInt64BigEndian(bytes, number);
        return bytes;
    }

    public byte[] Hello(byte[] serverKey)
    {
        _serverKey = serverKey;
        XSalsa20Poly1305 key = Agree(Transient, _transient.Secret, serverKey);
        byte[] box = ShortBox(key, "CurveZMQHELLO---", Edit("signature", new byte[64]));
        return Edit("HELLO", Command("HELLO", [1, 0, .. new byte[72], .. Transient, .. box]));
    }

    public byte[] Welcome(byte[] hello)
    {
        Assert.Equal(200, hello.Length);
        Assert.Equal(Command("HELLO", [1, 0, .. new byte[72]]), hello[..80]);
        XSalsa20Poly1305 key = Agree(own.Public, own.Secret, hello[80..112]);
        Assert.Equal(new byte[64], OpenShort(key, "CurveZMQHELLO---", hello[112..]));
        return WelcomeUnchecked(hello);
    }

    public byte[] WelcomeUnchecked(byte[] hello)
    {
        _isServer = true;
        _otherTransient = hello[80..112];
        XSalsa20Poly1305 key = Agree(own.Public, own.Secret, _otherTransient);
        _cookie = RandomNumberGenerator.GetBytes(96);
        byte[] content = Edit("content of WELCOME", [.. Transient, .. _cookie]);
        return Edit("WELCOME", Command("WELCOME", LongBox(key, "WELCOME-", content)));
    }

    public byte[] Initiate(byte[] welcome)
    {
        Assert.Equal(168, welcome.Length);
        Assert.Equal(Command("WELCOME", []), welcome[..8]);
        byte[] content = Open(Agree(Transient, _transient.Secret, _serverKey), "WELCOME-", welcome[8..]);
        (_otherTransient, _cookie) = (content[..32], content[32..]);
        _session = Agree(Transient, _transient.Secret, _otherTransient);
        byte[] permanent = Edit("permanent key", own.Public);
        byte[] vouched = [.. Edit("vouched transient key", Transient), .. Edit("vouched server key", _serverKey)];
        byte[] vouch = Edit("vouch", LongBox(Agree(permanent, own.Secret, _otherTransient), "VOUCH---", vouched));
        byte[] box = ShortBox(_session, "CurveZMQINITIATE", [.. permanent, .. vouch, .. Edit("metadata", Metadata)]);
        return Edit("INITIATE", Command("INITIATE", [.. Edit("cookie", _cookie), .. box]));
    }

    public byte[] Ready(byte[] initiate)
    {
        Assert.Equal(Command("INITIATE", _cookie), initiate[..105]);
        _session = Agree(Transient, _transient.Secret, _otherTransient);
        byte[] content = OpenShort(_session, "CurveZMQINITIATE", initiate[105..]);
        (ClientKey, OtherMetadata) = (content[..32], content[128..]);
        byte[] vouched = Open(Agree(Transient, _transient.Secret, ClientKey), "VOUCH---", content[32..128]);
        Assert.Equal([.. _otherTransient, .. own.Public], vouched);
        return Edit("READY", Command("READY", ShortBox(_session, "CurveZMQREADY---", Edit("metadata", Metadata))));
    }

    public void TakeReady(byte[] ready)
    {
        Assert.Equal(Command("READY", []), ready[..6]);
        OtherMetadata = OpenShort(_session!, "CurveZMQREADY---", ready[6..]);
    }

    /// <summary>The command MESSAGE, without a frame's header.</summary>
    public byte[] Seal(byte[] data, int flags = 0) => SealContent([(byte)flags, .. data]);

    public byte[] SealContent(byte[] content) =>
        Command("MESSAGE", ShortBox(_session!, _isServer ? "CurveZMQMESSAGES" : "CurveZMQMESSAGEC", content));

    public (int Flags, byte[] Data) Open(byte[] message)
    {
        Assert.Equal(Command("MESSAGE", BigEndian(OtherCounter + 1)), message[..16]);
        byte[] content = OpenShort(_session!, _isServer ? "CurveZMQMESSAGEC" : "CurveZMQMESSAGES", message[8..]);
        return (content[0], content[1..]);
    }

    private XSalsa20Poly1305 Agree(byte[] ownPublic, byte[] ownSecret, byte[] otherPublic) => ownPublic.All(b => b == 0)
        ? new XSalsa20Poly1305(KeyOfZeros)
        : new Curve25519XSalsa20Poly1305(ownSecret, otherPublic);

    private byte[] ShortBox(XSalsa20Poly1305 key, string prefix, byte[] content) =>
        Box(key, prefix, BigEndian(Counter++), content);

    private static byte[] LongBox(XSalsa20Poly1305 key, string prefix, byte[] content) =>
        Box(key, prefix, RandomNumberGenerator.GetBytes(16), content);

    private static byte[] Box(XSalsa20Poly1305 key, string prefix, byte[] nonce, byte[] content)
    {
        byte[] box = new byte[content.Length + 16];
        key.Encrypt(box.AsSpan(), content.AsSpan(), [.. Ascii(prefix), .. nonce]);
        return [.. nonce, .. box];
    }

    private byte[] OpenShort(XSalsa20Poly1305 key, string prefix, byte[] nonceAndBox)
    {
        OtherCounter = BinaryPrimitives.ReadUInt64BigEndian(nonceAndBox);
        return Open(key, prefix, nonceAndBox);
    }

    private static byte[] Open(XSalsa20Poly1305 key, string prefix, byte[] nonceAndBox)
    {
        int nonceBytes = 24 - prefix.Length;
        byte[] nonce = [.. Ascii(prefix), .. nonceAndBox[..nonceBytes]];
        byte[] content = new byte[nonceAndBox.Length - nonceBytes - 16];
        Assert.True(key.TryDecrypt(content.AsSpan(), nonceAndBox.AsSpan(nonceBytes), nonce.AsSpan()), prefix);
        return content;
    }
}

internal sealed record ScriptedKeys(byte[] Public, byte[] Secret)
{
    public static ScriptedKeys Make()
    {
        Curve25519XSalsa20Poly1305.KeyPair(out byte[] secret, out byte[] open);
        return new ScriptedKeys(open, secret);
    }
}
