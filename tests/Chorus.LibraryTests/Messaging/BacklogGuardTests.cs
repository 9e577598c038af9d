using System.Text;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Google.Protobuf;

namespace Chorus.Tests.Messaging;

public sealed class BacklogGuardTests : IConnectionGauge
{
    private const int MiB = 1 << 20;

    private readonly long[] _received = new long[5];
    private readonly ConnectionTraffic[] _traffic =
        [.. Enumerable.Range(0, 5).Select(_ => new ConnectionTraffic { IsKnown = true })];
    private readonly BacklogGuard _guard;
    private long _nowMs = Environment.TickCount64;

    public BacklogGuardTests() => _guard = new BacklogGuard(this, 256, 0) { BytesMax = 32 * MiB };

    [Fact]
    public void The_limit_is_for_all_connections_together_and_spares_one_without_a_backlog()
    {
        Array.Fill(_received, 11 * MiB, 0, 4);
        Assert.Equal([false, false, false, true], Enumerable.Range(0, 4).Select(Sheds));
        _received[4] = MiB;
        Assert.False(Sheds(4));
        Assert.True(_guard.Sheds(new ConnectionTraffic(), -1, MiB, _nowMs));
        Assert.InRange(Enumerable.Range(0, 40).TakeWhile(i => Sheds(i % 4)).Count(), 7, 8);
    }

    [Fact]
    public void The_backlog_of_a_connection_that_has_ended_counts_until_the_socket_is_empty()
    {
        (_received[0], _received[1]) = (30 * MiB, 10 * MiB);
        Assert.False(Sheds(0));
        Assert.True(Sheds(1));
        _guard.NoteEmpty();
        _received[1] += 10 * MiB;
        Assert.False(Sheds(1));
    }

    [Fact]
    public void The_pings_of_a_month_are_no_backlog()
    {
        const long Seconds = 30 * 24 * 3_600;
        (_nowMs, _received[0]) = (_nowMs + (Seconds * 1_000), MiB + (Seconds * 50));
        Assert.False(Sheds(0));
    }

    [Fact]
    public void Only_a_connection_with_more_than_256_waiting_messages_may_lose_one()
    {
        // Half a message more, because the guard deducts pings for the time since the connection was created.
        _received[0] = (258 * MiB) + (MiB / 2);
        Assert.Equal((true, true), (Sheds(0), _guard.MayDrop(_traffic[0])));
        Assert.Equal((true, false), (Sheds(0), _guard.MayDrop(_traffic[0])));
    }

    [Fact]
    public void A_text_command_is_refused_in_the_text_form() => Assert.Equal(
        "error: too many requests are waiting; nothing was written. Try again later."u8.ToArray(),
        ZmqClientTransport.RefusalOf(Encoding.UTF8.GetBytes($"set-k-{new string('v', 600)}"), mayDrop: true));

    [Fact]
    public void Each_request_of_a_full_batch_is_refused_unless_the_frame_may_be_dropped()
    {
        Request[] batch = [.. Enumerable.Range(1, 8_192).Select(i => new Request { Id = ulong.MaxValue - (ulong)i })];
        byte[] frame = new Requests { Requests_ = { batch } }.ToByteArray();
        Assert.Null(ZmqClientTransport.RefusalOf(frame, mayDrop: true));
        Assert.Equal(
            batch.Select(request => (request.Id, Code.Overloaded)),
            Responses.Parser.ParseFrom(ZmqClientTransport.RefusalOf(frame, mayDrop: false)).Responses_
                .Select(response => (response.Id, response.Code)));
    }

    ulong IConnectionGauge.Identify(int descriptor) => 1;

    bool IConnectionGauge.TryMeasure(int descriptor, out long received, out long acknowledged)
    {
        (received, acknowledged) = (_received[descriptor], 0);
        return true;
    }

    long IConnectionGauge.Unread(int descriptor) => 0;

    void IConnectionGauge.End(int descriptor) => throw new NotSupportedException();

    private bool Sheds(int connection) => _guard.Sheds(_traffic[connection], connection, MiB, _nowMs);
}
