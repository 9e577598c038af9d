using System.Formats.Tar;
using System.Text;
using Chorus.Common.Hosting;

namespace Chorus.Client.Cluster;

/// <summary>Runs shell commands on this machine, or on another one through ssh.</summary>
internal sealed class MachineShell
{
    // Runs the words that follow it as root.
    private const string AsRoot = """sh -c '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"' sh""";

    private static readonly TimeSpan ScriptTimeout = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan CopyTimeout = TimeSpan.FromMinutes(30);

    private readonly ExternalProgram _program;
    private readonly string[] _shell;
    private readonly string[] _prefix;
    private readonly string _name;

    /// <summary>Makes the shell of a machine.</summary>
    /// <param name="host">The machine; null for this one.</param>
    /// <param name="rsh">The program that reaches it, or a command line that begins with that program.</param>
    /// <param name="searchPath">Where to look for that program.</param>
    /// <param name="asRoot">Whether an account other than root must use sudo.</param>
    public MachineShell(ClusterHost? host, string rsh, string? searchPath, bool asRoot)
    {
        _name = host?.Host ?? "this machine";
        _prefix = asRoot ? [AsRoot] : [];
        _shell = host is null ? ["-s"] : [.. _prefix, "sh", "-s"];
        string[] command = host is null ? ["/bin/sh"] : [.. WordsOf(rsh), host.Host];
        _program = new([ExternalProgram.Find(command[0], searchPath) ?? command[0], .. command[1..]]);
    }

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

    /// <summary>Runs one of the <see cref="ProcessScripts"/>. Returns the lines of its result.</summary>
    /// <param name="script">What to run.</param>
    /// <param name="lineCount">How many lines the result must have; null for any number.</param>
    /// <param name="stop">Cancels it.</param>
    /// <param name="duration">How long the script itself may take.</param>
    /// <exception cref="ChorusException">The machine was not reached, or the script failed.</exception>
    public async Task<string[]> RunAsync(
        string script, int? lineCount, CancellationToken stop, TimeSpan duration = default)
    {
        // In braces, the shell reads all of the script before a command can read from the same input.
        ProgramResult result = await _program.RunAsync(
            _shell, Encoding.UTF8.GetBytes($"{{\n{script}\n}}\n"), ScriptTimeout + duration, stop)
            .ConfigureAwait(false);
        string[] lines =
        [
            .. from line in result.Output.Split('\n')
               let mark = line.IndexOf(ProcessScripts.Mark, StringComparison.Ordinal)
               where mark >= 0
               select line[(mark + ProcessScripts.Mark.Length)..],
        ];
        return result.IsOk && lines.Length == (lineCount ?? lines.Length) ? lines : throw Failure(result);
    }

    /// <summary>Runs a command on another machine, with an archive as its input.</summary>
    public async Task SendAsync(FileArchive files, string command, CancellationToken stop)
    {
        // The login shell of the machine need not be a POSIX shell.
        ProgramResult result = await _program.RunAsync(
            [.. _prefix, $"sh -c {ShellWords.Quote(command)}"], files.Bytes, CopyTimeout, stop).ConfigureAwait(false);
        if (!result.IsOk)
            throw Failure(result);
    }

    /// <summary>The same with a directory of any size, as an archive that is not compressed.</summary>
    public async Task SendAsync(string directory, string command, CancellationToken stop)
    {
        ProgramResult result = await _program.StreamAsync(
            [.. _prefix, $"sh -c {ShellWords.Quote(command)}"],
            (pipe, cancel) => TarFile.CreateFromDirectoryAsync(directory, pipe, includeBaseDirectory: false, cancel),
            Timeout.InfiniteTimeSpan, stop).ConfigureAwait(false);
        if (!result.IsOk)
            throw Failure(result);
    }

    // ssh reserves the exit code 255 for its own failures.
    private ChorusException Failure(ProgramResult result) => result.ExitCode is 255 or -1
        ? ChorusException.Failed("machine_unreachable", $"cannot reach {_name}: {result.Reason}")
        : ChorusException.Failed(
            "machine_failed", $"a command failed on {_name}: {(result.IsOk ? "it printed no result" : result.Reason)}",
            result.Error.Contains("sudo:", StringComparison.Ordinal)
                ? "Log in as root, or as a user who may run sudo without a password"
                : "");
}
