using System.Buffers.Binary;
using System.Diagnostics;
using Chorus.Common.Messaging;
using Xunit.Abstractions;
using static Chorus.Tests.Curve.ScriptedPeer;

namespace Chorus.Tests.Curve;

/// <summary>
/// Damages the commands of a handshake and streams of messages, outside and inside their boxes. Nothing may throw,
/// nothing damaged may be accepted, and what waits stays below the limit. A seed decides everything but the keys.
/// </summary>
public sealed class CurveFuzzTests(ITestOutputHelper output)
{
    private const int StreamsPerSession = 40;
    private const int DataBytesMax = 600;

    private static readonly string[] PartsOfClient =
    [
        "HELLO", "signature", "transient key", "INITIATE", "cookie", "permanent key", "vouch", "vouched transient key",
        "vouched server key", "metadata", "metadata", "metadata",
    ];

    private static readonly string[] PartsOfServer = ["WELCOME", "content of WELCOME", "READY", "metadata", "metadata"];

    private long _handshakes;
    private long _streams;

    [Fact]
    public void Nothing_damaged_is_accepted()
    {
        for (int seed = 0; seed < 100; seed++)
            Run(seed);
    }

    // FUZZ_SECONDS and FUZZ_SEED make a longer run, or another one.
    [Fact]
    [Trait("Run", "long")]
    public void Nothing_damaged_is_accepted_in_a_long_run()
    {
        int seconds = int.Parse(Environment.GetEnvironmentVariable("FUZZ_SECONDS") ?? "300");
        int seed = int.Parse(Environment.GetEnvironmentVariable("FUZZ_SEED") ?? "100");
        for (var watch = Stopwatch.StartNew(); watch.Elapsed.TotalSeconds < seconds; seed++)
            Run(seed);
        output.WriteLine($"{_handshakes} handshakes and {_streams} streams, until seed {seed}");
    }

    private void Run(int seed)
    {
        var random = new Random(seed);
        try
        {
            FuzzHandshake(random, isServer: true);
            FuzzHandshake(random, isServer: false);
            FuzzStreams(random, isServer: seed % 2 == 0);
        }
        catch (Exception error)
        {
            throw new InvalidOperationException($"seed {seed}", error);
        }
    }

    private void FuzzHandshake(Random random, bool isServer)
    {
        _handshakes++;
        string part = random.GetItems(isServer ? PartsOfClient : PartsOfServer, 1)[0];
        byte[] identity = random.Bytes(random.Next(300));
        bool mayPass = true;
        var peer = new ScriptedPeer(isServer ? Handshakes.ClientKeys : Handshakes.ServerKeys)
        {
            Metadata = [.. Property("Socket-Type", Ascii("REQ")), .. Property("Identity", identity)],
            Edit = Changing(part, bytes =>
            {
                byte[] damaged = random.Damaged(bytes);
                // Bytes behind the vouch are the beginning of the metadata.
                if (part == "vouch" && damaged.Length > bytes.Length)
                    damaged = damaged[..bytes.Length];
                mayPass = part == "metadata" ? IsMetadata(damaged) : damaged.SequenceEqual(bytes);
                // Curve25519 ignores the highest bit, so this is the same key, and the vouch names it in the same way.
                if (part == "transient key")
                    mayPass |= damaged.SequenceEqual(CurveHandshakeTests.Flipped(bytes, 255));
                return damaged;
            }),
        };
        if (part == "content of WELCOME")
        {
            // A client cannot tell a wrong cookie or transient key from a right one, but no honest READY follows.
            using CurveClientHandshake client = Handshakes.NewClient();
            Assert.IsNotType<HandshakeStep.Established>(client.Take(peer.Welcome(client.Begin().Reply)));
            Assert.IsType<HandshakeStep.Failed>(client.Take(Command("READY", random.Bytes(random.Next(60)))));
            return;
        }
        bool hasPassed = Handshakes.Run(isServer, peer) is HandshakeStep.Established;
        Assert.True(mayPass == hasPassed, part);
    }

    // Each stream needs an opener that has not failed, so the scripted peer's key is not used here.
    private void FuzzStreams(Random random, bool isServer)
    {
        using BoxKey key = BoxKey.Generate();
        for (int i = 0; i < StreamsPerSession; i++, _streams++)
        {
            ulong counter = (1ul << random.Next(64)) - 1;
            using var opener = new CurveOpener(key.Copy(), isServer, counter);
            List<byte> stream = [];
            List<byte> expected = [];
            bool isValid = true;
            for (int frames = random.Next(1, 8); frames > 0; frames--)
            {
                byte[] content = [(byte)random.Next(3), .. random.Bytes(random.Next(1 << random.Next(10)))];
                if (random.Next(20) == 0)
                    content = random.Damaged([.. content, .. new byte[random.Next(2) * DataBytesMax / 2]]);
                byte[] prefix = Ascii(isServer ? "CurveZMQMESSAGEC" : "CurveZMQMESSAGES");
                stream.AddRange(Frame(Command("MESSAGE", key.Seal(prefix, ++counter, content))));
                isValid &= content is [<= 2, ..] && content.Length - 1 <= DataBytesMax;
                if (isValid)
                    expected.AddRange(Frame(content[1..], content[0] == 2 ? 4 : content[0]));
            }
            bool isDamaged = random.Next(4) > 0;
            byte[] sent = isDamaged ? random.Damaged([.. stream]) : [.. stream];
            (List<byte> opened, bool hasFailed) = Receive(opener, random.Split(sent));
            Assert.True(expected.Take(opened.Count).SequenceEqual(opened));
            if (!isDamaged)
                Assert.Equal((expected.Count, !isValid), (opened.Count, hasFailed));
        }
    }

    private static (List<byte> Opened, bool HasFailed) Receive(CurveOpener opener, IEnumerable<byte[]> pieces)
    {
        List<byte> opened = [];
        byte[] waiting = [];
        foreach (byte[] piece in pieces)
        {
            waiting = [.. waiting, .. piece];
            for (int whole; (whole = CurveOpener.MeasureWholeFrames(waiting, DataBytesMax)) != 0;)
            {
                if (whole < 0)
                    return (opened, true);
                byte[] room = new byte[whole];
                bool isOpen = opener.TryOpen(waiting.AsSpan(0, whole), room, out int written);
                opened.AddRange(room.AsSpan(0, written));
                if (!isOpen)
                    return (opened, true);
                waiting = waiting[whole..];
            }
            Assert.InRange(waiting.Length, 0, 9 + 33 + DataBytesMax);
        }
        return (opened, false);
    }

    // The grammar of RFC 26, once more.
    private static bool IsMetadata(byte[] bytes)
    {
        long at = 0;
        while (at < bytes.Length)
        {
            long nameEnd = at + 1 + bytes[at];
            if (bytes[at] == 0 || nameEnd + 4 > bytes.Length)
                return false;
            byte[] name = bytes[(int)(at + 1)..(int)nameEnd];
            if (!name.All(b => char.IsAsciiLetterOrDigit((char)b) || "-_.+".Contains((char)b)))
                return false;
            at = nameEnd + 4 + BinaryPrimitives.ReadUInt32BigEndian(bytes.AsSpan((int)nameEnd));
        }
        return at == bytes.Length;
    }
}
