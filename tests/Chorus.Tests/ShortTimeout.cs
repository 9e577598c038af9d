namespace Chorus.Tests;

/// <summary>For calls that wait for their deadline, and tell what happened before it.</summary>
internal static class ShortTimeout
{
    private static readonly TimeSpan LongerThanAStall = TimeSpan.FromSeconds(6);

    /// <summary>Calls with a short time-out; where a stall has used that up, once more with a long one.</summary>
    /// <param name="seconds">Enough for a machine that does not stall.</param>
    /// <param name="call">Makes the call with the time-out that it is given.</param>
    /// <param name="wasEnough">Whether the call got as far as the test needs it to.</param>
    internal static async Task<T> RunAsync<T>(double seconds, Func<TimeSpan, Task<T>> call, Func<T, bool> wasEnough)
    {
        T result = await call(TimeSpan.FromSeconds(seconds));
        return wasEnough(result) ? result : await call(LongerThanAStall);
    }
}
