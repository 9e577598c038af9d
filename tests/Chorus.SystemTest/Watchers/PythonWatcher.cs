using System.Diagnostics;
using System.Text.RegularExpressions;

namespace Chorus.SystemTest;

/// <summary><c>examples/changes.py</c>, at another replica after each outage.</summary>
internal sealed class PythonWatcher(Run run, World world, string python) : ProgramWatcher(run, world, "changes.py")
{
    private readonly Random _random = run.RandomFor("changes.py");
    private readonly string _script = Path.Combine(run.Root, "examples", "changes.py");

    protected override Process Start() => World.Programs.Start(
        python, ["-B", _script, World.Kv.Nodes[_random.Next(3)].Transfer, "--follow", "--after", Cursor!]);

    protected override void Take(string line)
    {
        if (Regex.Match(line, $@"^\d+ b'({Store.Prefix}[^']*)' (?:b'(.*)'|(is gone)|may have)") is not
            { Success: true, Groups: var parts })
            return;
        if (parts[2].Success || parts[3].Success)
            Mirror.Change(parts[1].Value, parts[2].Success ? parts[2].Value : null);
        else
            Mirror.Doubt(parts[1].Value);
    }

    protected override Ending Ended(int exitCode, string errors)
    {
        Run.Expect(!errors.Contains("Traceback"), errors);
        Cursor = Regex.Match(errors, @"--after (\S+)").Groups[1].Value;
        return errors.Contains("belongs to cluster") ? Ending.OtherLog
            : errors.Contains("no longer there") ? Ending.Gap
            : Ending.Outage;
    }
}
