namespace Chorus.Tests.Fixtures;

/// <summary>A Kvstore in a process of its own, which can be killed.</summary>
internal sealed class ReplicaProcess(string id, string folder) : ProgramProcess("Kvstore")
{
    private readonly int[] _ports = FreePorts.Take(5);

    public string Client => At(0);

    public string Join => At(1);

    public string Peer => At(2);

    public string Transfer => At(3);

    public string Feed => At(4);

    /// <summary>Starts it, on the ports that it had before.</summary>
    public void Start(params string[] more) => Start(null, more);

    /// <summary>Starts it with a variable of its environment.</summary>
    public void Start((string Name, string Value)? variable, params string[] more)
    {
        string[] flags =
        [
            "-id", id, "-data", folder, "-port", At(0), "-hjoin", At(1), "-raft", At(2), "-hrecov", At(3),
            "-feed", At(4), "-quiet", .. more,
        ];
        Launch(flags, variable);
    }

    private string At(int port) => $"127.0.0.1:{_ports[port]}";
}
