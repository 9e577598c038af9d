using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Tests.Log;

namespace Chorus.Tests.Topics;

/// <summary>Transfers that take twice the client's timeout.</summary>
public sealed class SlowLinkTests : IDisposable
{
    private const int Partitions = 64;
    private const int MessageBytes = 60_000;

    private readonly TemporaryDirectory _folder = new();
    private readonly RunningReplica _replica;
    private readonly SlowLink _link;

    public SlowLinkTests()
    {
        _replica = new RunningReplica("a", _folder.Path);
        _link = new SlowLink(_replica.Client.Port, bytesPerSecond: 1_000_000);
    }

    public void Dispose()
    {
        _link.Dispose();
        _replica.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Many_partitions_are_published_and_read_once_while_other_requests_pass()
    {
        await using var near = new KeyValueStore(
            new ChorusClientOptions { Servers = [_replica.ClientAddress], Timeout = Waiting.Patience });
        await near.Topic("up").CreateAsync(new TopicOptions { Partitions = Partitions });
        await near.Topic("down").CreateAsync(new TopicOptions { Partitions = Partitions });
        await PublishAsync(near.Topic("down"));
        await using var far = new KeyValueStore(new ChorusClientOptions
        {
            Servers = [_link.Address],
            ListedServersOnly = true,
            Timeout = TimeSpan.FromSeconds(2),
        });

        Task publishing = PublishAsync(far.Topic("up"));
        Task<int> reading = far.Topic("down")
            .ReadAsync<byte[]>(TopicPosition.Beginning, new ReadOptions { StopAtEnd = true }).CountAsync().AsTask();
        Waiting.Poll(() => _link.Bytes > 2 * MessageBytes, "the transfers have begun");
        Assert.Null(await far.Topic("other").DescribeAsync());

        await publishing;
        Assert.Equal(Partitions, await reading);
        Assert.InRange(_link.Bytes, 2 * Partitions * MessageBytes, 2.1 * Partitions * MessageBytes);
    }

    [Fact]
    public async Task Questions_for_the_leader_do_not_pile_up_behind_an_upload()
    {
        const int StatusBytes = 3_000;
        const int UploadBytes = 400_000;
        // The link carries only one connection, so the replica must be up before it is used.
        await using var near = new KeyValueStore(
            new ChorusClientOptions { Servers = [_replica.ClientAddress], Timeout = Waiting.Patience });
        await near.Topic("up").CreateAsync(new TopicOptions());
        using var link = new SlowLink(_replica.Client.Port, bytesPerSecond: 100_000);
        var clock = Stopwatch.StartNew();
        await using var far = new KeyValueStore(
            new ChorusClientOptions { Servers = [link.Address], ListedServersOnly = true, Timeout = Waiting.Patience });

        await far.Topic("up").PublishAsync(new byte[UploadBytes]);
        // Its response comes after those to all questions.
        await far.Topic("up").DescribeAsync();

        // A busy machine may ask more often at the start, but not more than about once a second.
        double questionsMax = 10 + (1.5 * clock.Elapsed.TotalSeconds);
        Assert.InRange(link.Bytes - UploadBytes, 0, questionsMax * StatusBytes);
    }

    private static Task<PublishResult[]> PublishAsync(TopicClient topic) =>
        Task.WhenAll(Enumerable.Range(0, Partitions).Select(_ => topic.PublishAsync(new byte[MessageBytes])));
}
