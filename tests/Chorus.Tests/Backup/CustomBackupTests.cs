using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Log;
using Microsoft.Extensions.Hosting;

namespace Chorus.Tests.Backup;

/// <summary>The tools for operators, with a state machine that they cannot run.</summary>
public sealed class CustomBackupTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly ProgramRun _client = new() { Connect = ClusterAccess.Connect };
    private readonly HostEndpoint[] _ports = FreePorts.Endpoints(4);

    public void Dispose()
    {
        _client.Dispose();
        _folder.Dispose();
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    public async Task A_state_that_depends_on_indexes_is_restored_and_recovered(bool hasSnapshot, bool renews)
    {
        long sum = 0;
        await RunNodeAsync("a", hasSnapshot, async sums =>
        {
            do
                sum = (await sums.SendAsync(new string('x', 1_000))).Value;
            while (hasSnapshot && Directory.GetFiles(Folder("a"), "snapshot-*").Length == 0);
            if (renews)
            {
                Run("backup", "-out", Folder("backup"), "-servers", $"{_ports[0]}");
                await Waiting.UntilAsync(
                    async () =>
                    {
                        await sums.SendAsync("more");
                        Run("backup", "-out", Folder("backup"), "-servers", $"{_ports[0]}", "-keepfor", "1s");
                        Assert.Equal("", _client.Error);
                        return Directory.GetFiles(Folder("backup"), "snapshot-*").Length > 1;
                    },
                    "the backup gets newer snapshots");
            }
            sum = (await sums.SendAsync("last")).Value;
            Run("backup", "-out", Folder("backup"), "-servers", $"{_ports[0]}");
        });
        string[] ports = ["-port", $"{_ports[0]}", "-raft", $"{_ports[1]}"];

        Run(["restore", Folder("backup"), "-data", Folder("b"), "-id", "b", .. ports]);
        Run(["force-recovery", Folder("a"), "-data", Folder("c"), "-id", "c", "-i-accept-data-loss", .. ports]);

        foreach (string name in (string[])["b", "c"])
            await RunNodeAsync(name, false, async sums => Assert.Equal(sum, (await sums.QueryAsync("")).Value));
    }

    private void Run(params string[] arguments)
    {
        Assert.True(_client.Run(arguments) == 0, _client.Error);
        Assert.Contains("custom state machine", _client.Out);
    }

    private async Task RunNodeAsync(string name, bool cutsLog, Func<StateClient<string, string, long>, Task> use)
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(null);
        builder.Services.AddChorusReplica(options => options with
        {
            Id = name,
            DataDirectory = Folder(name),
            ClientAddress = $"{_ports[0]}",
            PeerAddress = $"{_ports[1]}",
            Host = host => (cutsLog ? RunningReplica.CutsLog(host) : host) with
            {
                TransferEndpoint = _ports[2],
                FeedEndpoint = _ports[3],
            },
        }).AddStateMachine<IndexSum>();
        using IHost node = builder.Build();
        await node.StartAsync();
        await using (var client = new ChorusClient(new() { Servers = [$"{_ports[0]}"], Timeout = Waiting.Patience }))
            await use(new StateClient<string, string, long>(client));
        await node.StopAsync();
    }

    private string Folder(string name) => Path.Combine(_folder.Path, name);

    public sealed class IndexSum : StateMachine<string, string, long>
    {
        private long _sum;

        public override long Apply(string command, LogEntry entry) => _sum += (long)entry.Index * command.Length;

        public override long Query(string query) => _sum;

        public override byte[] WriteSnapshot() => BitConverter.GetBytes(_sum);

        public override void ReadSnapshot(byte[] snapshot) => _sum = BitConverter.ToInt64(snapshot);
    }
}
