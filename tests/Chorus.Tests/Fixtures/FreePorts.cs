using Chorus.Common.Hosting;

namespace Chorus.Tests.Fixtures;

/// <summary>Ports of the loopback address at which nobody listens, and which no other test gets.</summary>
internal static class FreePorts
{
    // All of them lie above the scripts' ports, and below 32,768, where the ports of outgoing connections begin.
    private static readonly PortBlocks Blocks = new(20_000, 32_768)
    {
        // A member may also listen this far above its port.
        Offsets = [0, 2_000, 4_000],

        // A test is long over when its ports come round again, and the rest of the range is left to other runs.
        BlocksMax = 16,
    };

    public static int[] Take(int count) => [.. Enumerable.Range(0, count).Select(_ => Blocks.Take(1))];

    /// <summary>The first of some free ports in a row.</summary>
    public static int TakeRow(int count)
    {
        while (true)
        {
            int[] ports = Take(count);
            if (ports.SequenceEqual(Enumerable.Range(ports[0], count)))
                return ports[0];
        }
    }

    public static HostEndpoint[] Endpoints(int count) =>
        [.. Take(count).Select(port => new HostEndpoint("127.0.0.1", port))];
}
