using Chorus.Common.Client;
using Chorus.Common.Hosting;
using Chorus.Tests.Shards;

namespace Chorus.Tests.Topics;

/// <summary>The name of <c>publish -producer</c> stands for one input.</summary>
public sealed class NamedProducerTests(TopicCommandTests.Server server) : IClassFixture<TopicCommandTests.Server>
{
    private readonly string _topic = $"named-{Guid.NewGuid():N}";

    private RunningStore Store => server.Store;

    [Theory]
    [InlineData(1, 40)]
    [InlineData(1, 30)]
    [InlineData(1, 7)]
    [InlineData(8, 40)]
    [InlineData(8, 7)]
    public void Other_input_is_refused_and_none_of_it_is_stored(int partitions, int count)
    {
        Store.Run("topic", "create", _topic, "-partitions", $"{partitions}");
        Assert.Equal(0, Publish(Lines("monday", 30), "-key", "monday"));

        Assert.Equal(ExitCodes.Failed, Publish(Lines("tuesday", count), "-key", "tuesday", "-o", "json"));

        Assert.Contains("\"other_content\"", Store.Program.Error);
        Assert.Equal(Lines("monday", 30), Stored());
        Assert.Equal(0, Publish(Lines("monday", 30), "-key", "monday"));
        Assert.Equal(Lines("monday", 30), Stored());
    }

    [Fact]
    public void A_shorter_input_succeeds_only_if_it_ends_with_a_stored_batch()
    {
        Assert.Equal(0, Publish(Lines("a", 3)));
        Assert.Equal(0, Publish(Lines("a", 4)));

        Assert.Equal(0, Publish(Lines("a", 3)));
        Assert.Equal(ExitCodes.Failed, Publish(Lines("b", 3)));

        Assert.Equal(Lines("a", 4), Stored());
    }

    [Fact]
    public void A_change_of_the_first_among_many_lines_is_noticed()
    {
        Assert.Equal(0, Publish(Lines("a", 200_000)));

        Assert.Equal(ExitCodes.Failed, Publish("b" + Lines("a", 200_001)[1..]));

        Assert.Equal(Lines("a", 200_000), Stored());
    }

    [Fact]
    public void Another_single_message_is_refused_in_whichever_partition_it_would_land()
    {
        Store.Run("topic", "create", _topic, "-partitions", "2");
        Assert.Equal(0, Publish("", "a", "-partition", "0"));
        Assert.Equal(0, Publish("", "a", "-partition", "0"));
        Assert.Equal(0, Publish("a\r\n", "-partition", "0"));

        Assert.Equal(ExitCodes.Failed, Publish("", "b", "-partition", "0"));
        Assert.Equal(ExitCodes.Failed, Publish("", "a", "-partition", "1"));

        Assert.Equal("a\n", Stored());
    }

    [Fact]
    public void A_run_of_which_one_partition_has_stored_nothing_is_finished_also_after_the_topic_has_grown()
    {
        string input = string.Concat(Enumerable.Range(0, 8).Select(
            i => $$"""{"partition": {{i % 2}}, "value": "{{i}}"}""" + "\n"));
        // Partition 1 is missing, so its lines fail while those of partition 0 are stored.
        Assert.Equal(ExitCodes.Failed, Publish(input, "-json"));
        Store.Run("topic", "set", _topic, "-partitions", "2");
        string before = Stored();

        Assert.Equal(ExitCodes.Failed, Publish(input.Replace("\"0\"", "\"x\""), "-json"));
        Assert.Equal(before, Stored());
        Assert.Equal(0, Publish(input, "-json"));

        Assert.Equal("01234567", string.Concat(Stored().Split('\n').Order()));
    }

    [Fact]
    public async Task Lines_that_were_stored_without_a_hash_are_skipped_by_their_numbers()
    {
        await using var store = new KeyValueStore(Waiting.PatientOptions(Store.Home.ClientAddress));
        await store.Topic(_topic).PublishAsync("a 0", new PublishOptions { Producer = "nightly", Sequence = 1 });

        Assert.Equal(0, Publish(Lines("a", 3)));
        Assert.Equal(ExitCodes.Failed, Publish(Lines("b", 3)));

        Assert.Equal(Lines("a", 3), Stored());
    }

    private static string Lines(string text, int count) =>
        string.Concat(Enumerable.Range(0, count).Select(number => $"{text} {number}\n"));

    private string Stored() => Store.Run("subscribe", _topic, "-stop-at-end");

    private int Publish(string input, params string[] words) => Store.Program.RunWithInput(
        input,
        ["publish", _topic, .. words, "-producer", "nightly", "-servers", Store.Home.ClientAddress, "-timeout", "30"]);
}
