using System.Diagnostics;

namespace Chorus.Tests.Fixtures;

/// <summary>A Kvstore in a process of its own, which can be killed.</summary>
internal sealed class ReplicaProcess(string id, string folder) : IDisposable
{
    private readonly int[] _ports = FreePorts.Take(5);
    private readonly Lock _gate = new();
    private readonly List<string> _warnings = [];
    private Process? _process;

    /// <summary>A command that replaces itself with the rest of its arguments.</summary>
    public string[] Wrapper { get; init; } = [];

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
        string program = Path.Combine(AppContext.BaseDirectory, "Kvstore.dll");
        string[] arguments =
        [
            .. Wrapper, "dotnet", program, "-id", id, "-data", folder, "-port", At(0), "-hjoin", At(1),
            "-raft", At(2), "-hrecov", At(3), "-feed", At(4), "-quiet", .. more,
        ];
        var start = new ProcessStartInfo(arguments[0], arguments[1..]) { RedirectStandardError = true };
        if (variable is var (name, value))
            start.Environment[name] = value;
        _process = Process.Start(start)!;
        _process.ErrorDataReceived += (_, line) => Hear(line.Data);
        _process.BeginErrorReadLine();
    }

    /// <summary>Whether a warning of it, since it was made, holds a text. They come after what they tell of.</summary>
    public bool HasWarnedOf(string text)
    {
        lock (_gate)
            return _warnings.Any(line => line.Contains(text, StringComparison.Ordinal));
    }

    /// <summary>Sends it a signal, such as HUP.</summary>
    public void Signal(string name)
    {
        using Process kill = Process.Start("sh", ["-c", $"kill -s {name} {_process!.Id}"]);
        kill.WaitForExit();
        Assert.Equal(0, kill.ExitCode);
    }

    /// <summary>Waits until it ends, and returns its exit code.</summary>
    public int AwaitExit()
    {
        Assert.True(_process!.WaitForExit(Waiting.Patience), "the process does not end");
        return _process.ExitCode;
    }

    /// <summary>SIGKILL.</summary>
    public void Kill()
    {
        _process!.Kill();
        _process.WaitForExit();
        _process.Dispose();
        _process = null;
    }

    public void Dispose()
    {
        if (_process is not null)
            Kill();
    }

    private void Hear(string? line)
    {
        if (line is null)
            return;
        lock (_gate)
            _warnings.Add(line);
    }

    private string At(int port) => $"127.0.0.1:{_ports[port]}";
}
