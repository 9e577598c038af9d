using Chorus.Common.Toml;

namespace Chorus.Tests.Toml;

[Collection(nameof(MeasuringAlone))]
public sealed class LongLineTests
{
    // A reader that goes over the line again for each value needs far longer. The test counts processor time,
    // because other programs on the machine can stretch the elapsed time without limit.
    [Fact]
    public void Two_hundred_thousand_numbers_on_one_line_are_read_soon()
    {
        string text = $"a = [{string.Join(',', Enumerable.Range(0, 200_000))}]";
        TimeSpan before = Environment.CpuUsage.TotalTime;
        Assert.Equal(200_000, TomlDocument.Parse(text, "f").Root.Entries[0].Value.AsArray.Count);
        Assert.InRange((Environment.CpuUsage.TotalTime - before).TotalSeconds, 0, 15);
    }
}
