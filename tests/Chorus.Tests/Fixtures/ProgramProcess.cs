using System.Diagnostics;

namespace Chorus.Tests.Fixtures;

/// <summary>A server in a process of its own, which can be signalled and killed.</summary>
internal class ProgramProcess(string program) : IDisposable
{
    private readonly Lock _gate = new();
    private readonly List<string> _warnings = [];
    private Process? _process;

    /// <summary>A command that replaces itself with the rest of its arguments.</summary>
    public string[] Wrapper { get; init; } = [];

    /// <summary>Starts it with these flags, and perhaps with a variable of its environment.</summary>
    public void Launch(string[] flags, (string Name, string Value)? variable = null)
    {
        string[] arguments = [.. Wrapper, "dotnet", Path.Combine(AppContext.BaseDirectory, $"{program}.dll"), .. flags];
        var start = new ProcessStartInfo(arguments[0], arguments[1..]) { RedirectStandardError = true };
        if (variable is var (name, value))
            start.Environment[name] = value;
        _process = Process.Start(start)!;
        _process.ErrorDataReceived += (_, line) => Hear(line.Data);
        _process.BeginErrorReadLine();
        ServerLogs.Add(this, $"{program}, process {_process.Id}", ReadWarnings);
    }

    /// <summary>Whether a warning of it, since it was made, holds a text. They come after what they tell of.</summary>
    public bool HasWarnedOf(params string[] parts)
    {
        lock (_gate)
            return _warnings.Any(line => parts.All(part => line.Contains(part, StringComparison.Ordinal)));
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
        if (!_process!.WaitForExit(Waiting.Patience))
            Waiting.Fail("the process ends");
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
        ServerLogs.Remove(this);
        if (_process is not null)
            Kill();
    }

    private string[] ReadWarnings()
    {
        lock (_gate)
            return [.. _warnings];
    }

    private void Hear(string? line)
    {
        if (line is null)
            return;
        lock (_gate)
            _warnings.Add(line);
    }
}
