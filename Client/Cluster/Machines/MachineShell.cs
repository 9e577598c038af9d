using System.Text;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Calls the functions of a target's scripts, on this machine or on another one.</summary>
/// <remarks>Scripts and arguments travel on standard input, so no secret shows in a command line.</remarks>
/// <param name="context">The command.</param>
/// <param name="host">The machine; null for this one.</param>
/// <param name="rsh">The program that reaches it, or a command line that begins with that program.</param>
/// <param name="scripts">The names of the embedded scripts.</param>
internal sealed class MachineShell(LaunchContext context, ClusterHost? host, string rsh, params string[] scripts)
{
    // Begins each line of a result, because login scripts may print lines too.
    private const string Mark = "chorus: ";

    // Runs the words that follow it as root.
    private const string AsRoot = """sh -c '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"' sh""";

    private static readonly TimeSpan ScriptTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan CopyTimeout = TimeSpan.FromMinutes(30);

    /// <summary>Whether an account other than root must use sudo.</summary>
    public bool NeedsRoot { get; init; }

    public string Name => host?.Host ?? "this machine";

    /// <summary>The words of the option -rsh.</summary>
    public static string[] WordsOf(string rsh)
    {
        try
        {
            return File.Exists(rsh) ? [rsh]
                : ShellWords.Split(rsh) is [var words] ? [.. words]
                : throw new FormatException("it must be one command");
        }
        catch (FormatException error)
        {
            throw ChorusException.Usage($"-rsh: {error.Message}");
        }
    }

    /// <summary>Calls a function, and returns the lines of its result.</summary>
    /// <param name="call">Its name and its arguments.</param>
    /// <param name="duration">How long the function itself may take.</param>
    /// <exception cref="ChorusException">The machine was not reached, or the function failed.</exception>
    public Task<string[]> CallAsync(IEnumerable<string> call, TimeSpan duration = default) => RunAsync(
        program => program.RunAsync(["-s"], ScriptOf(call), ScriptTimeout + duration, context.Stop));

    /// <summary>
    /// Calls a function that deletes a path, even after Ctrl-C. A failure is only a warning, so that it does not hide
    /// the outcome of the command.
    /// </summary>
    public async Task CleanUpAsync(string function, string path)
    {
        var shell = new MachineShell(context with { Stop = default }, host, rsh, scripts) { NeedsRoot = NeedsRoot };
        try
        {
            await shell.CallAsync([function, path]).ConfigureAwait(false);
        }
        catch (ChorusException error)
        {
            context.Warn($"{error.Message}. Delete {path} there");
        }
    }

    /// <summary>Calls a function on another machine, with an archive as its input.</summary>
    public Task<string[]> SendAsync(IEnumerable<string> call, FileArchive files) =>
        SendAsync(call, (pipe, stop) => pipe.WriteAsync(files.Bytes, stop).AsTask(), CopyTimeout);

    /// <summary>The same with input of any size.</summary>
    public Task<string[]> SendAsync(
        IEnumerable<string> call, Func<Stream, CancellationToken, Task> input, TimeSpan timeout)
    {
        byte[] script = ScriptOf(call);
        async Task WriteAsync(Stream pipe, CancellationToken stop)
        {
            await pipe.WriteAsync(script, stop).ConfigureAwait(false);
            await input(pipe, stop).ConfigureAwait(false);
        }
        // A shell would read beyond the script's end. The login shell of the machine need not be a POSIX shell.
        string command = $"""-c 'eval "$(dd bs=1 count={script.Length} 2>/dev/null)"'""";
        return RunAsync(program => program.StreamAsync([command], WriteAsync, timeout, context.Stop));
    }

    // In braces, the shell reads all of the script before a command can read from the same input. The last line of
    // the result shows that a shell has run it.
    private byte[] ScriptOf(IEnumerable<string> call) => Encoding.UTF8.GetBytes(
        $"{{\n{string.Concat(scripts.Select(EmbeddedFile.Read))}{ShellWords.Join(call)} && say end\n}}\n");

    private async Task<string[]> RunAsync(Func<ExternalProgram, Task<ProgramResult>> run)
    {
        ProgramResult result = await ReachAsync(run).ConfigureAwait(false);
        string[] lines =
        [
            .. from line in result.Output.Split('\n')
               let mark = line.IndexOf(Mark, StringComparison.Ordinal)
               where mark >= 0
               select line[(mark + Mark.Length)..],
        ];
        return result.IsOk && lines is [.., "end"] ? lines[..^1] : throw Failure(result);
    }

    private Task<ProgramResult> ReachAsync(Func<ExternalProgram, Task<ProgramResult>> run)
    {
        if (host is null)
            return run(new ExternalProgram(["/bin/sh"]));
        string[] words = WordsOf(rsh);
        words[0] = ExternalProgram.Find(words[0], context.SearchPath) ?? words[0];
        string[] shell = NeedsRoot ? [AsRoot, "sh"] : ["sh"];
        return context.Connections.CallAsync(
            words, host.Host, ssh => run(new ExternalProgram([.. ssh.Command, .. shell])), context.Stop);
    }

    // ssh reserves the exit code 255 for its own failures.
    private ChorusException Failure(ProgramResult result) => result.ExitCode is 255 or -1
        ? ChorusException.Failed("machine_unreachable", $"cannot reach {Name}: {result.Reason}")
        : ChorusException.Failed(
            "machine_failed", $"a command failed on {Name}: {(result.IsOk ? "it printed no result" : result.Reason)}",
            result.Error.Contains("sudo:", StringComparison.Ordinal)
                ? "Log in as root, or as a user who may run sudo without a password"
                : "");
}
