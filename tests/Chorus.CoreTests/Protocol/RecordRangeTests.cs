using Chorus.Common.Log;
using Chorus.Common.Protocol;
using Chorus.Raft;

namespace Chorus.Tests.Protocol;

public sealed class RecordRangeTests
{
    [Theory]
    [InlineData(0, true)]
    [InlineData(RecordRange.TimeMicrosMax, true)]
    [InlineData(RecordRange.TimeMicrosMax + 1, false)]
    [InlineData(long.MaxValue, false)]
    public void A_record_from_a_peer_bears_a_time_that_leaves_room_for_later_ones(long timeMicros, bool isTaken)
    {
        byte[] record = new byte[RecordHeader.SizeBytes];
        RecordCodec.Encode(record, new LogIndex(8), new Term(1), 5, timeMicros, RecordKind.NoOp, default);
        Assert.Equal(isTaken, RecordRange.TryRead(record, new LogIndex(7), 1, out string? error) is not null);
        Assert.Equal(isTaken, error is null);
    }
}
