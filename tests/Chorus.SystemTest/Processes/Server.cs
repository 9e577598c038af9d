using System.Diagnostics;
using System.Runtime.InteropServices;

namespace Chorus.SystemTest;

/// <summary>A server process that can be restarted. An exit that the test did not expect fails the run.</summary>
internal sealed class Server(Run run, Programs programs, string name, string program, long heapBytes)
{
    private const int Terminate = 15;

    private static readonly (int Stop, int Continue) Signals = OperatingSystem.IsLinux() ? (19, 18) : (17, 19);

    private Process? _process;
    private Task _ended = Task.CompletedTask;
    private volatile bool _mayExit;
    private long _outputStart;

    public string Name => name;

    public bool IsRunning => !_ended.IsCompleted;

    public int Id => _process!.Id;

    public int ExitCode => _process!.ExitCode;

    /// <summary>What the last process has written to standard output, once it has ended.</summary>
    public Task<string> Text { get; private set; } = Task.FromResult("");

    /// <summary>What the last process has written to standard error.</summary>
    public string Output => ReadOutput(_outputStart);

    /// <summary>The same for all its processes.</summary>
    public string WholeOutput => ReadOutput(0);

    private string OutputFile => Path.Combine(run.Folder, $"{name}.out");

    public void Start(IEnumerable<string> arguments, bool mayExit = false)
    {
        Run.Expect(!IsRunning, $"the test starts {name} twice");
        _mayExit = mayExit;
        var file = new FileStream(OutputFile, FileMode.Append, FileAccess.Write, FileShare.ReadWrite, bufferSize: 0);
        _outputStart = file.Position;
        Process process = _process = programs.Network is { } network && network.AddressOf(name) is not null
            ? programs.Start("env", [.. network.Enter(name), programs.PathOf(program), .. arguments], heapBytes)
            : programs.Start(programs.PathOf(program), arguments, heapBytes);
        Text = process.StandardOutput.ReadToEndAsync();
        _ended = run.Spawn(name, async () =>
        {
            await using (file)
                await process.StandardError.BaseStream.CopyToAsync(file);
            await process.WaitForExitAsync();
            Run.Expect(_mayExit, $"ended with exit code {process.ExitCode}:\n{Tail()}", Run.Failed);
        });
    }

    public void AllowExit() => _mayExit = true;

    public Task KillAsync()
    {
        AllowExit();
        _process?.Kill();
        return _ended;
    }

    public async Task StopAsync(int exitCode = 0)
    {
        AllowExit();
        Signal(Terminate);
        await run.UntilAsync($"{name} stops at SIGTERM", () => !IsRunning);
        Run.Expect(ExitCode == exitCode, $"{name} ended with exit code {ExitCode} at SIGTERM:\n{Tail()}", Run.Failed);
    }

    public void Freeze() => Signal(Signals.Stop);

    public void Thaw() => Signal(Signals.Continue);

    public static void Freeze(int process) => _ = Kill(process, Signals.Stop);

    public static void Thaw(int process) => _ = Kill(process, Signals.Continue);

    public string Tail() => string.Join('\n', Output.Split('\n').TakeLast(12));

    private string ReadOutput(long position)
    {
        using var file = new FileStream(OutputFile, FileMode.Open, FileAccess.Read, FileShare.ReadWrite);
        file.Position = position;
        return new StreamReader(file).ReadToEnd();
    }

    private void Signal(int signal) => _ = Kill(_process!.Id, signal);

    [DllImport("libc", EntryPoint = "kill")]
    private static extern int Kill(int process, int signal);
}
