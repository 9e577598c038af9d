using System.Diagnostics;

namespace Chorus.Simulation.Commands;

/// <summary>Runs the simulator in another process.</summary>
internal static class ChildSimulator
{
    /// <summary>Passes on each line of its output, and returns its exit code.</summary>
    public static int Run(IEnumerable<string> arguments, Action<string> onLine)
    {
        ProcessStartInfo start = new("dotnet", [typeof(ChildSimulator).Assembly.Location, .. arguments])
        {
            RedirectStandardOutput = true,
        };
        using Process child = Process.Start(start)!;
        while (child.StandardOutput.ReadLine() is { } line)
            onLine(line);
        child.WaitForExit();
        return child.ExitCode;
    }
}
