using Chorus.Common.Client;
using Chorus.Web;

namespace Chorus.Tests.Web;

public sealed class BucketWaitTests
{
    private long _nowMs;

    [Fact]
    public async Task After_a_stall_a_reader_that_retries_each_second_soon_waits_for_its_listing_again()
    {
        var wait = new BucketWait(() => _nowMs);
        Assert.False(await SucceedsAsync(wait, neededMs: 10_000, stepMs: 1_000));

        List<bool> retries = [];
        for (int i = 0; i < 3; i++)
        {
            _nowMs += 1_000;
            retries.Add(await SucceedsAsync(wait, neededMs: 20, stepMs: 10));
        }

        Assert.Equal([false, false, true], retries);
    }

    private async Task<bool> SucceedsAsync(BucketWait wait, long neededMs, long stepMs)
    {
        long doneMs = _nowMs + neededMs;
        LoggerAnswer answer = await wait.AskAsync(
            () => new(new LoggerAnswer { IsDownloading = (_nowMs += stepMs) < doneMs }), default);
        return !answer.IsDownloading;
    }
}
