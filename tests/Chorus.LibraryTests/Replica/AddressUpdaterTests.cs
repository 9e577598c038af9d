using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Raft;
using Chorus.Tests.Hosting;
using Chorus.Tests.Log;
using Chorus.Tests.Raft;
using Chorus.Tests.Recovery;
using Google.Protobuf;
using Member = Chorus.Raft.Member;

namespace Chorus.Tests.Replica;

/// <summary>What a member tells its leader of others that were started elsewhere, and what that makes of it.</summary>
public sealed class AddressUpdaterTests : IDisposable
{
    private const long Second = 1_000_000;

    private readonly TestCluster _cluster = new(4);
    private readonly LogDriver _driver = new(new MemoryStorage());
    private readonly ManualClock _clock = new();
    private readonly Peers _peers = new();

    public AddressUpdaterTests() => _cluster.Elect("a");

    public void Dispose() => _driver.Dispose();

    [Fact]
    public void One_whose_move_is_refused_keeps_no_other_waiting()
    {
        Node follower = NodeOf("b");
        Move(follower, "c");
        Move(follower, "d");
        Assert.Equal(["c", "d"], AskedWithin(follower, seconds: 4).Distinct().Order());
    }

    [Fact]
    public void Who_lacks_entries_says_nothing_by_an_old_configuration()
    {
        Node follower = NodeOf("b");
        Move(follower, "c");
        TestNode leader = _cluster["a"], behind = _cluster["b"];
        _cluster.Hand(new TestCluster.Envelope(
            new HeartbeatRequest(
                leader.Id, leader.Incarnation, behind.Id, leader.Node.Term,
                new LogIndex(behind.Node.LastIndex.Value + 5), 1_000),
            []));
        Assert.Empty(AskedWithin(follower, seconds: 4));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void Who_was_removed_comes_back_by_joining_and_not_by_having_moved(bool hasMoved)
    {
        Node leader = NodeOf("a");
        Member removed = TestCluster.MemberOf("x", 7);
        var request = new JoinRequest
        {
            ProtocolVersion = JoinRequestHandler.ProtocolVersion,
            Member = MemberMessage.Of(removed),
            ClusterId = ByteString.CopyFrom(LogTestOptions.Cluster.ToByteArray()),
            Moved = hasMoved,
        };
        leader.Joins.TakeForwarded(
            new PeerMessage(EnvelopeOf("b", "b:1"), PeerMessageType.ForwardedJoin, null, 1),
            request.ToByteArray());
        Assert.Equal(hasMoved, _cluster["a"].Node.Configuration.Find(removed.Id) is null);
    }

    private List<string> AskedWithin(Node asked, int seconds)
    {
        for (int i = 0; i <= seconds * 10; i++)
        {
            asked.Updater.Work(_clock.MonotonicMicros);
            _clock.MonotonicMicros += Second / 10;
        }
        return [.. _peers.Joins.Select(frame => JoinRequest.Parser.ParseFrom(frame).Member.Id)];
    }

    private void Move(Node asked, string id) => asked.Link.Learn(EnvelopeOf(id, $"{id}:9"));

    private PeerEnvelope EnvelopeOf(string id, string address) => new(
        LogTestOptions.Cluster, new NodeId(id), _cluster[id].Incarnation, new NodeId("b"), address, $"{id}:2");

    private Node NodeOf(string id)
    {
        TestNode node = _cluster[id];
        var options = new ReplicaOptions
        {
            Id = node.Id,
            Incarnation = node.Incarnation,
            ClusterId = LogTestOptions.Cluster,
            PeerAddress = $"{id}:1",
            ClientAddress = $"{id}:2",
        };
        var link = new PeerLink(_peers, options, _driver.Log);
        link.Use(node.Node.Configuration);
        var forwarding = new Forwarding(node.Node, link, _clock);
        var membership = new MembershipChangeHandler(
            options, node.Node, new PendingChanges(), link.PeerAddressOf, new Heard());
        return new Node(
            link, new AddressUpdater(options, node.Node, membership, forwarding, link, new Heard()),
            new JoinRequestHandler(
                options, node.Node, null, forwarding, membership, link, new AccessLog(new Heard(), _clock)));
    }

    private sealed record Node(PeerLink Link, AddressUpdater Updater, JoinRequestHandler Joins);

    private sealed class Peers : IPeerTransport
    {
        public long DroppedTotal => 0;

        public List<byte[]> Joins { get; } = [];

        public bool TryReceive(out PeerFrame frame)
        {
            frame = default;
            return false;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records)
        {
            Assert.True(PeerCodec.TryDecode(header, records, out PeerMessage message, out string? error), error);
            if (message.Type == PeerMessageType.ForwardedJoin)
                Joins.Add(records.ToArray());
        }

        public void Retain(IReadOnlyCollection<string> addresses)
        {
        }
    }
}
