namespace Chorus.Client.Cluster;

/// <summary>
/// The POSIX shell scripts that control a server on its machine. A server with the data directory DATA has its process
/// id in DATA.pid and its output in DATA.log.
/// </summary>
internal static class ProcessScripts
{
    /// <summary>Begins each line of a result, because login scripts may print lines too.</summary>
    public const string Mark = "chorus: ";

    public const string Stopped = "stopped";

    /// <summary>Like <see cref="Stopped"/>, and there is no data directory either.</summary>
    public const string Absent = "absent";

    public const string Done = "done";

    /// <summary>How long a server may take to stop before it is killed, and then to disappear.</summary>
    public const int StopSeconds = 60;

    // The system reuses process ids, so the process must also write to the log or name the data directory. Both are
    // compared as files, because a folder can have several paths.
    private const string Mine = """
        mine() {
          pid=$(cat "$1.pid" 2>/dev/null)
          case $pid in '' | *[!0-9]*) return 1 ;; esac
          if [ -d /proc/self/fd ]; then
            [ "/proc/$pid/fd/1" -ef "$1.log" ] && return 0
            line=$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")
          else
            command -v ps >/dev/null || { echo 'ps is not installed' >&2; exit 1; }
            line=$(ps -ww -o args= -p "$pid")
          fi
          named=$(printf '%s\n' "$line" |
            sed -n -e 's/.* -data \(.*\) -port .*/\1/p' -e 's/.* -logfolder \(.*\) -join .*/\1/p')
          [ "$named" = "$1" ] || [ "$named" -ef "$1" ]
        }
        """;

    /// <summary>Prints for each data directory the process id, <see cref="Stopped"/> or <see cref="Absent"/>.</summary>
    public static string Probe(IEnumerable<string> data) => $"""
        {Mine}
        for data in {ShellWords.Join(data)}; do
          if mine "$data"; then echo "{Mark}$pid"
          elif [ -d "$data" ]; then echo "{Mark}{Stopped}"
          else echo "{Mark}{Absent}"; fi
        done
        """;

    /// <summary>Starts a server unless it runs. It outlives the shell.</summary>
    public static string Start(string data, IEnumerable<string> command) => $$"""
        {{Mine}}
        data={{ShellWords.Quote(data)}}
        if ! mine "$data"; then
          mkdir -p "$(dirname "$data")" && touch "$data.log" "$data.pid" || exit 1
          { nohup {{ShellWords.Join(command)}} & } >>"$data.log" 2>&1 </dev/null
          echo $! >"$data.pid" || { kill -KILL $!; exit 1; }
          [ -d /proc/self/fd ] || sleep 1
        fi
        echo "{{Mark}}{{Done}}"
        """;

    /// <summary>Signals a server and waits for its end. Prints <see cref="Stopped"/> if it did not run.</summary>
    // Locks and ports are free only after the last thread has ended.
    public static string Stop(string data, string signal) => $$"""
        {{Mine}}
        data={{ShellWords.Quote(data)}}
        mine "$data" || { echo "{{Mark}}{{Stopped}}"; exit; }
        target=$pid
        kill -{{signal}} "$target" || ! mine "$data" || exit 1
        left={{StopSeconds * 10}}
        while { mine "$data" && [ "$pid" = "$target" ]; } || [ "$(ls "/proc/$target/task" 2>/dev/null | wc -l)" -gt 1 ]
        do
          left=$((left - 1))
          [ "$left" -ne 0 ] || ! mine "$data" || kill -KILL "$target"
          [ "$left" -gt -{{StopSeconds * 10}} ] || { echo "process $target does not end" >&2; exit 1; }
          sleep 0.1
        done
        mine "$data" || rm -f "$data.pid"
        echo "{{Mark}}{{Done}}"
        """;

    /// <summary>Runs a command that fills a data directory. Prints its output, and then its exit code.</summary>
    public static string Fill(string data, IEnumerable<string> command) => $$"""
        data={{ShellWords.Quote(data)}}
        mkdir -p "$(dirname "$data")" || exit 1
        if [ -g "$(dirname "$data")" ]; then mode=750; else mode=700; fi
        [ -d "$data" ] || mkdir -m "$mode" "$data" || exit 1
        { {{ShellWords.Join(command)}} 2>&1 </dev/null; echo $?; } | tee "$data.restore.log" | sed 's/^/{{Mark}}/'
        rmdir "$data" 2>/dev/null || true
        """;

    /// <summary>Fails unless a program can run.</summary>
    public static string TryOut(string program) => $"""
        {ShellWords.Quote(program)} -version >/dev/null && echo "{Mark}{Done}"
        """;

    public static string Rename(string data, string suffix) => $"""
        data={ShellWords.Quote(data)}
        [ -d "$data" ] || exec echo "{Mark}{Absent}"
        mv "$data" "$data{suffix}" && echo "{Mark}{Done}"
        """;

    /// <summary>Prints the last lines of a file; nothing if it does not exist.</summary>
    public static string Tail(string file) =>
        $"tail -n 5 {ShellWords.Quote(file)} 2>/dev/null | sed 's/^/{Mark}/'";
}
