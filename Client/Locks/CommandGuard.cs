using System.Diagnostics;

namespace Chorus.Client.Locks;

/// <summary>
/// A shell beside the command, in the same process group. It kills the command's processes if this process is killed,
/// and it tells which signals went to the whole group.
/// </summary>
internal sealed class CommandGuard : IDisposable
{
    public const string Shell = "/bin/sh";

    // Only built-in commands, so that it needs neither PATH nor another program. $1 is the mark in the command's
    // environment. A trap interrupts read, which must not pass for the end of the input. Bash then keeps
    // the previous verb.
    internal const string Script = """
        exec 2>/dev/null
        mark=$1
        trap '' PIPE TSTP
        for signal in 1 2 3 10 12 15; do trap "caught=\"\$caught $signal\"; interrupted=1" $signal; done
        while interrupted= verb=; read -r verb ids || [ -n "$interrupted" ]; do
          case $verb in
            signals) echo "$caught"; caught= ;;
            watch) found=$ids ;;
            leave) exit ;;
          esac
        done
        trap '' 1 2 3 10 12 15

        describe() {
          read -r stat <"/proc/$1/stat" || return
          set -- ${stat##*) }
          parent=$2 started=${20}
        }
        is_marked() {
          while read -r line || [ -n "$line" ]; do
            case $line in *"$mark"*) return 0 ;; esac
          done <"/proc/$1/environ"
          return 1
        }
        describe $$
        since=$started
        kill -s STOP $found
        for round in 1 2 3 4 5 6 7 8; do
          before=$found
          for folder in /proc/[0-9]*; do
            id=${folder#/proc/}
            describe "$id" && [ "$started" -ge "$since" ] || continue
            case " $found " in
              *" $id "*) continue ;;
              *" $parent "*) ;;
              *) is_marked "$id" || continue ;;
            esac
            kill -s STOP "$id"
            found="$found $id"
          done
          [ "$found" = "$before" ] && break
        done
        kill -s KILL $found
        """;

    private readonly Process _shell;
    private readonly HashSet<string> _caught = [];

    /// <summary>Returns once the shell has set its traps.</summary>
    public CommandGuard(string mark)
    {
        var start = new ProcessStartInfo(Shell, ["-c", Script, "lock-guard", mark])
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
        };
        start.Environment.Clear();
        _shell = Process.Start(start)!;
        ForgetSignals();
    }

    /// <summary>Names the processes that are known to be the command's, in place of those named before.</summary>
    public void Watch(IEnumerable<int> ids) => Tell($"watch {string.Join(' ', ids)}");

    /// <summary>Whether the guard has got this signal, too, since the last question about it.</summary>
    public bool HasCaught(int signal)
    {
        ReadSignals();
        return _caught.Remove($"{signal}");
    }

    /// <summary>Whether <see cref="HasCaught"/> would be true of any of these.</summary>
    public bool HasCaughtAny(int[] signals)
    {
        ReadSignals();
        return signals.Any(signal => _caught.Contains($"{signal}"));
    }

    public void ForgetSignals()
    {
        ReadSignals();
        _caught.Clear();
    }

    /// <summary>Lets the guard end without killing anything.</summary>
    public void Dismiss() => Tell("leave");

    public void Dispose()
    {
        _shell.StandardInput.BaseStream.Dispose();
        _shell.StandardOutput.Dispose();
        _shell.Dispose();
    }

    private void ReadSignals()
    {
        Tell("signals");
        _caught.UnionWith(_shell.StandardOutput.ReadLine()?.Split(' ') ?? []);
    }

    private void Tell(string line)
    {
        try
        {
            _shell.StandardInput.WriteLine(line);
        }
        catch (IOException)
        {
            // The guard was killed. This process can still end the command.
        }
    }
}
