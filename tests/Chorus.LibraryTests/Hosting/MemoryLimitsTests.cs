using Chorus.Common.Hosting;
using Chorus.Common.State;

namespace Chorus.Tests.Hosting;

public sealed class MemoryLimitsTests
{
    [Theory]
    [InlineData(64, false, 8)]
    [InlineData(256, false, 96)]
    [InlineData(256, true, 48)]
    [InlineData(8192, false, 4064)]
    public void The_default_quota_leaves_room_for_holes_and_buffers(long limitMiB, bool inMemory, long quotaMiB) =>
        Assert.Equal(quotaMiB << 20, MemoryLimits.QuotaOf(limitMiB << 20, inMemory));

    [Fact]
    public void Memory_is_returned_once_after_a_mass_delete_has_ended()
    {
        var size = new Size();
        List<bool> collections = [];
        var trimmer = new MemoryTrimmer(size, collections.Add);
        long now = 0;
        void Hold(params long[] sizesMiB)
        {
            foreach (long mib in sizesMiB)
            {
                size.UsedBytes = mib << 20;
                trimmer.Work(now += 2_000_000);
            }
        }

        Hold(1_000, 900, 900, 400, 300);
        Assert.Empty(collections);
        Hold(300, 300);
        Assert.Equal([false], collections);
        Hold(1, 1, 1);
        Assert.Equal([false, true], collections);
    }

    private sealed class Size : IStateSize
    {
        public long UsedBytes { get; set; }

        public long GrowthBytesMax(ReadOnlySpan<byte> command) => 0;

        public bool Grows(ReadOnlySpan<byte> command) => false;
    }
}
