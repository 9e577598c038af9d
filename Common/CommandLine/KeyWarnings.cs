using Chorus.Common.Messaging;

namespace Chorus.Common.Hosting;

/// <summary>Lets a command that has no log name a wrong keyring at once, while it keeps trying.</summary>
internal static class KeyWarnings
{
    // Most commands end at a final fault by themselves, and say the same in their error.
    private static readonly TimeSpan FinalDelay = TimeSpan.FromMilliseconds(400);

    private static int _isPrinted;

    /// <summary>Prints the first fault of this process to standard error.</summary>
    public static void Enable() => ZmqContext.UnloggedKeyFault = fault =>
    {
        if (Interlocked.Exchange(ref _isPrinted, 1) == 0)
            _ = PrintAsync(fault);
    };

    /// <summary>For a command that expects refusals.</summary>
    public static void Disable() => ZmqContext.UnloggedKeyFault = null;

    private static async Task PrintAsync(KeyFault fault)
    {
        if (fault.IsFinal)
            await Task.Delay(FinalDelay).ConfigureAwait(false);
        await Console.Error.WriteLineAsync($"warning: {fault.Message}. {fault.Cure}.").ConfigureAwait(false);
    }
}
