using Chorus.Common.Hosting;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Common.Replica;
using Chorus.Kafka.Hosts;
using Chorus.Kafka.Port;
using Google.Protobuf;

namespace Chorus.Tests.Kafka;

/// <summary>What node 1 of three tells Kafka's clients while the others respond late or not at all.</summary>
public sealed class KafkaBrokersTests
{
    private const int ClientPorts = 11_000;
    private const int KafkaPorts = 9_000;
    private const int Never = int.MaxValue;
    private const int StepMs = 20;

    private readonly ManualTime _time = new();
    private readonly ReplicaView _view = new();
    private readonly Dictionary<int, int> _responseMs = new() { [2] = StepMs, [3] = StepMs };
    private readonly KafkaBrokers _brokers;

    public KafkaBrokersTests()
    {
        var own = HostEndpoint.Parse($"127.0.0.1:{KafkaPorts + 1}", "a port");
        _brokers = new KafkaBrokers(own, _view, AskAsync, _time);
        Follow(leader: 2, term: 1);
    }

    [Fact]
    public async Task The_first_description_has_a_leader_that_responds_late()
    {
        _responseMs[2] = 2_000;

        Assert.Equal(2, await LeaderAsync(DescribeAsync(), withinMs: 2_100));
    }

    [Fact]
    public async Task A_new_leader_is_named_although_it_was_down_when_it_was_last_asked()
    {
        _responseMs[3] = Never;
        Assert.Equal(2, await LeaderAsync(DescribeAsync(), withinMs: 600));
        await PassAsync(2_500);

        _responseMs[3] = 800;
        Follow(leader: 3, term: 2);

        Assert.Equal(3, await LeaderAsync(DescribeAsync(), withinMs: 900));
    }

    [Fact]
    public async Task The_wait_for_a_dead_leader_ends_with_the_election()
    {
        _responseMs[2] = Never;
        Task<KafkaCluster> description = DescribeAsync();
        await PassAsync(600);

        Follow(leader: 3, term: 2);

        Assert.Equal(3, await LeaderAsync(description, withinMs: 100));
    }

    [Fact]
    public async Task A_leader_whose_client_port_is_unreachable_is_awaited_once()
    {
        _responseMs[2] = Never;
        Assert.NotEqual(2, await LeaderAsync(DescribeAsync(), withinMs: 3_100));
        await PassAsync(2_000);

        Assert.NotEqual(2, await LeaderAsync(DescribeAsync(), withinMs: 600));
    }

    private async Task<Status?> AskAsync(Endpoint address, long timeoutMs)
    {
        int node = address.Port - ClientPorts;
        int responseMs = _responseMs[node];
        var ended = new TaskCompletionSource();
        using ITimer timer = _time.CreateTimer(
            _ => ended.SetResult(), null, TimeSpan.FromMilliseconds(Math.Min(responseMs, timeoutMs)),
            Timeout.InfiniteTimeSpan);
        await ended.Task.ConfigureAwait(false);
        return responseMs < timeoutMs ? new Status { KafkaAddress = $"127.0.0.1:{KafkaPorts + node}" } : null;
    }

    private Task<KafkaCluster> DescribeAsync() => _brokers.DescribeAsync(default).AsTask();

    private async Task<int> LeaderAsync(Task<KafkaCluster> description, int withinMs)
    {
        await PassAsync(withinMs);
        Assert.True(description.IsCompleted, $"no description within {withinMs} ms");
        KafkaCluster cluster = await description;
        Assert.Contains(cluster.Leader, cluster.Brokers);
        return cluster.Leader.Address.Port - KafkaPorts;
    }

    // Outside the test's synchronization context, whatever waits for a timer continues before Advance returns.
    private Task PassAsync(int milliseconds) => Task.Run(() =>
    {
        for (int passed = 0; passed < milliseconds; passed += StepMs)
            _time.Advance(TimeSpan.FromMilliseconds(StepMs));
    });

    private void Follow(int leader, ulong term)
    {
        var status = new Status
        {
            Id = "n1",
            Leader = $"n{leader}",
            Term = term,
            ClusterId = ByteString.CopyFrom(new byte[16]),
        };
        for (int node = 1; node <= 3; node++)
        {
            var member = new Member
            {
                Id = $"n{node}",
                Kind = Member.Types.Kind.Voter,
                ClientAddress = $"127.0.0.1:{ClientPorts + node}",
            };
            status.Members.Add(new MemberStatus { Member = member });
        }
        _view.Show(new ReplicaFigures { Status = status, AtMicros = 0, IsMember = true });
    }
}
