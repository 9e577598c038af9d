using System.Collections.Concurrent;
using System.ComponentModel;
using System.Diagnostics;

namespace Chorus.Tests;

/// <summary>Decides from the traits <c>Run=long</c> and <c>Needs=TOOL</c> whether a test runs.</summary>
/// <param name="variable">Reads the environment.</param>
/// <param name="hasTool">Whether the machine has a tool.</param>
internal sealed class TestNeeds(Func<string, string?> variable, Func<string, bool> hasTool)
{
    private readonly ConcurrentDictionary<string, bool> _tools = [];

    public static TestNeeds OfMachine { get; } = new(Environment.GetEnvironmentVariable, IsInstalled);

    /// <summary>Null if the test runs.</summary>
    public string? ReasonToSkip(params (string Name, string Value)[] traits)
    {
        if (traits.Contains(("Run", "long")) && variable("LONG_TESTS") != "1")
            return "takes long; LONG_TESTS=1 runs it";
        // In CI the test runs without its tool, and fails.
        if (variable("CI") == "true")
            return null;
        return traits.Where(trait => trait.Name == "Needs" && !_tools.GetOrAdd(trait.Value, hasTool))
            .Select(trait => $"needs {trait.Value}; scripts/test installs what it can").FirstOrDefault();
    }

    // It asks the same function as scripts/test, so that the two cannot disagree.
    private static bool IsInstalled(string tool)
    {
        string? root = AppContext.BaseDirectory;
        while (root is not null && !File.Exists(Path.Combine(root, "Chorus.slnx")))
            root = Path.GetDirectoryName(root);
        if (root is null || OperatingSystem.IsWindows())
            return false;
        const string Script = """root=$1 && . "$root/scripts/lib/tools.sh" && has "$2" """;
        try
        {
            using Process check = Process.Start("bash", ["-c", Script, "bash", root, tool]);
            check.WaitForExit();
            return check.ExitCode == 0;
        }
        catch (Win32Exception)
        {
            return false;
        }
    }
}
