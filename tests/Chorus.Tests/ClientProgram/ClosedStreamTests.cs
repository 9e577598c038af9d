using System.Diagnostics;
using Chorus.Tests.Doors;

namespace Chorus.Tests.ClientProgram;

/// <summary>Client as a process that is started without a standard stream, or whose reader leaves.</summary>
[Collection(DoorServers.Collection)]
public sealed class ClosedStreamTests(DoorServers servers)
{
    [LinuxTheory]
    [InlineData("set closed <&-", 1, "standard input is closed")]
    [InlineData("txn <&- >&- 2>&-", 1, "")]
    [InlineData("watch closed >&-", 1, "standard output is closed")]
    [InlineData("top | true", 0, "")]
    public async Task A_command_ends(string command, int code, string error)
    {
        string client = Path.Combine(AppContext.BaseDirectory, "Client.dll");
        string[] arguments = ["-o", "pipefail", "-c", $"dotnet \"$0\" {command}", client];
        using Process shell = Process.Start(new ProcessStartInfo("bash", arguments)
        {
            RedirectStandardError = true,
            Environment = { ["CHORUS_SERVERS"] = servers.ClientAddress },
        })!;
        try
        {
            await shell.WaitForExitAsync().WaitAsync(TimeSpan.FromMinutes(1));
        }
        finally
        {
            shell.Kill(entireProcessTree: true);
        }
        Assert.Contains(error, await shell.StandardError.ReadToEndAsync(), StringComparison.Ordinal);
        Assert.Equal(code, shell.ExitCode);
    }
}
