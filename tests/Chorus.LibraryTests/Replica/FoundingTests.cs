using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Google.Protobuf;
using Microsoft.Extensions.Logging.Abstractions;
using Member = Chorus.Raft.Member;

namespace Chorus.Tests.Replica;

/// <summary>Nodes without a cluster, which meet on a wire where nothing is lost.</summary>
public sealed class FoundingTests
{
    private static readonly Guid Living = new("11111111-0000-4000-8000-000000000000");

    private readonly Clock _clock = new();
    private readonly Dictionary<string, Wire> _wires = [];
    private readonly HashSet<string> _formerMembers = [];
    private int _drawn;

    [Fact]
    public void Nobody_begins_before_the_last_founder_is_there()
    {
        Bootstrap a = Start("a", "a", "b", "c"), b = Start("b", "a", "b", "c");
        Turn(3_000, a, b);
        Assert.Null(a.Result);
        Assert.Null(b.Result);
        Assert.Contains("missing: c=c:1", a.Obstacle, StringComparison.Ordinal);
        Bootstrap c = Start("c", "a", "b", "c");
        Turn(500, a, b, c);
        Assert.Equal(FoundingOutcome.Founded, a.Result?.Outcome);
        // The others take the id from whoever runs already.
        Assert.Null(b.Result);
        Assert.Equal(1, _drawn);
    }

    [Theory]
    [InlineData("a")]
    [InlineData("c")]
    public void One_former_member_keeps_all_founders_from_beginning(string former)
    {
        _formerMembers.Add(former);
        Bootstrap[] all = [Start("a", "a", "b", "c"), Start("b", "a", "b", "c"), Start("c", "a", "b", "c")];
        Turn(5_000, all);
        Assert.All(all, node => Assert.Null(node.Result));
    }

    [Fact]
    public void A_founder_that_left_is_waited_for_again()
    {
        Bootstrap a = Start("a", "a", "b", "c"), b = Start("b", "a", "b", "c");
        a.MayBegin = false;
        Turn(500, a, b, Start("c", "a", "b", "c"));
        Turn(2_000, a, b);
        a.MayBegin = true;
        Turn(500, a, b);
        Assert.Null(a.Result);
    }

    [Fact]
    public void A_single_founder_listens_first()
    {
        Bootstrap a = Start("a", "a");
        Turn(900, a);
        Assert.Null(a.Result);
        Turn(200, a);
        Assert.Equal(FoundingOutcome.Founded, a.Result?.Outcome);
        Assert.NotEqual(Guid.Empty, a.Result!.ClusterId);
    }

    [Fact]
    public void A_single_founder_waits_longer_for_what_is_connected_and_silent()
    {
        Bootstrap a = Start("a", "a");
        a.HasConnections = true;
        Turn(50_000, a);
        Assert.Null(a.Result);
        Assert.Contains("is connected", a.Obstacle, StringComparison.Ordinal);
        Turn(11_000, a);
        Assert.Equal(FoundingOutcome.Founded, a.Result?.Outcome);
    }

    [Theory]
    [InlineData(500, true)]
    [InlineData(50, false)]
    public void A_single_founder_listens_anew_after_a_failed_handshake_but_not_after_a_health_check(
        int connectedMs, bool listensAnew)
    {
        Bootstrap a = Start("a", "a");
        Turn(300, a);
        a.HasConnections = true;
        Turn(connectedMs, a);
        a.HasConnections = false;
        Turn(900, a);
        Assert.Equal(listensAnew, a.Result is null);
        Turn(200, a);
        Assert.Equal(FoundingOutcome.Founded, a.Result?.Outcome);
    }

    [Fact]
    public void A_single_founder_has_not_listened_while_its_process_was_suspended()
    {
        Bootstrap a = Start("a", "a");
        _clock.MonotonicMicros += 10_000_000;
        Turn(500, a);
        Assert.Null(a.Result);
        Assert.Contains("listening for 1 s", a.Obstacle, StringComparison.Ordinal);
    }

    [Fact]
    public void Who_is_spoken_to_as_a_member_begins_nothing_and_asks_there()
    {
        Bootstrap a = Start("a", "a");
        var heartbeat = new HeartbeatRequest(new NodeId("b"), 7, new NodeId("a"), new Term(3), new LogIndex(9), 1);
        Deliver("a", Envelope("b", "a"), heartbeat);
        _wires["b"] = new Wire(_wires);
        Turn(2_000, a);
        Assert.Null(a.Result);
        Assert.True(_wires["b"].TryReceive(out PeerFrame frame));
        Assert.True(PeerCodec.TryDecode(frame.Header, frame.Records, out PeerMessage question, out _));
        Assert.Equal(PeerMessageType.FounderRequest, question.Type);
        Answer(question, new JoinReply { Code = Code.BadRequest, Message = "another directory", Cure = "Replace it" });
        Turn(100, a);
        Assert.Equal(FoundingOutcome.Refused, a.Result?.Outcome);
        Assert.Contains("another directory", a.Result!.Message, StringComparison.Ordinal);
        Assert.Equal("Replace it", a.Result.Cure);
    }

