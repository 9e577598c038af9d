using System.Globalization;
using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Messaging;
using Chorus.Common.Protocol;
using Chorus.Tests.Log;

namespace Chorus.Tests.Recovery;

/// <summary>Replicas that speak ZeroMQ by different libraries.</summary>
public sealed class MixedLibrariesTests : IDisposable
{
    private static readonly (string, string)[] Kinds =
        [(ZeroMq.Variable, "managed"), (ZeroMq.Variable, ""), (ZeroMq.Variable, "")];

    private readonly TemporaryDirectory _folder = new();
    private readonly ReplicaProcess[] _replicas;

    public MixedLibrariesTests() =>
        _replicas = [.. "abc".Select(id => new ReplicaProcess($"{id}", Path.Combine(_folder.Path, $"{id}")))];

    public void Dispose()
    {
        foreach (ReplicaProcess replica in _replicas)
            replica.Dispose();
        _folder.Dispose();
    }

    [Fact]
    [Trait("Run", "long")]
    public async Task A_cluster_of_replicas_that_speak_ZeroMQ_in_different_ways_survives_the_kill_of_each()
    {
        (ReplicaProcess managed, ReplicaProcess b, ReplicaProcess c) = (_replicas[0], _replicas[1], _replicas[2]);
        await using var client = new ChorusClient(
            new ChorusClientOptions { Servers = [.. _replicas.Select(replica => replica.Client)] });
        managed.Start(Kinds[0]);
        Status first = await client.UntilStatusAsync(managed.Client, status => status.Leader == "a", "a leads");
        Assert.StartsWith("NetMQ", first.Zmq);
        b.Start(Kinds[1], "-join", managed.Join);
        c.Start(Kinds[2], "-join", managed.Join);
        await client.UntilStatusAsync(
            managed.Client,
            status => status.Members.Count(member => member.Member.Kind == Member.Types.Kind.Voter) == 3
                && status.Members.All(member => member.WaitsFor.Length == 0),
            "all three vote");
        var store = new KvClient(client);
        int written = 0;
        foreach (ReplicaProcess killed in _replicas)
        {
            killed.Kill();
            for (int until = written + 50; written < until; written++)
            {
                ClientResult result = await store.SetAsync(Key(written), Key(written));
                Assert.True(result.IsSuccess, result.Message);
            }

            killed.Start(Kinds[Array.IndexOf(_replicas, killed)]);
            int least = written;
            await client.UntilStatusAsync(
                killed.Client, status => status.AppliedIndex > (ulong)least && status.Leader.Length > 0,
                "it has caught up");
        }

        for (int i = 0; i < written; i++)
        {
            ClientResult read = await store.GetAsync(Key(i));
            Assert.True(read.IsSuccess, read.Message);
            Assert.Equal(Key(i), read.Payload.ToArray());
        }
    }

    private static byte[] Key(int i) => Encoding.UTF8.GetBytes(i.ToString(CultureInfo.InvariantCulture));
}
