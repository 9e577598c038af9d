using System.Diagnostics;

namespace Chorus.Common.Messaging;

/// <summary>
/// The ports where sockets of NetMQ listened until a moment ago. NetMQ closes them later, on threads of its own;
/// whoever listens there again waits for that. A port that somebody else has is refused at once. Thread-safe.
/// </summary>
internal static class ClosingPorts
{
    private const int WaitMs = 10;

    // Seen: up to a third of a second.
    private static readonly TimeSpan WaitMax = TimeSpan.FromSeconds(3);

    private static readonly Dictionary<string, long> ClosedTimestamps = [];

    /// <summary>Notes that an address is being closed.</summary>
    internal static void Add(string address)
    {
        lock (ClosedTimestamps)
        {
            foreach ((string port, long timestamp) in ClosedTimestamps)
            {
                if (Stopwatch.GetElapsedTime(timestamp) > WaitMax)
                    ClosedTimestamps.Remove(port);
            }

            ClosedTimestamps[PortOf(address)] = Stopwatch.GetTimestamp();
        }
    }

    /// <summary>Waits a little if the address is in use because it is still being closed.</summary>
    /// <param name="address">Where to listen.</param>
    /// <param name="startTimestamp">Since when this is tried.</param>
    /// <returns>Whether to try again.</returns>
    internal static bool IsWorthWaiting(string address, long startTimestamp)
    {
        lock (ClosedTimestamps)
        {
            if (!ClosedTimestamps.TryGetValue(PortOf(address), out long closed)
                || Stopwatch.GetElapsedTime(closed) > WaitMax || Stopwatch.GetElapsedTime(startTimestamp) > WaitMax)
            {
                return false;
            }
        }

        Thread.Sleep(WaitMs);
        return true;
    }

    private static string PortOf(string address) => address[(address.LastIndexOf(':') + 1)..];
}
