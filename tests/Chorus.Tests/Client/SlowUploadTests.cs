using System.Diagnostics;
using Chorus.Common.Client;

namespace Chorus.Tests.Client;

/// <summary>The search for a leader during an upload to it.</summary>
public sealed class SlowUploadTests : IDisposable
{
    private readonly FakeServer _leader = new FakeServer(FakeServer.Ok).Leading();
    private readonly FakeServer _follower = new(FakeServer.Ok);
    private readonly SlowLink _link;

    public SlowUploadTests()
    {
        _link = new SlowLink(_leader.Endpoint.Port, bytesPerSecond: 100_000);
        _follower.Following(_link.Address);
    }

    public void Dispose()
    {
        _link.Dispose();
        _follower.Dispose();
        _leader.Dispose();
    }

    [Fact]
    public async Task Questions_for_the_leader_are_rare_during_a_slow_upload()
    {
        var clock = Stopwatch.StartNew();
        var arrival = new TaskCompletionSource<(int Questions, double Seconds)>();
        _leader.Answer = request =>
        {
            arrival.TrySetResult((_follower.Questions, clock.Elapsed.TotalSeconds));
            return FakeServer.Ok(request);
        };
        await using ChorusClient client = Connect();

        Assert.True((await client.WriteAsync(new byte[600_000])).IsSuccess);

        // On a busy machine the bytes may pause, which raises the rate to three a second. Unchecked, it is fifteen.
        (int questions, double seconds) = await arrival.Task;
        Assert.InRange(questions, 0, 15 + (4 * seconds));
    }

    [Fact]
    public async Task A_leader_that_still_takes_bytes_is_left_for_a_newer_one()
    {
        const int UploadBytes = 1_500_000;
        await using ChorusClient client = Connect();
        Task<ClientResult> writing = Task.Run(async () => await client.WriteAsync(new byte[UploadBytes]));
        Waiting.Poll(() => _link.Bytes > UploadBytes / 10, "the upload is under way");

        _follower.Leading(term: 2);

        Waiting.Poll(() => client.Leader == _follower.Address || writing.IsCompleted, "the client has moved on");
        Assert.InRange(_link.Bytes, 0, 0.8 * UploadBytes);
    }

    private ChorusClient Connect() => new(new ChorusClientOptions
    {
        Servers = [_link.Address, _follower.Address],
        ListedServersOnly = true,
        Timeout = Waiting.Patience,
    });
}
