using System.Diagnostics;
using Chorus.Tests.Doors;

namespace Chorus.Tests.ClientProgram;

/// <summary>Client as a process that is started without a standard stream, or whose reader leaves.</summary>
[Collection(DoorServers.Collection)]
public sealed class ClosedStreamTests(DoorServers servers)
{
    [LinuxTheory]
    [InlineData("watch closed >&-", 1, "standard output is closed")]
    [InlineData("top | true", 0, "")]
    public async Task A_command_ends(string command, int code, string error)
    {
        (int actualCode, string actualError) = await RunAsync(command);

        Assert.Contains(error, actualError, StringComparison.Ordinal);
        Assert.Equal(code, actualCode);
    }

    // Only the native program can name the cause, because .NET's runtime does not start without that stream.
    [LinuxTheory]
    [InlineData("set closed <&-")]
    [InlineData("txn <&- >&- 2>&-")]
    public async Task A_command_without_standard_input_fails_and_writes_nothing(string command)
    {
        Assert.NotEqual(0, (await RunAsync(command)).Code);
        Assert.Contains("there is no key", (await RunAsync("get closed")).Error, StringComparison.Ordinal);
    }

    private async Task<(int Code, string Error)> RunAsync(string command)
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
        return (shell.ExitCode, await shell.StandardError.ReadToEndAsync());
    }
}
