using System.Text;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Testing;

namespace Chorus.PlatformCheck;

/// <summary>What docs/dotnet.md shows.</summary>
internal static class LibraryChecks
{
    private const int Writes = 200;

    public static async Task A_client_writes_reads_and_follows_the_changes(string servers)
    {
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        string key = $"library/{Guid.NewGuid()}";
        await using var kv = new KvClient(servers);
        ClientResult[] results = await Task.WhenAll(
            Enumerable.Range(0, Writes).Select(_ => kv.IncrementAsync(key, 1, deadline.Token).AsTask()));
        Expect.That(results.All(result => result.IsOk));
        Expect.That((await kv.GetAsync(key, deadline.Token)).Text == $"{Writes}");

        int seen = 0;
        await foreach (KeyChange change in new KeyChangeLog(servers).ReadAsync(null, deadline.Token))
        {
            if (Encoding.UTF8.GetString(change.Key.Span) != key)
                continue;
            Expect.That(Encoding.UTF8.GetString(change.Value.Span) == $"{++seen}");
            if (seen == Writes)
                break;
        }
        Expect.That(seen == Writes);
    }

    public static async Task A_test_cluster_survives_the_loss_of_its_leader()
    {
        await using ChorusTestCluster cluster = await ChorusTestCluster.StartAsync<Sum>(3);
        var sum = new StateClient<long, string, long>(cluster.Client);
        Expect.That((await sum.SendAsync(1)).Value == 1);

        string leader = cluster.Leader!;
        cluster.Kill(leader);
        Expect.That((await sum.SendAsync(2)).Value == 3);

        cluster.Restart(leader);
        cluster.Settle();
        Expect.That(cluster.StateOf<Sum>(leader).Query("") == 3);
    }

    private sealed class Sum : StateMachine<long, string, long>
    {
        private long _sum;

        public override long Apply(long command, LogEntry entry) => _sum += command;

        public override long Query(string query) => _sum;

        public override byte[] WriteSnapshot() => BitConverter.GetBytes(_sum);

        public override void ReadSnapshot(byte[] snapshot) => _sum = BitConverter.ToInt64(snapshot);
    }
}
