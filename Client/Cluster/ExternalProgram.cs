using System.ComponentModel;
using System.Diagnostics;
using System.Text;

namespace Chorus.Client.Cluster;

/// <summary>How a program ended. A program that did not start or timed out has the exit code -1.</summary>
internal sealed record ProgramResult(int ExitCode, string Output, string Error)
{
    private const int LinesShown = 5;

    public bool IsOk => ExitCode == 0;

    /// <summary>The reason for a failure, in one line.</summary>
    public string Reason => Error.Trim().Length > 0 ? LastLines(Error) : $"exit code {ExitCode}";

    /// <summary>The end of a program's output, in one line and without control characters.</summary>
    public static string LastLines(string text) => string.Concat(string
        .Join(" | ", text.Split('\n', StringSplitOptions.RemoveEmptyEntries | StringSplitOptions.TrimEntries)
            .TakeLast(LinesShown))
        .Select(letter => char.IsControl(letter) ? ' ' : letter));
}

/// <summary>Runs sh, ssh or kubectl, without a shell in between.</summary>
/// <param name="Command">The program and its first arguments.</param>
internal sealed record ExternalProgram(IReadOnlyList<string> Command)
{
    // A master connection of ssh outlives the command and keeps its pipes open.
    private static readonly TimeSpan DrainTime = TimeSpan.FromSeconds(5);

    /// <summary>Changes to the environment; null removes a variable.</summary>
    public IReadOnlyDictionary<string, string?> Variables { get; init; } = new Dictionary<string, string?>();

    /// <summary>The full path of a program on a search path; null if it is not there.</summary>
    public static string? Find(string name, string? searchPath) =>
        FindIn((searchPath ?? "").Split(Path.PathSeparator, StringSplitOptions.RemoveEmptyEntries), name);

    public static string? FindIn(IEnumerable<string> folders, string name) => folders
        .Select(folder => Path.GetFullPath(Path.Combine(folder, OperatingSystem.IsWindows() ? name + ".exe" : name)))
        .FirstOrDefault(File.Exists);

    public Task<ProgramResult> RunAsync(
        IEnumerable<string> arguments, ReadOnlyMemory<byte> input, TimeSpan timeout, CancellationToken stop)
    {
        // A program need not read its input.
        async Task OfferAsync(Stream pipe, CancellationToken cancel) =>
            await pipe.WriteAsync(input, cancel).AsTask().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return StreamAsync(arguments, OfferAsync, timeout, stop);
    }

    /// <summary>Runs the program while a function writes its input. It has failed if that function throws.</summary>
    public async Task<ProgramResult> StreamAsync(
        IEnumerable<string> arguments, Func<Stream, CancellationToken, Task> input, TimeSpan timeout,
        CancellationToken stop)
    {
        stop.ThrowIfCancellationRequested();
        var start = new ProcessStartInfo(Command[0], Command.Skip(1).Concat(arguments))
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        foreach ((string name, string? value) in Variables)
        {
            if (value is null)
                start.Environment.Remove(name);
            else
                start.Environment[name] = value;
        }
        using var process = new Process { StartInfo = start };
        try
        {
            process.Start();
        }
        catch (Win32Exception error)
        {
            return new(-1, "", $"cannot run {Command[0]}: {new Win32Exception(error.NativeErrorCode).Message}");
        }
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(stop);
        deadline.CancelAfter(timeout);
        StringBuilder output = new(), errors = new();
        Task writing = WriteAsync(process.StandardInput.BaseStream, input, deadline.Token);
        Task pipes = Task.WhenAll(
            writing,
            ReadAsync(process.StandardOutput, output, deadline.Token),
            ReadAsync(process.StandardError, errors, deadline.Token));
        await process.WaitForExitAsync(deadline.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        bool hasExited = process.HasExited;
        if (!hasExited)
            process.Kill();
        deadline.CancelAfter(DrainTime);
        await pipes.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        stop.ThrowIfCancellationRequested();
        // tar takes an archive that ends between two files for complete.
        if (hasExited && process.ExitCode == 0 && writing.Exception?.InnerException is { } unwritten)
            return new(1, "", unwritten.Message);
        return hasExited
            ? new(process.ExitCode, output.ToString(), errors.ToString())
            : new(-1, "", $"{Path.GetFileName(Command[0])} timed out after {timeout.TotalSeconds:0} s");
    }

    private static async Task WriteAsync(
        Stream pipe, Func<Stream, CancellationToken, Task> input, CancellationToken stop)
    {
        await using (pipe)
            await input(pipe, stop).ConfigureAwait(false);
    }

    private static async Task ReadAsync(StreamReader pipe, StringBuilder text, CancellationToken stop)
    {
        using (pipe)
        {
            while (await pipe.ReadLineAsync(stop).ConfigureAwait(false) is { } line)
                text.Append(line).Append('\n');
        }
    }
}
