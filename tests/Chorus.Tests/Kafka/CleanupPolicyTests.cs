using Chorus.Common.KeyValue;
using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;

namespace Chorus.Tests.Kafka;

/// <summary>Which limits apply after each change of Kafka's settings, and what reads back.</summary>
public sealed class CleanupPolicyTests
{
    private const ulong Week = TopicLimits.DefaultAgeMs;

    // Requests are separated by semicolons, and a name without a value is reset.
    [Theory]
    [InlineData("cleanup.policy=compact", true, 0, 0)]
    [InlineData("cleanup.policy=compact retention.ms=5 retention.bytes=2000000", true, 0, 0)]
    [InlineData("cleanup.policy=compact; retention.ms=5", true, 0, 0)]
    [InlineData("cleanup.policy=compact,delete", true, Week, 0)]
    [InlineData("cleanup.policy=delete,compact retention.ms=5 retention.bytes=2000000", true, 5, 2_000_000)]
    [InlineData("cleanup.policy=compact,delete retention.ms=-1; retention.ms=5", true, 5, 0)]
    [InlineData("cleanup.policy=compact,delete retention.bytes=2000000; retention.bytes", true, Week, 0)]
    [InlineData("retention.ms=5 retention.bytes=2000000; cleanup.policy=compact", true, 0, 0)]
    [InlineData("retention.ms=5; cleanup.policy=compact; cleanup.policy=compact,delete", true, 5, 0)]
    [InlineData("retention.bytes=2000000 cleanup.policy=compact; cleanup.policy=delete", false, Week, 2_000_000)]
    [InlineData("cleanup.policy=compact; cleanup.policy", false, Week, 0)]
    [InlineData("cleanup.policy=compact; segment.ms=100 no.such.setting", true, 0, 0)]
    [InlineData("retention.ms=604800000; cleanup.policy=compact,delete", true, Week, 0)]
    [InlineData("cleanup.policy=", false, 0, 0)]
    public void Limits_apply_only_with_delete(string requests, bool compacts, ulong ageMs, ulong bytes)
    {
        TopicSettings settings = KafkaConfigs.Defaults;
        Dictionary<string, string?> stated = [];

        foreach (string request in requests.Split("; "))
        {
            IEnumerable<string[]> words = request.Split(' ').Select(word => word.Split('='));
            (string Name, string? Value)[] configs = [.. words.Select(word => (word[0], word.ElementAtOrDefault(1)))];
            Assert.Equal(default, KafkaConfigs.Read(configs, settings, out TopicSettings change));
            settings = TopicState.MergeWithCompaction(settings, change);
            Array.ForEach(configs, config => stated[config.Name] = config.Value);
        }

        Assert.Equal((compacts, ageMs, bytes), (settings.Compact, settings.AgeMs, settings.Bytes));
        KafkaConfig[] shown = KafkaConfigs.Of(settings, replicas: 1);
        Assert.All(
            stated.Where(one => one.Value is not null),
            one => Assert.Equal(one.Value, shown.Single(config => config.Name == one.Key).Value));
    }

    [Fact]
    public void A_size_for_all_partitions_stays_one_when_compaction_is_added()
    {
        var settings = new TopicSettings(KafkaConfigs.Defaults) { Partitions = 10, Bytes = 100 << 20 };

        KafkaConfigs.Read([("cleanup.policy", "compact,delete")], settings, out TopicSettings change);

        Assert.True(
            TopicState.MergeWithCompaction(settings, change) is { Bytes: 100 << 20, HasPartitionBytes: false });
    }

    [Theory]
    [InlineData("delete", true)]
    [InlineData("compact", false)]
    public void AlterConfigs_resets_only_the_policy_that_is_the_default(string policy, bool isReset)
    {
        (string, string?)[] configs = [("cleanup.policy", policy), ("segment.ms", "1")];
        KafkaConfigs.Read(configs, KafkaConfigs.Defaults, out TopicSettings change);

        TopicSettings settings = TopicState.MergeWithCompaction(KafkaConfigs.Defaults, change);

        Assert.Equal(isReset, KafkaConfigs.Resettable(settings).Contains("cleanup.policy"));
    }

    [Fact]
    public void Values_that_mean_no_limit_set_none()
    {
        (string, string?)[] configs =
        [
            ("cleanup.policy", "compact"), ("delete.retention.ms", "-1"), ("max.compaction.lag.ms", $"{long.MaxValue}"),
        ];

        KafkaConfigs.Read(configs, KafkaConfigs.Defaults, out TopicSettings change);

        Assert.Equal(new(0, null, (long)TopicLimits.AgeMsMax), CompactionSettings.Of(change));
    }

    [Theory]
    [InlineData(0, "compact")]
    [InlineData(5, "compact,delete")]
    public void A_topic_of_the_own_tools_shows_what_applies(ulong ageMs, string policy)
    {
        var settings = new TopicSettings(KafkaConfigs.Defaults) { Compact = true, AgeMs = ageMs, Bytes = 0 };

        Assert.Equal(policy, KafkaConfigs.Of(settings, 1).Single(one => one.Name == "cleanup.policy").Value);
    }
}
