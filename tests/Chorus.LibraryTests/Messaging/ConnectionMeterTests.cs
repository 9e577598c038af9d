using Chorus.Common.Messaging;
using Chorus.Common.Replica;

namespace Chorus.Tests.Messaging;

public sealed class ConnectionMeterTests : IConnectionGauge
{
    // No real socket has such a descriptor.
    private const int Flooded = 1_000_000, Reading = Flooded + 1, Stopped = Flooded + 2;

    private readonly List<int> _ended = [];
    private long _read;

    [Fact]
    public void After_a_cut_a_client_that_reads_stays_and_one_that_has_stopped_goes_at_once()
    {
        var meter = new ConnectionMeter(
            this, new ConnectionLimits { MessageBytesMax = 1, WaitingBytesInAllMax = 100 }, _ => { });
        ConnectionTraffic TrafficOf(int descriptor) => meter.Find(descriptor, exactly: false);
        long nowMs = Environment.TickCount64;
        (TrafficOf(Flooded).BytesSent, TrafficOf(Reading).BytesSent, TrafficOf(Stopped).BytesSent) = (500, 200, 50);
        meter.Look(nowMs, isSettled: false);
        Assert.Equal([Flooded], _ended);
        _read = 10;
        meter.Look(nowMs + 20, isSettled: false);
        Assert.Equal([Flooded, Stopped], _ended);
    }

    ulong IConnectionGauge.Identify(int descriptor) => 1;

    bool IConnectionGauge.TryMeasure(int descriptor, out long received, out long acknowledged)
    {
        (received, acknowledged) = (0, descriptor == Reading ? _read : 0);
        return true;
    }

    long IConnectionGauge.Unread(int descriptor) => 0;

    void IConnectionGauge.End(int descriptor) => _ended.Add(descriptor);
}
