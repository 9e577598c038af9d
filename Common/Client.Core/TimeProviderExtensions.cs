namespace Chorus.Common.Client;

/// <summary>Reads a <see cref="TimeProvider"/> in the unit of the client's deadlines.</summary>
internal static class TimeProviderExtensions
{
    /// <summary>Monotonic time in milliseconds.</summary>
    /// <remarks>Consumers ask for each message, so real time comes from the coarse clock, which is cheaper.</remarks>
    public static long NowMs(this TimeProvider time) =>
        time == TimeProvider.System ? Environment.TickCount64 : (long)time.GetElapsedTime(0).TotalMilliseconds;
}
