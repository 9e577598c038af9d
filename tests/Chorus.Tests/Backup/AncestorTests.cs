using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Common.Protocol;
using Chorus.Tests.ClientProgram;
using Chorus.Tests.Log;

namespace Chorus.Tests.Backup;

/// <summary>A restored cluster knows all the clusters that it comes from, and only their clients follow it.</summary>
public sealed class AncestorTests : IDisposable
{
    private readonly TemporaryDirectory _folder = new();
    private readonly ProgramRun _program = new();

    public void Dispose()
    {
        _program.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_ancestors_pass_through_a_join_a_backup_a_Logger_and_a_forced_recovery()
    {
        HostEndpoint[] home = FreePorts.Endpoints(5);
        List<Guid> clusters = [];
        await using var client = new ChorusClient(Waiting.PatientOptions($"{home[0]}"));
        using (var first = new RunningReplica("a", Folder("a"), endpoints: home))
        {
            await NoteAsync(first);
            Assert.True((await new KvClient(client).SetAsync("k"u8.ToArray(), "v"u8.ToArray())).IsSuccess);
        }

        using (RunningReplica second = Restore("b", "force-recovery", Folder("a"), "-i-accept-data-loss"))
        {
            await NoteAsync(second);
            using var joined = new RunningReplica("b1", Folder("b1"), join: second);
            Status status = await joined.UntilVotersAsync(2);
            Assert.Equal(clusters[..1], ClusterAncestors.Parse(status.Ancestors));
            Run("backup", "-recov", $"{joined.Transfer}", "-servers", joined.ClientAddress, "-out", Folder("backup"));
        }

        using (RunningReplica third = Restore("c", "restore", Folder("backup")))
        {
            using var logger = new RunningLogger(RunningLogger.Cluster("log0", Folder("log0"), third.Join));
            await NoteAsync(third);
            logger.WaitFor("log0", (await third.StatusAsync())!.AppliedIndex);
        }

        using RunningReplica fourth = Restore("d", home, "restore", Folder("log0"));
        await NoteAsync(fourth);
        Assert.True((await new KvClient(client).GetAsync("k"u8.ToArray())).IsSuccess);
        Assert.Equal(clusters[^1], client.ClusterId);

        async Task NoteAsync(RunningReplica replica)
        {
            await replica.SetAsync(0, 1);
            Status status = (await replica.StatusAsync())!;
            Assert.Equal(clusters, ClusterAncestors.Parse(status.Ancestors));
            clusters.Add(new Guid(status.ClusterId.Span));
        }
    }

    private RunningReplica Restore(string id, params string[] command) => Restore(id, FreePorts.Endpoints(5), command);

    private RunningReplica Restore(string id, HostEndpoint[] at, params string[] command)
    {
        Run(
        [
            .. command, "-id", id, "-data", Folder(id),
            "-port", $"{at[0]}", "-raft", $"{at[1]}", "-hrecov", $"{at[2]}", "-feed", $"{at[3]}",
        ]);
        return new RunningReplica(id, Folder(id), endpoints: at);
    }

    private void Run(params string[] words) => Assert.True(_program.Run(words) == ExitCodes.Ok, _program.Error);

    private string Folder(string name) => Path.Combine(_folder.Path, name);
}
