using Chorus.Common.KeyValue;
using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Hosting;
using Chorus.Tests.Recovery;
using Google.Protobuf;
using Kind = Chorus.Common.Protocol.Member.Types.Kind;
using Member = Chorus.Raft.Member;

namespace Chorus.Tests.Replica;

public sealed class IntroducedMemberTests
{
    [Theory]
    [InlineData(Kind.Voter, true)]
    [InlineData(Kind.Observer, false)]
    public void Without_a_leader_no_observer_says_where_a_voter_is(Kind kind, bool isBelieved)
    {
        var disk = new SessionWorld.Steps();
        using RecordLog log = RecordLog.Open(new MemoryStorage(), disk, new LogOptions(), Guid.Empty);
        var clock = new ManualClock();
        var peers = new Addresses();
        var joins = new Questions();
        var options = new ReplicaOptions
        {
            Id = new NodeId("a"),
            Incarnation = 1,
            ClusterId = Guid.Empty,
            PeerAddress = "a:12000",
            ClientAddress = "a:11000",
            Bootstrap = new Configuration([
                new Member(new NodeId("a"), 1, MemberKind.Voter, "a:12000", "a:11000"),
                new Member(new NodeId("b"), 1, MemberKind.Voter, "b:12000", "b:11000")]),
        };
        var ports = new ReplicaPorts { Peers = peers, Clients = new Questions(), Joins = joins, Clock = clock };
        var replica = new Chorus.Common.Replica.Replica(options, log, new KvStateMachine(), ports, new Heard());
        joins.Arriving.Enqueue(new JoinRequest
        {
            ProtocolVersion = JoinRequestHandler.ProtocolVersion,
            ClusterId = ByteString.CopyFrom(Guid.Empty.ToByteArray()),
            Member = new Common.Protocol.Member
            {
                Id = "b",
                Incarnation = 1,
                Kind = kind,
                PeerAddress = "elsewhere:12000",
                ClientAddress = "elsewhere:11000",
            },
        }.ToByteArray());
        for (int i = 0; i < 5_000; i++)
        {
            clock.MonotonicMicros += 1_000;
            replica.DoWork();
            disk.Run();
        }

        Assert.Contains(isBelieved ? "elsewhere:12000" : "b:12000", peers.Sent);
        Assert.Equal(isBelieved, peers.Sent.Contains("elsewhere:12000"));
    }

    private sealed class Addresses : IPeerTransport
    {
        public HashSet<string> Sent { get; } = [];

        public long DroppedTotal => 0;

        public bool TryReceive(out PeerFrame frame)
        {
            frame = default;
            return false;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records) => Sent.Add(address);

        public void Retain(IReadOnlyCollection<string> addresses)
        {
        }
    }

    private sealed class Questions : IClientTransport
    {
        private readonly ClientConnection _connection = new([1], delimited: false);

        public Queue<byte[]> Arriving { get; } = new();

        public long DroppedTotal => 0;

        public bool TryReceive(out ClientConnection connection, out ReadOnlySpan<byte> frame)
        {
            connection = _connection;
            bool any = Arriving.TryDequeue(out byte[]? next);
            frame = next ?? [];
            return any;
        }

        public void Send(ClientConnection connection, ReadOnlySpan<byte> frame)
        {
        }
    }
}
