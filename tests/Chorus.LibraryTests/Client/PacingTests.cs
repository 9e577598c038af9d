using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Tests.Client;

/// <summary>Windows, progress and leases, in simulated time.</summary>
public sealed class PacingTests
{
    private const long BatchBytes = 64 << 10;

    private long _nowMs;

    [Theory]
    [InlineData(125, 1)]
    [InlineData(625, 80)]
    [InlineData(12_500, 80)]
    [InlineData(625, 2_000)]
    [InlineData(12_500, 4_000)]
    public void A_window_fills_a_link_that_has_become_slow_and_keeps_its_queue_short(int bytesPerMs, int delayMs)
    {
        foreach (bool isForPages in (bool[])[false, true])
        {
            var window = new TransferWindow(isForPages);
            Transfer(window, bytesPerMs: 30_000, delayMs: 1, durationMs: 1_000);

            (long rate, long latencyMs) = Transfer(window, bytesPerMs, delayMs, durationMs: 400_000);

            long possible = isForPages ? Math.Min(bytesPerMs, 64 * BatchBytes / delayMs) : bytesPerMs;
            Assert.InRange(rate, 0.9 * possible, 1.1 * bytesPerMs);
            Assert.InRange(latencyMs, delayMs, (2 * (delayMs + (BatchBytes / bytesPerMs))) + 700);
        }
    }

    [Theory]
    [InlineData(5_000, 0, 0, false, true)]
    [InlineData(0, 5_000, 50_000, false, true)]
    [InlineData(30, 30, 0, false, false)]
    [InlineData(0, 5_000, 0, false, false)]
    [InlineData(5_000, 0, 0, true, false)]
    public void Parts_of_a_frame_are_progress_but_pings_swallowed_requests_and_other_responses_are_not(
        int received, int acknowledged, int queued, bool areWholeFrames, bool isProgress)
    {
        var link = new LinkProgress();
        for (int i = 1; i <= 4; i++)
        {
            if (areWholeFrames)
                link.NoteFrame();
            link.Sample(new(i * received, i * acknowledged, queued), i * 250);
        }

        Assert.Equal(isProgress, link.MovedAtMs == 1_000);
    }

    [Theory]
    [InlineData(4_000, 250, 2_000)]
    [InlineData(4_000, 500, 300)]
    [InlineData(100_000, 0, 300)]
    [InlineData(4_000, 2_000, 0)]
    public void The_search_for_a_leader_pauses_long_only_while_bytes_move_slowly(int bytes, int stillMs, int pauseMs)
    {
        var link = new LinkProgress();
        for (int i = 1; i <= 4; i++)
            link.Sample(new(0, i * bytes, bytes), i * 250);

        Assert.Equal(pauseMs, link.QuestionPauseMs(1_000 + stillMs));
    }

    [Theory]
    [InlineData(0ul, 0)]
    [InlineData(1_000_000ul, 10_000)]
    [InlineData(3_600_000_000ul, 20_000)]
    public void A_server_with_a_slow_disk_gets_the_time_for_an_election_but_a_hung_one_no_more(ulong micros, long ms)
    {
        var link = new LinkProgress();
        link.NoteSlowDisk(micros, nowMs: 100_000);
        Assert.Equal(ms, link.ResponseMs);
    }

    [Fact]
    public void A_late_response_gives_the_next_requests_more_time_until_responses_are_fast_again()
    {
        var link = new LinkProgress();
        link.NoteAbandoned(id: 7, sentAtMs: 0);
        link.NoteLateResponse(id: 7, nowMs: 8_000);
        link.NoteResponse(9_000, 9_001, isMeasure: true);
        Assert.Equal(16_000, link.ResponseMs);

        link.NoteResponse(30_000, 30_001, isMeasure: true);
        Assert.Equal(2, link.ResponseMs);
    }

    [Theory]
    [InlineData(4_000, 200, false)]
    [InlineData(4_000, 8_000, false)]
    [InlineData(1_000, 6_000, false)]
    [InlineData(4_000, 200, true)]
    public void A_handover_among_slow_members_ends_unless_one_is_finishing(int renewalMs, int lookMs, bool isFinishing)
    {
        var length = new LeaseLength(10_000);
        var handover = new Handover("new.h", TimeSpan.FromSeconds(10));
        var other = new ConsumerMember { Name = "old.h" };
        bool isOver = false;
        for (long nowMs = 0; nowMs < 40_000; nowMs += 200)
        {
            if (nowMs % renewalMs == 0)
            {
                long leaseMs = length.Next(nowMs, isFinishing);
                Assert.True(nowMs < 2 * renewalMs || leaseMs >= 5 * renewalMs);
                other.ExpiresMicros = (nowMs + leaseMs) * 1_000;
                length.NoteRenewal(renewalMs);
            }
            isOver |= nowMs % lookMs == 0 && handover.IsOver([other], nowMs);
        }

        Assert.Equal(!isFinishing, isOver);
    }

    // A sender that always has more. Returns the rate in the second half, and the time of the last request.
    private (long BytesPerMs, long LatencyMs) Transfer(
        TransferWindow window, int bytesPerMs, int delayMs, long durationMs)
    {
        Queue<(WindowShare Share, long SentMs, long DoneMs)> underWay = [];
        long endMs = _nowMs + durationMs;
        double freeAtMs = 0;
        long bytes = 0;
        while (true)
        {
            while (_nowMs < endMs && window.HasRoom(BatchBytes))
            {
                freeAtMs = Math.Max(freeAtMs, _nowMs) + ((double)BatchBytes / bytesPerMs);
                underWay.Enqueue((window.Take(BatchBytes), _nowMs, (long)freeAtMs + delayMs));
            }
            (WindowShare share, long sentMs, _nowMs) = underWay.Dequeue();
            window.NoteDelivered(share, BatchBytes, sentMs, _nowMs);
            window.Release(share);
            bytes += _nowMs > endMs - (durationMs / 2) ? BatchBytes : 0;
            if (underWay.Count == 0 && _nowMs >= endMs)
                return (bytes / (durationMs / 2), _nowMs - sentMs);
        }
    }
}
