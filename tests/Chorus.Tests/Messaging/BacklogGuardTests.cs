using Chorus.Common.Messaging;
using Chorus.Common.Replica;

namespace Chorus.Tests.Messaging;

public sealed class BacklogGuardTests : IConnectionGauge
{
    private const int MiB = 1 << 20;

    private readonly long[] _received = new long[5];
    private readonly ConnectionTraffic[] _traffic =
        [.. Enumerable.Range(0, 5).Select(_ => new ConnectionTraffic { IsKnown = true })];
    private readonly BacklogGuard _guard;
    private long _nowMs = Environment.TickCount64;

    public BacklogGuardTests() => _guard = new BacklogGuard(this, 0) { BytesMax = 32 * MiB };

    [Fact]
    public void The_limit_is_for_all_connections_together_and_spares_one_without_a_backlog()
    {
        Array.Fill(_received, 11 * MiB, 0, 4);
        Assert.Equal([false, false, false, true], Enumerable.Range(0, 4).Select(Drops));
        _received[4] = MiB;
        Assert.False(Drops(4));
        Assert.True(_guard.Drops(new ConnectionTraffic(), -1, MiB, _nowMs));
        Assert.InRange(Enumerable.Range(0, 40).TakeWhile(i => Drops(i % 4)).Count(), 7, 8);
    }

    [Fact]
    public void The_backlog_of_a_connection_that_has_ended_counts_until_the_socket_is_empty()
    {
        (_received[0], _received[1]) = (30 * MiB, 10 * MiB);
        Assert.False(Drops(0));
        Assert.True(Drops(1));
        _guard.NoteEmpty();
        _received[1] += 10 * MiB;
        Assert.False(Drops(1));
    }

    [Fact]
    public void The_pings_of_a_month_are_no_backlog()
    {
        const long Seconds = 30 * 24 * 3_600;
        (_nowMs, _received[0]) = (_nowMs + (Seconds * 1_000), MiB + (Seconds * 50));
        Assert.False(Drops(0));
    }

    ulong IConnectionGauge.Identify(int descriptor) => 1;

    bool IConnectionGauge.TryMeasure(int descriptor, out long received, out long acknowledged)
    {
        (received, acknowledged) = (_received[descriptor], 0);
        return true;
    }

    long IConnectionGauge.Unread(int descriptor) => 0;

    void IConnectionGauge.End(int descriptor) => throw new NotSupportedException();

    private bool Drops(int connection) => _guard.Drops(_traffic[connection], connection, MiB, _nowMs);
}
