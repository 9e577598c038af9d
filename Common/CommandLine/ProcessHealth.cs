using Chorus.Common.Health;
using Chorus.Common.Storage;

namespace Chorus.Common.Hosting;

/// <summary>What a server's program adds to the facts from which its findings are made.</summary>
internal static class ProcessHealth
{
    /// <summary>The facts as of now. Any thread.</summary>
    /// <param name="tls">The server's certificate; null if it has none.</param>
    public static ProcessFacts Describe(ServerTls? tls)
    {
        TlsProblem? problem = tls?.Problem;
        return new ProcessFacts
        {
            TlsProblem = problem?.Cause ?? "",
            TlsCure = problem?.Cure ?? "",
            IsTlsInvalid = problem is { IsInvalid: true },
            HeapShare = (double)LiveBytes() / MemoryBudget.LimitBytes,
        };
    }

    // Only a full collection tells live objects from garbage, and the heap may have shrunk since the last one.
    private static long LiveBytes()
    {
        GCMemoryInfo full = GC.GetGCMemoryInfo(GCKind.FullBlocking);
        return Math.Min(full.HeapSizeBytes - full.FragmentedBytes, GC.GetTotalMemory(forceFullCollection: false));
    }
}
