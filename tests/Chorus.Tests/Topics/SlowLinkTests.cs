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
            // Otherwise so short a timeout is strict for the description, which waits for a window in each direction.
            WaitsForSlowLinks = true,
        });

        Task publishing = PublishAsync(far.Topic("up"));
        Task<int> reading = far.Topic("down")
            .ReadAsync<byte[]>(TopicPosition.Beginning, new ReadOptions { StopAtEnd = true }).CountAsync().AsTask();
        Waiting.Poll(() => _link.Bytes > 2 * MessageBytes, "the transfers have begun");
        long bytesBefore = _link.Bytes;
        Assert.Null(await far.Topic("other").DescribeAsync());
        Assert.InRange(_link.Bytes - bytesBefore, 0, Partitions * MessageBytes);

        await publishing;
        Assert.Equal(Partitions, await reading);
        Assert.InRange(_link.Bytes, 2 * Partitions * MessageBytes, 2.1 * Partitions * MessageBytes);
    }

    [Fact]
    public async Task Finding_the_leader_takes_fewer_bytes_than_one_full_status()
    {
        await using var near = new ChorusClient(Waiting.PatientOptions(_replica.ClientAddress));
        await near.WriteAsync(Array.Empty<byte>());
        int statusBytes = (await near.StatusAsync(_replica.ClientAddress))!.CalculateSize();

        long BytesOfSearch()
        {
            long before = _link.Bytes;
            using var far = new ChorusClient(Waiting.PatientOptions(_link.Address) with { ListedServersOnly = true });
            Waiting.Poll(() => far.Leader is not null, "the leader is found");
            return _link.Bytes - before;
        }

        // If the machine stalls, the client repeats its question many times.
        Assert.Contains(Enumerable.Range(0, 3), _ => BytesOfSearch() < statusBytes);
    }

    private static Task<PublishResult[]> PublishAsync(TopicClient topic) =>
        Task.WhenAll(Enumerable.Range(0, Partitions).Select(_ => topic.PublishAsync(new byte[MessageBytes])));
}
