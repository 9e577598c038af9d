using Chorus.Common.Log;

namespace Chorus.Common.Storage;

/// <summary>
/// The file descriptors that incoming connections must leave for files, peers and the operator. There is one reserve
/// for all ports of a process. Thread-safe.
/// </summary>
/// <remarks>
/// The system always hands out the lowest free number. So the reserve is simply the highest numbers below the limit,
/// and a connection gets one of them only when all others are taken. Nothing needs to be counted, and descriptors that
/// libraries open are covered too. Windows has no such limit.
/// </remarks>
internal static class DescriptorReserve
{
    /// <summary>
    /// How many reserved descriptors each ZeroMQ and HTTP port may use. One more closes the oldest of them, so that a
    /// leak at that very port cannot shut out members, probes and the operator. Other ports use none.
    /// </summary>
    public const int PortShare = 16;

    /// <summary>What to do about a shortage.</summary>
    public const string Cure = "Find the program that leaks connections (ss -tnp), or raise the server's limit of open "
        + "files with ulimit -n or LimitNOFILE=";

    private const int FixedMax = 1_024;
    private const int Samples = 50;
    private const long SampleMs = 1_000;
    private const long RefusalMs = 30_000;

    private static long s_refusesUntilMs;
    private static long s_exhaustedUntilMs;
    private static long s_sampleAtMs;
    private static int s_openSamples;

    /// <summary>The limit of the process, which an operator may change while it runs.</summary>
    public static int Limit => (int)Math.Min(LibC.OpenFilesMax, int.MaxValue);

    /// <summary>How many message files may stay open.</summary>
    public static int MessageFilesMax => Limit > 4_096 ? Math.Min(Limit / 4, 32_768) : 32;

    /// <summary>How many descriptors lie outside the reserve.</summary>
    public static int Unreserved => OperatingSystem.IsWindows() ? int.MaxValue : First;

    /// <summary>Whether a connection was closed for the reserve within the last 30 seconds.</summary>
    public static bool HasRefused => Environment.TickCount64 < Volatile.Read(ref s_refusesUntilMs);

    /// <summary>Whether a thread waits for a descriptor, because even the reserve is used up.</summary>
    public static bool IsExhausted => Environment.TickCount64 < Volatile.Read(ref s_exhaustedUntilMs);

    /// <summary>
    /// The share of the other descriptors that was in use a moment ago. It is estimated from a sample, because a full
    /// listing is slow and needs a descriptor itself.
    /// </summary>
    public static double UsedShare
    {
        get
        {
            if (!OperatingSystem.IsWindows() && Environment.TickCount64 >= Volatile.Read(ref s_sampleAtMs))
            {
                Volatile.Write(ref s_sampleAtMs, Environment.TickCount64 + SampleMs);
                long last = First - 1;
                s_openSamples = Enumerable.Range(1, Samples).Count(i => LibC.IsOpen((int)(last * i / Samples)));
            }
            return (double)s_openSamples / Samples;
        }
    }

    private static int First => Limit - Math.Min(Limit / 4, FixedMax) - MessageFilesMax;

    /// <summary>Whether a descriptor belongs to the reserve.</summary>
    public static bool Contains(nint descriptor) => !OperatingSystem.IsWindows() && descriptor >= First;

    /// <summary>A connection was closed to keep the reserve.</summary>
    /// <returns>Whether it is the first for a while, and should be logged.</returns>
    public static bool NoteRefusal() =>
        Interlocked.Exchange(ref s_refusesUntilMs, Environment.TickCount64 + RefusalMs) <= Environment.TickCount64;

    /// <summary>A file could not be opened for lack of a descriptor.</summary>
    public static void NoteExhaustion() => Volatile.Write(ref s_exhaustedUntilMs, Environment.TickCount64 + SampleMs);
}
