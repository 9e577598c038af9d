using System.Runtime.Versioning;

namespace Chorus.Tests.ClientProgram;

/// <summary>A stand-in for ssh that notes each call of the launch tool, and gives a set response.</summary>
[UnsupportedOSPlatform("windows")]
internal sealed class CannedMachines
{
    // A response is a file whose name is the machine and the first one or two words of the call.
    private const string Script = """
        #!/bin/sh
        cd "$(dirname "$0")" || exit 1
        [ ! -e "$1.down" ] || { echo 'No route to host' >&2; exit 255; }
        export LC_ALL=C
        call=$(sed -n "/^'[a-z_]*'/,\$p" | sed '/ && say end$/,$!b; s/ && say end$//; t; d' | tr -d "'" | tr '\n' ' ')
        printf '%s\n' "$1 $call" >>calls
        set -f -- "$1" $call
        for file in "$1.$2.${3##*/}" "$1.$2" "$2"; do
          [ ! -e "$file" ] || { sed 's/^/chorus: /' "$file"; break; }
        done
        echo 'chorus: end'

        """;

    private readonly string _folder;

    public CannedMachines(string folder)
    {
        _folder = Directory.CreateDirectory(folder).FullName;
        File.WriteAllText(Rsh, Script);
        File.SetUnixFileMode(Rsh, UnixFileMode.UserRead | UnixFileMode.UserExecute);
        File.WriteAllText(PathOf("calls"), "");
        Respond("probe", "stopped", "stopped");
        Respond("look_at_programs", "fingerprint", "yes");
        Respond("try_flags_with", "0");
    }

    public string Rsh => PathOf("rsh");

    /// <summary>Sets the result of a function, as in <c>probe</c>, <c>a.probe</c> or <c>a.probe.node0</c>.</summary>
    public void Respond(string call, params string[] lines) => File.WriteAllLines(PathOf(call), lines);

    public void SwitchOff(string host) => File.WriteAllText(PathOf($"{host}.down"), "");

    /// <summary>The calls of a function, each with its machine in front.</summary>
    public string[] CallsOf(string function) =>
        [.. File.ReadLines(PathOf("calls")).Where(line => line.Split(' ')[1] == function).Order()];

    public string MachinesThatGot(string function) =>
        string.Join(' ', CallsOf(function).Select(call => call.Split(' ')[0]).Distinct());

    private string PathOf(string name) => Path.Combine(_folder, name);
}
