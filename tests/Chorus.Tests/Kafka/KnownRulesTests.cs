using Chorus.Common.Protocol;
using Chorus.Kafka.Topics;
using Chorus.Kafka.Wire;

namespace Chorus.Tests.Kafka;

/// <summary>Without xunit's context, all continuations run in the test's thread.</summary>
public sealed class KnownRulesTests
{
    private readonly ManualTime _time = new();
    private readonly List<TaskCompletionSource<FoundRules>> _lookups = [];
    private readonly KnownRules _known;

    public KnownRulesTests() => _known = new KnownRules(LookUpAsync, _time);

    [Fact]
    public Task All_partitions_share_one_lookup_and_a_topic_in_use_never_waits_for_another() => Task.Run(() =>
    {
        Task<FoundRules>[] finds = [.. Enumerable.Range(0, 100).Select(_ => Find())];
        ProduceRules first = Answer(0);
        Assert.All(finds, find => Assert.Same(first, RulesOf(find)));

        _time.Advance(TimeSpan.FromMilliseconds(900));
        Assert.Same(first, RulesOf(Find()));
        Assert.Same(first, RulesOf(Find()));
        ProduceRules second = Answer(1);
        _time.Advance(TimeSpan.FromMilliseconds(200));

        Assert.Same(second, RulesOf(Find()));
        Assert.Equal(2, _lookups.Count);
        _time.Advance(TimeSpan.FromMilliseconds(800));
        Assert.Null(_known.Peek("t"));
    });

    [Fact]
    public Task A_lookup_from_before_a_change_of_the_settings_serves_no_later_batch() => Task.Run(() =>
    {
        Task<FoundRules> before = Find();
        _known.Forget("t");
        Task<FoundRules> after = Find();

        ProduceRules changed = Answer(1);
        ProduceRules old = Answer(0);

        Assert.Same(old, RulesOf(before));
        Assert.Same(changed, RulesOf(after));
        Assert.Same(changed, _known.Peek("t"));
    });

    [Fact]
    public Task A_lookup_from_before_the_creation_refuses_no_later_batch() => Task.Run(() =>
    {
        Task<FoundRules> before = Find();
        Task<FoundRules> after = Find();

        _lookups[0].SetResult(new(null, new(KafkaError.UnknownTopicOrPartition)));
        ProduceRules created = Answer(1);

        Assert.Null(RulesOf(before));
        Assert.Same(created, RulesOf(after));
    });

    private static ProduceRules? RulesOf(Task<FoundRules> find)
    {
        Assert.True(find.IsCompletedSuccessfully);
        return find.Result.Rules;
    }

    private Task<FoundRules> LookUpAsync(string topic)
    {
        _lookups.Add(new TaskCompletionSource<FoundRules>());
        return _lookups[^1].Task;
    }

    private Task<FoundRules> Find() => _known.FindAsync("t").AsTask();

    private ProduceRules Answer(int lookup)
    {
        var rules = new ProduceRules(new TopicSettings(), _time);
        _lookups[lookup].SetResult(new(rules, default));
        return rules;
    }
}
