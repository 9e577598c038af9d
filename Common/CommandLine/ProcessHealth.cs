using Chorus.Common.Health;
using Chorus.Common.Metrics;
using Chorus.Common.Protocol;
using Chorus.Common.Storage;

namespace Chorus.Common.Hosting;

/// <summary>What a server's program adds to the facts from which its findings are made.</summary>
internal static class ProcessHealth
{
    /// <summary>The facts as of now. Any thread.</summary>
    /// <param name="tls">The server's certificate; null if it has none.</param>
    /// <param name="ports">From <see cref="PortsOf"/>.</param>
    public static ProcessFacts Describe(ServerTls? tls, IReadOnlyList<AdvertisedPort> ports)
    {
        TlsProblem? problem = tls?.Problem;
        return new ProcessFacts
        {
            TlsProblem = problem?.Cause ?? "",
            TlsCure = problem?.Cure ?? "",
            IsTlsInvalid = problem is { IsInvalid: true },
            HeapShare = (double)LiveBytes() / MemoryBudget.LimitBytes,
            TlsReloadFailure = tls?.ReloadFailure ?? "",
            DescriptorShare = DescriptorReserve.UsedShare,
            HasRefusedConnections = DescriptorReserve.HasRefused,
            IsOutOfDescriptors = DescriptorReserve.IsExhausted,
            StreamShare = StreamUsage.Process.UsedShare,
            HasRefusedStreams = StreamUsage.Process.HasRefused,
            StreamCure = StreamUsage.Process.Cure,
            Ports = ports,
        };
    }

    /// <summary>Describes those ports that are open.</summary>
    /// <param name="tls">Null if they speak plain text.</param>
    /// <param name="ports">Their flags, and where clients connect.</param>
    public static AdvertisedPort[] PortsOf(TlsFiles? tls, params (string Flag, HostEndpoint? Address)[] ports) =>
    [
        .. ports.Where(port => port.Address is not null).Select(port => new AdvertisedPort
        {
            Flag = port.Flag,
            Address = $"{port.Address}",
            Tls = tls is not null,
            NeedsClientCertificate = tls?.ClientCa is not null,
        }),
    ];

    // Only a full collection tells live objects from garbage, and the heap may have shrunk since the last one.
    private static long LiveBytes()
    {
        GCMemoryInfo full = GC.GetGCMemoryInfo(GCKind.FullBlocking);
        return Math.Min(full.HeapSizeBytes - full.FragmentedBytes, GC.GetTotalMemory(forceFullCollection: false));
    }
}
