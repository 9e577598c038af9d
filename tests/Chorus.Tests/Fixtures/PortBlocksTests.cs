namespace Chorus.Tests.Fixtures;

public sealed class PortBlocksTests
{
    [Theory]
    [InlineData(1)]
    [InlineData(7)]
    public void Two_runs_never_get_the_same_port_although_no_server_listens(int count)
    {
        using PortBlocks one = new(3_000, 9_000), other = new(3_000, 9_000);
        List<int> ports = [];

        while (ports.Count < 3 * PortBlocks.BlockSize)
        {
            ports.AddRange(Enumerable.Range(one.Take(count), count));
            ports.AddRange(Enumerable.Range(other.Take(count), count));
        }

        Assert.Distinct(ports);
    }
}
