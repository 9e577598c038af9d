using Chorus.Bucket;
using Chorus.Common.KeyValue;

namespace Chorus.Tests.Buckets;

public sealed class NewestBaseTests
{
    private readonly NewestBase _base = new(1_000, new BaseContents([File(0, 50, 80, 800), File(0, 80, 90, 900)], []));

    [Theory]
    [InlineData(80, 100)]
    [InlineData(100, 150)]
    public void An_older_file_beyond_the_end_of_its_partition_is_of_another_history(ulong first, ulong end) =>
        Assert.True(_base.Contradicts(File(0, first, end, lastMicros: 999)));

    [Theory]
    [InlineData(0, 0, 50, 500)]
    [InlineData(0, 80, 90, 900)]
    [InlineData(0, 80, 100, 1_000)]
    [InlineData(0, 100, 150, 2_000)]
    [InlineData(1, 100, 150, 500)]
    public void Files_that_are_trimmed_kept_or_newer_contradict_nothing(
        int partition, ulong first, ulong end, long lastMicros) =>
        Assert.False(_base.Contradicts(File(partition, first, end, lastMicros)));

    private static ExtentObject File(int partition, ulong first, ulong end, long lastMicros) =>
        new(new ExtentPrefix(new ExtentKey(7, partition, first), 100, end, 0), 0, lastMicros, 0);
}
