using Chorus.Common.Chaos;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Common.Transfer;
using Chorus.Tests.Recovery;

namespace Chorus.Tests.Chaos;

public sealed class FaultyTransportTests
{
    private const string Other = "b:1";

    private readonly FaultSwitch _faults = new("a");
    private readonly ManualClock _clock = new();
    private readonly Wire _wire = new();

    [Fact]
    public void What_is_said_to_a_member_is_lost_in_one_direction_only()
    {
        _faults.Use(Between(lossTo: 1, lossFrom: 0));
        var peers = new FaultyPeers(_wire, _faults, _clock);
        peers.Send(Other, [1], []);
        peers.Send("c:1", [2], []);
        Assert.Equal(["c:1 2"], _wire.Sent);
        Assert.Equal(1, peers.DroppedTotal);
        _wire.Arriving.Enqueue([3]);
        Assert.True(peers.TryReceive(out PeerFrame frame));
        Assert.Equal([3], frame.Header.ToArray());
    }

    [Fact]
    public void A_delayed_message_leaves_when_its_time_has_come()
    {
        _faults.Use(Between(delayMs: 20));
        var peers = new FaultyPeers(_wire, _faults, _clock);
        peers.Send(Other, [1], [9]);
        _clock.MonotonicMicros += 19_999;
        Assert.False(peers.TryReceive(out _));
        Assert.Empty(_wire.Sent);
        _clock.MonotonicMicros += 1;
        Assert.False(peers.TryReceive(out _));
        Assert.Equal([$"{Other} 1"], _wire.Sent);
    }

    [Fact]
    public void A_silent_node_neither_speaks_nor_hears_until_it_is_revived()
    {
        Faults faults = Between();
        faults.Members[0].Silent = true;
        _faults.Use(faults);
        var peers = new FaultyPeers(_wire, _faults, _clock);
        peers.Send("c:1", [1], []);
        _wire.Arriving.Enqueue([3]);
        Assert.False(peers.TryReceive(out _));
        Assert.Empty(_wire.Sent);
        Assert.Empty(_wire.Arriving);

        _faults.Use(Between());
        peers.Send("c:1", [1], []);
        Assert.Single(_wire.Sent);
    }

    [Fact]
    public void Who_fetches_loses_what_it_asks_and_what_it_is_sent()
    {
        var fetch = new FaultyFetch(_wire, _faults, _clock);
        _faults.Use(Between(lossTo: 1));
        string transfer = MemberAddresses.TransferOf(new Member { PeerAddress = "127.0.0.1:12001" });
        Assert.True(fetch.TrySend(transfer, [1], []));
        Assert.Empty(_wire.Sent);
        Assert.Equal(1, _wire.Disconnected);
        _faults.Use(Between(lossFrom: 1));
        Assert.True(fetch.TrySend(transfer, [1], []));
        Assert.Single(_wire.Sent);
        _wire.Arriving.Enqueue([3]);
        Assert.False(fetch.TryReceive(out _, out _, out _));
        Assert.Empty(_wire.Arriving);
        Assert.Equal(2, _wire.Disconnected);
    }

    [Theory]
    [InlineData(3, 0.5)]
    [InlineData(4, 1.5)]
    [InlineData(4, double.NaN)]
    public void A_matrix_that_is_none_is_refused(int numbers, double value)
    {
        Faults faults = Between();
        faults.Loss.Clear();
        faults.Loss.AddRange(Enumerable.Repeat(value, numbers));
        Assert.NotNull(FaultSwitch.Objection(faults));
    }

    private static Faults Between(double lossTo = 0, double lossFrom = 0, uint delayMs = 0) => new()
    {
        Members =
        {
            new FaultyMember { Member = new Member { Id = "a", PeerAddress = "a:1" } },
            new FaultyMember
            {
                Member = new Member { Id = "b", PeerAddress = Other, TransferAddress = "127.0.0.1:14001" },
            },
        },
        Loss = { 0, lossTo, lossFrom, 0 },
        DelayMs = { 0, delayMs, 0, 0 },
    };

    /// <summary>Remembers what is sent, and brings what the test puts into it.</summary>
    private sealed class Wire : IPeerTransport, ITransferClientTransport
    {
        public List<string> Sent { get; } = [];

        public Queue<byte[]> Arriving { get; } = new();

        public int Disconnected { get; private set; }

        public long DroppedTotal => 0;

        public bool TryReceive(out PeerFrame frame)
        {
            bool has = Arriving.TryDequeue(out byte[]? bytes);
            frame = new PeerFrame(bytes, default);
            return has;
        }

        public void Send(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> records) =>
            Sent.Add($"{address} {header[0]}");

        public void Retain(IReadOnlyCollection<string> addresses) => throw new NotSupportedException();

        public bool TrySend(string address, ReadOnlySpan<byte> header, ReadOnlySpan<byte> body)
        {
            Send(address, header, body);
            return true;
        }

        public bool TryReceive(out string address, out ReadOnlySpan<byte> header, out ReadOnlySpan<byte> body)
        {
            bool has = Arriving.TryDequeue(out byte[]? bytes);
            address = "127.0.0.1:14001";
            header = bytes;
            body = default;
            return has;
        }

        public void Disconnect(string address) => Disconnected++;
    }
}
