using System.ComponentModel;
using System.Diagnostics;
using Chorus.Client.Commands;
using Chorus.Client.Locks;

namespace Chorus.Client.Work;

/// <summary>
/// Runs a user's command once for each job, several at a time. On Linux their processes do not outlive this one.
/// Thread-safe.
/// </summary>
internal sealed class JobProcesses : IDisposable
{
    private const int NoSuchFile = 2;
    private const int FileBeingWritten = 26;

    private static readonly TimeSpan RelayPatience = TimeSpan.FromSeconds(1);

    private readonly Terminal _terminal;
    private readonly string[] _words;
    private readonly Lock _gate = new();
    private readonly HashSet<int> _running = [];

    // The mark of each command begins with this, by which the guard finds them all.
    private readonly string _mark = $"CHORUS_WORK_{Guid.NewGuid():N}";
    private readonly CommandGuard? _guard;
    private long _startedCount;
    private bool _isDisposed;
    private volatile bool _hasStarted;

    /// <summary>Checks that the program exists, so that a worker without jobs also notices a typing error.</summary>
    public JobProcesses(Terminal terminal, string[] words)
    {
        _terminal = terminal;
        _words = words;
        if (IsMissing)
            throw IRunningCommand.NotStarted(words[0], new Win32Exception(NoSuchFile));
        try
        {
            _guard = OperatingSystem.IsLinux() ? new CommandGuard(_mark) : null;
        }
        catch (Win32Exception error)
        {
            throw IRunningCommand.NotStarted(CommandGuard.Shell, error);
        }
    }

    private bool IsMissing => !OperatingSystem.IsWindows() && !PlacesOf(_words[0]).Any(File.Exists);

    /// <summary>Runs the command.</summary>
    /// <param name="input">The file for its standard input.</param>
    /// <param name="variables">Added to its environment.</param>
    /// <param name="errors">Gets its standard error.</param>
    /// <param name="grace">The time between SIGTERM and SIGKILL.</param>
    /// <param name="end">Ends it with all its processes.</param>
    /// <returns>Its exit code; null if it was ended.</returns>
    /// <exception cref="Common.Hosting.ChorusException">It has never been possible to start it.</exception>
    /// <exception cref="IOException">It cannot be started now, perhaps because it is being replaced.</exception>
    public async Task<int?> RunAsync(
        string input, Dictionary<string, string> variables, ErrorTail errors, TimeSpan grace, CancellationToken end)
    {
        try
        {
            return await (_guard is null ? RunPortableAsync(input, variables, errors, end)
                : RunGuardedAsync(input, variables, errors, grace, end)).ConfigureAwait(false);
        }
        catch (Win32Exception error)
        {
            Exception failure = IRunningCommand.NotStarted(_words[0], error);
            bool mayPass = _hasStarted || IsMissing || error.NativeErrorCode == FileBeingWritten;
            throw mayPass ? new IOException(failure.Message, error) : failure;
        }
    }

    /// <summary>Kills the commands that still run. If none does, their background processes go on.</summary>
    public void Dispose()
    {
        lock (_gate)
        {
            if (_running.Count == 0)
                _guard?.Dismiss();
            _guard?.Dispose();
            _isDisposed = true;
        }
    }

    private IEnumerable<string> PlacesOf(string program)
    {
        string path = Environment.GetEnvironmentVariable("PATH") ?? "/bin:/usr/bin";
        string[] folders = program.Contains('/') ? [""] : path.Split(':');
        return folders.Select(folder => Path.Combine(_terminal.Folder, folder, program));
    }

    private async Task<int?> RunGuardedAsync(
        string input, Dictionary<string, string> variables, ErrorTail errors, TimeSpan grace, CancellationToken end)
    {
        string mark = $"{_mark}_{Interlocked.Increment(ref _startedCount)}_";
        variables[mark] = "1";
        using var pipe = new ErrorPipe();
        int id;
        lock (_gate)
        {
            ObjectDisposedException.ThrowIf(_isDisposed, this);
            id = LinuxProcess.Start(_words, _terminal.Folder, variables, input, pipe.Writer);
            _running.Add(id);
            _hasStarted = true;
            _guard!.Watch(_running);
        }
        var processes = new CommandProcesses(id, mark);
        Task<int> exit = Task.Factory.StartNew(
            () => LinuxProcess.Wait(id, isOnlyChild: false), CancellationToken.None, TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
        Task relay = Task.Factory.StartNew(
            () => pipe.Relay(exit, errors), CancellationToken.None, TaskCreationOptions.LongRunning,
            TaskScheduler.Default);
        await ((Task)exit).WaitAsync(end).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool isEnded = !exit.IsCompleted;
        if (isEnded)
        {
            processes.Send(LinuxProcess.Terminate);
            await ((Task)exit).WaitAsync(grace, CancellationToken.None)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            processes.Kill();
        }
        await relay.ConfigureAwait(false);
        int code = await exit.ConfigureAwait(false);
        Forget(id);
        return isEnded ? null : code;
    }

    private void Forget(int id)
    {
        lock (_gate)
        {
            _running.Remove(id);
            if (!_isDisposed)
                _guard!.Watch(_running);
            if (!LinuxProcess.IsInit)
                return;
            foreach (int orphan in CommandProcesses.EndedChildren().Except(_running))
                LinuxProcess.Reap(orphan);
        }
    }

    private async Task<int?> RunPortableAsync(
        string input, Dictionary<string, string> variables, ErrorTail errors, CancellationToken end)
    {
        string[] line = OperatingSystem.IsWindows() ? _words : [.. LinuxProcess.ThroughShell, .. _words];
        var start = new ProcessStartInfo(line[0], line[1..])
        {
            WorkingDirectory = _terminal.Folder,
            RedirectStandardInput = true,
            RedirectStandardError = true,
        };
        foreach ((string name, string value) in variables)
            start.Environment[name] = value;
        using Process process = Process.Start(start)!;
        _hasStarted = true;
        Task feeding = FeedAsync(process.StandardInput.BaseStream, input, end);
        Task relay = RelayAsync(process.StandardError.BaseStream, errors);
        await process.WaitForExitAsync(end).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool isEnded = !process.HasExited;
        if (isEnded)
            process.Kill(entireProcessTree: true);
        // A command need not read its input.
        await feeding.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        // Its background processes may keep the pipe open.
        await relay.WaitAsync(RelayPatience, CancellationToken.None)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return isEnded ? null : process.ExitCode;
    }

    private static async Task RelayAsync(Stream pipe, ErrorTail errors)
    {
        await using (pipe.ConfigureAwait(false))
        {
            byte[] buffer = new byte[4 << 10];
            for (int length; (length = await pipe.ReadAsync(buffer).ConfigureAwait(false)) > 0;)
                errors.Add(buffer.AsSpan(0, length));
        }
    }

    private static async Task FeedAsync(Stream pipe, string input, CancellationToken end)
    {
        byte[] value = await File.ReadAllBytesAsync(input, CancellationToken.None).ConfigureAwait(false);
        await using (pipe.ConfigureAwait(false))
            await pipe.WriteAsync(value, end).ConfigureAwait(false);
    }
}
