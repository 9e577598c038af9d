using Chorus.Client.Commands;
using Chorus.Tests.ClientProgram;

namespace Chorus.Tests.Shards;

/// <summary>A sharded store of Kvstores with one replica each, in this process, managed by Client's commands.</summary>
internal sealed class RunningStore : IDisposable
{
    private readonly Dictionary<string, RunningServer> _groups = [];

    /// <summary>Starts the cluster "a", which is not sharded before <see cref="Init"/>.</summary>
    /// <param name="flags">Its further flags.</param>
    public RunningStore(params string[] flags) => Home = Start("a", flags);

    public RunningServer Home { get; }

    /// <summary>Runs the commands, and has their output.</summary>
    public ProgramRun Program { get; } = new() { Connect = ClusterAccess.Connect };

    public RunningServer this[string name] => _groups[name];

    /// <summary>Starts an empty cluster that has not joined.</summary>
    public RunningServer Start(string name, params string[] flags)
    {
        RunningServer server = _groups[name] = new RunningServer(flags);
        server.AwaitAsync("readyz").Wait();
        return server;
    }

    public void Init() => Run("shards", "init", "a");

    /// <summary>Lets a cluster join, and starts it first if it is new. Slots move in the background.</summary>
    public RunningServer Join(string name, params string[] flags)
    {
        RunningServer server = _groups.GetValueOrDefault(name) ?? Start(name, flags);
        Run("shards", "join", name, server.ClientAddress);
        return server;
    }

    /// <summary>Waits until all slots have moved.</summary>
    public void Wait() => Run("shards", "wait", "-time", "120");

    /// <summary>Runs a command of Client at the home, and returns its output. It must succeed.</summary>
    public string Run(params string[] args)
    {
        Assert.True(TryRun(args) == 0, $"Client {string.Join(' ', args)}: {Program.Error}");
        return Program.Out;
    }

    /// <summary>Runs a command of Client, at the home unless it names servers. Returns the exit code.</summary>
    public int TryRun(params string[] args) => Program.Run(
    [
        .. args, .. args.Contains("-servers") ? [] : (string[])["-servers", Home.ClientAddress],
        .. args.Contains("-timeout") ? [] : (string[])["-timeout", "30"],
    ]);

    public void Dispose()
    {
        foreach (RunningServer server in _groups.Values)
            server.Dispose();
        Program.Dispose();
    }
}
