using Chorus.Common.Storage;

namespace Chorus.Common.Metrics;

/// <summary>
/// How many HTTP requests may stay open, and how many do. The HTTP server changes it under its own lock; metrics and
/// findings read it from any thread.
/// </summary>
/// <param name="memoryBytes">The heap limit.</param>
/// <param name="descriptors">How many file descriptors connections may take.</param>
internal sealed class StreamUsage(long memoryBytes, long descriptors)
{
    // A stream whose client does not read holds some tens of KiB.
    private const int StreamBytes = 96 << 10;
    private const long RefusalMs = 30_000;

    // This many are admitted whatever the limit of open files, which an operator may also raise later. If the
    // descriptors run out first, DescriptorReserve protects the server.
    private const int AlwaysAdmitted = 9_000;

    private readonly long _maxByMemory = memoryBytes / StreamBytes;

    // The rest is for workers, short requests and the other ports.
    private readonly long _maxByDescriptors = Math.Max(AlwaysAdmitted, descriptors * 7 / 8);
    private long _refusesUntilMs;

    /// <summary>Shared by all HTTP addresses of this process.</summary>
    public static StreamUsage Process { get; } = new(MemoryBudget.LimitBytes, DescriptorReserve.Unreserved);

    public int StreamsMax => (int)Math.Min(_maxByMemory, _maxByDescriptors);

    /// <summary>Requests with tickets come from the public, and must leave room for the others.</summary>
    public int TicketsMax => (int)(StreamsMax * 3L / 4);

    public int Streams { get; set; }

    /// <summary>Those of <see cref="Streams"/> that have a ticket.</summary>
    public int Tickets { get; set; }

    /// <summary>The streams that were refused at a limit, or closed for another one.</summary>
    public long Refusals { get; private set; }

    /// <summary>Whether a caller was shut out within the last 30 seconds.</summary>
    public bool HasRefused => Environment.TickCount64 < Volatile.Read(ref _refusesUntilMs);

    /// <summary>The used share of the limit that is nearer.</summary>
    public double UsedShare => Math.Max((double)Streams / StreamsMax, (double)Tickets / TicketsMax);

    /// <summary>What to do about a shortage.</summary>
    public string Cure => _maxByMemory <= _maxByDescriptors
        ? "Spread the subscribers over more Loggers, or restart the server with more memory"
        : "Spread the subscribers over more Loggers, or restart the server with a higher ulimit -n or LimitNOFILE=";

    /// <summary>Counts a stream that was refused or closed.</summary>
    /// <param name="shutsOut">
    /// False if its ticket has other streams. Any visitor can cause that, so it must not fail the cluster's checks.
    /// </param>
    public void NoteRefusal(bool shutsOut)
    {
        Refusals++;
        if (shutsOut)
            Volatile.Write(ref _refusesUntilMs, Environment.TickCount64 + RefusalMs);
    }
}
