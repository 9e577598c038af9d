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

    [Fact]
    public void The_ports_at_the_offsets_are_claimed_too()
    {
        using PortBlocks one = new(3_000, 9_000) { Offsets = [0, PortBlocks.BlockSize] };
        int claimed = one.Take(PortBlocks.BlockSize) + PortBlocks.BlockSize;
        using PortBlocks other = new(claimed, claimed + PortBlocks.BlockSize);

        Assert.Throws<InvalidOperationException>(() => other.Take(1));
    }

    [Fact]
    public void A_long_run_uses_its_own_blocks_again()
    {
        using PortBlocks blocks = new(3_000, 9_000) { BlocksMax = 2 };

        int[] ports = [.. Enumerable.Range(0, 5 * PortBlocks.BlockSize).Select(_ => blocks.Take(1))];

        Assert.Equal(2, ports.DistinctBy(port => port / PortBlocks.BlockSize).Count());
    }
}
