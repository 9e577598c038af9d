namespace Chorus.Client.Cluster;

/// <summary>How a server is ended.</summary>
internal enum StopKind
{
    /// <summary>As in a crash.</summary>
    Kill,

    /// <summary>In an orderly way, to be started again at once.</summary>
    ForRestart,

    /// <summary>In an orderly way, and a reboot must not start it again.</summary>
    ForGood,
}

/// <summary>
/// Makes the shell scripts that control servers on their machine. They print the results that
/// <see cref="ProcessScripts"/> describes.
/// </summary>
internal interface IServerControl
{
    /// <summary>The data directory of a server, on its machine.</summary>
    string DataOf(ServerProcess process);

    string Probe(IEnumerable<ServerProcess> processes);

    string Start(ClusterPlan plan, ServerProcess process, string executable, IEnumerable<string> flags);

    string Stop(ServerProcess process, StopKind kind);

    /// <summary>Runs a command that fills the data directory.</summary>
    string Restore(ServerProcess process, IEnumerable<string> command);

    /// <summary>Moves the data to a directory whose name has a suffix.</summary>
    string SetAside(ServerProcess process, string suffix);

    string LastOutput(ServerProcess process);
}

/// <summary>Servers as plain processes, which nothing restarts.</summary>
/// <param name="home">The folder that holds their data directories.</param>
internal sealed class ProcessControl(string home) : IServerControl
{
    public string DataOf(ServerProcess process) => Path.Combine(home, process.Name);

    public string Probe(IEnumerable<ServerProcess> processes) => ProcessScripts.Probe(processes.Select(DataOf));

    public string Start(ClusterPlan plan, ServerProcess process, string executable, IEnumerable<string> flags) =>
        ProcessScripts.Start(DataOf(process), [.. ServerFlags.EnvironmentOf(plan, process), executable, .. flags]);

    public string Stop(ServerProcess process, StopKind kind) =>
        ProcessScripts.Stop(DataOf(process), kind == StopKind.Kill ? "KILL" : "TERM");

    public string Restore(ServerProcess process, IEnumerable<string> command) =>
        ProcessScripts.Fill(DataOf(process), command);

    public string SetAside(ServerProcess process, string suffix) => ProcessScripts.Rename(DataOf(process), suffix);

    public string LastOutput(ServerProcess process) => ProcessScripts.Tail($"{DataOf(process)}.log");
}
