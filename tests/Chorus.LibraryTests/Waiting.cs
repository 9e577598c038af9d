using System.Diagnostics;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Tests;

internal static class Waiting
{
    internal const int PatienceMs = 60_000;

    internal static readonly TimeSpan Patience = TimeSpan.FromMilliseconds(PatienceMs);

    /// <summary>For a client of a running server. On a busy machine its first response can take over 5 s.</summary>
    internal static ChorusClientOptions PatientOptions(string server) =>
        new() { Servers = [server], Timeout = Patience };

    /// <summary>Tests a cheap condition every millisecond, so that it may also drive what it waits for.</summary>
    internal static void Until(Func<bool> condition, string what)
    {
        if (!SpinWait.SpinUntil(condition, Patience))
            Fail(what);
    }

    /// <summary>Ends a wait, and shows what the test's servers have logged last.</summary>
    internal static void Fail(string what) => Assert.Fail($"waited in vain for: {what}{ServerLogs.Tails()}");

    /// <summary>For a condition that asks a server.</summary>
    internal static void Poll(Func<bool> condition, string what)
    {
        for (var waited = Stopwatch.StartNew(); !condition(); Thread.Sleep(PauseMs(waited)))
        {
            if (waited.Elapsed >= Patience)
                Fail(what);
        }
    }

    internal static Task UntilAsync(Func<Task<bool>> condition, string what) => UntilAsync(condition, () => what);

    /// <summary>Waits until the status of the replica at an address is as it should be, and returns it.</summary>
    internal static async Task<Status> UntilStatusAsync(
        this ChorusClient client, string address, Func<Status, bool> condition, string what)
    {
        Status? status = null;
        await UntilAsync(
            async () => (status = await client.StatusAsync(address)) is not null && condition(status),
            () => $"{what}: {status}");
        return status!;
    }

    private static async Task UntilAsync(Func<Task<bool>> condition, Func<string> what)
    {
        for (var waited = Stopwatch.StartNew(); ; await Task.Delay(PauseMs(waited)))
        {
            // A result from before a stall of this process must not decide.
            bool isLast = waited.Elapsed > Patience;
            if (await condition())
                return;
            if (isLast)
                Fail(what());
        }
    }

    // Polls take the processor from the servers that they wait for, so they get rarer as the wait goes on.
    private static int PauseMs(Stopwatch waited) => (int)Math.Clamp(waited.ElapsedMilliseconds / 8, 1, 25);
}