    [Fact]
    public void A_cluster_that_knows_the_node_and_does_not_answer_is_named()
    {
        Bootstrap a = Start("a", "a");
        Deliver("a", Envelope("b", "a"), new TimeoutNow(new NodeId("b"), 7, new NodeId("a"), new Term(3)));
        Turn(5_500, a);
        Assert.Equal(FoundingOutcome.Refused, a.Result?.Outcome);
        Assert.Contains("b at b:1 treats a as a member", a.Result!.Message, StringComparison.Ordinal);
        Assert.Contains("Client members replace a", a.Result.Cure, StringComparison.Ordinal);
    }

    [Fact]
    public void A_member_that_takes_the_node_in_ends_the_search()
    {
        Bootstrap b = Start("b", "a", "b");
        _wires["a"] = new Wire(_wires);
        Turn(100, b);
        Assert.True(_wires["a"].TryReceive(out PeerFrame frame));
        Assert.True(PeerCodec.TryDecode(frame.Header, frame.Records, out PeerMessage question, out _));
        JoinRequest asked = JoinRequest.Parser.ParseFrom(frame.Records);
        Assert.Equal(["a=a:1", "b=b:1"], asked.Founders);
        Answer(question, new JoinReply { ClusterId = ByteString.CopyFrom(Living.ToByteArray()), Founding = true });
        Turn(100, b);
        Assert.Equal((FoundingOutcome.Founded, Living), (b.Result!.Outcome, b.Result.ClusterId));
    }

    [Fact]
    public void Founders_with_other_lists_do_not_count()
    {
        Bootstrap a = Start("a", "a", "b"), b = Start("b", "a", "b", "c");
        Turn(1_000, a, b);
        Assert.Null(a.Result);
        Assert.Contains("b was started with other initial voters", a.Obstacle, StringComparison.Ordinal);
    }

    [Fact]
    public void Who_is_no_founder_never_begins()
    {
        Bootstrap d = Start("d", "a", "b");
        Turn(5_000, d, Start("a", "a", "b", "c"), Start("b", "a", "b", "c"));
        Assert.Null(d.Result);
    }

    private static PeerEnvelope Envelope(string from, string to) =>
        new(Living, new NodeId(from), 7, new NodeId(to), $"{from}:1", $"{from}:2");

    private void Deliver(string to, PeerEnvelope envelope, Message message)
    {
        byte[] header = new byte[PeerCodec.HeaderBytesMax];
        int length = PeerCodec.Encode(envelope, message, header);
        _wires[to].Arrived.Enqueue((header[..length], []));
    }

    private void Answer(in PeerMessage question, JoinReply reply)
    {
        byte[] header = new byte[PeerCodec.HeaderBytesMax];
        PeerEnvelope envelope = Envelope(question.Envelope.To.Value, question.Envelope.From.Value);
        int length = PeerCodec.EncodeForwarded(
            envelope, PeerMessageType.ForwardedJoinReply, question.Correlation, header);
        _wires[question.Envelope.From.Value].Arrived.Enqueue((header[..length], reply.ToByteArray()));
    }

    private Bootstrap Start(string name, params string[] founders)
    {
        var wire = new Wire(_wires);
        _wires[name] = wire;
        var self = new Member(new NodeId(name), 5, MemberKind.Learner, $"{name}:1", $"{name}:2");
        return new Bootstrap(
            new FoundingOptions
            {
                Request = new JoinRequest { ProtocolVersion = 1, Member = MemberMessage.Of(self) },
                Founders =
                    [.. founders.Select(one => new Member(new NodeId(one), 0, MemberKind.Voter, $"{one}:1", ""))],
                OnlyJoins = _formerMembers.Contains(name),
                Question = (ulong)name[0],
                DrawClusterId = () =>
                {
                    _drawn++;
                    return Guid.NewGuid();
                },
            },
            wire, _clock, NullLogger.Instance);
    }

    private void Turn(int milliseconds, params Bootstrap[] nodes)
    {
        for (int i = 0; i < milliseconds; i += 10)
        {
            foreach (Bootstrap node in nodes)
            {
                if (node.Result is null)
                    node.DoWork();
            }
            _clock.MonotonicMicros += 10_000;
        }
    }

    private sealed class Clock : IClock
    {
        public long MonotonicMicros { get; set; } = 1_000_000;

        public long UnixMicros => MonotonicMicros;
    }

    private sealed class Wire(Dictionary<string, Wire> wires) : IPeerTransport
    {
        public Queue<(byte[] Header, byte[] Records)> Arrived { get; } = new();

        public long DroppedTotal => 0;

        public bool TryReceive(out PeerFrame frame)
        {
            bool any = Arrived.TryDequeue(out (byte[] Header, byte[] Records) next);
            frame = any ? new PeerFrame(next.Header, next.Records) : default;
            return any;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
        {
            if (wires.TryGetValue(address[..address.IndexOf(':')], out Wire? to))
                to.Arrived.Enqueue((header.ToArray(), records.ToArray()));
        }

        public void Retain(IReadOnlyCollection<string> addresses)
        {
        }
    }
}
