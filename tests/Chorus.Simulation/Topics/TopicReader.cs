using Chorus.Common.Protocol;
using Chorus.Simulation.Checks;
using PageState = Chorus.Common.Protocol.TopicPage.Types.State;

namespace Chorus.Simulation.Topics;

/// <summary>Reads partitions page by page, each from any replica. <see cref="TopicCaller"/> checks the pages.</summary>
internal sealed class TopicReader(TopicCaller caller)
{
    private ModelTopic? _topic;
    private TopicFetch _fetch = new();

    /// <summary>Reads for as long as the workload runs. It keeps its cursor when the topic is deleted.</summary>
    public void Think()
    {
        if (!caller.IsRunning)
            return;
        if (_topic is null || caller.Random.Chance(0.15))
            Seek();
        if (_topic is null)
        {
            caller.After(100_000, Think);
            return;
        }
        _fetch.BytesMax = caller.Random.Pick<uint>([1, 500, 0]);
        _fetch.WaitMs = caller.Random.Pick<uint>([0, 50, 200]);
        _fetch.TakesCompressed = _fetch.Offset % 2 == 1;
        caller.Fetch(caller.AnyServer(), _topic.Name, _fetch.Clone(), page =>
        {
            _fetch.Offset = OffsetAfter(_fetch, page);
            caller.After(15_000, Think);
        });
    }

    /// <summary>
    /// Asks for the ends of partitions, as Kafka's port does before a fetch. A consumer may have read to the end at
    /// another replica, and would reset its position if this one named a lower end.
    /// </summary>
    public void CheckEnds()
    {
        if (!caller.IsRunning)
            return;
        caller.After(50_000, CheckEnds);
        if (_topic is not { } topic)
            return;
        ulong[] ends = [.. topic.Partitions.Select(partition => partition.End)];
        caller.Describe(topic.Name, list =>
        {
            if (list is not null && !topic.IsDeleted && ends.Where((end, number) =>
                !(list.Topics.FirstOrDefault()?.Partitions.ElementAtOrDefault(number)?.End >= end)).Any())
                throw new Violation("a lagging replica resets no consumer", $"{list} after {string.Join(", ", ends)}");
        });
    }

    /// <summary>Reads all that a partition keeps from one replica, and repeats what that does not serve.</summary>
    public void ReadAll(string server, ModelTopic topic, TopicFetch fetch, Action done)
    {
        if (topic.IsDeleted || fetch.Offset >= topic.Partitions[fetch.Partition].End)
        {
            done();
            return;
        }
        caller.Fetch(server, topic.Name, fetch, page =>
        {
            var next = new TopicFetch(fetch) { Offset = OffsetAfter(fetch, page) };
            caller.After(next.Offset > fetch.Offset ? 1 : 50_000, () => ReadAll(server, topic, next, done));
        });
    }

    private static ulong OffsetAfter(TopicFetch fetch, TopicPage? page) =>
        page?.State switch { PageState.Ok => page.Next, PageState.Trimmed => page.First, _ => fetch.Offset };

    private void Seek()
    {
        if (caller.Ledger.Topics.Count == 0)
            return;
        _topic = caller.Random.Pick<ModelTopic>([.. caller.Ledger.Topics]);
        int number = caller.Random.Next(_topic.Partitions.Length);
        ModelPartition partition = _topic.Partitions[number];
        ulong any = (ulong)caller.Random.Between(0, (long)partition.End);
        _fetch = new TopicFetch
        {
            TopicId = _topic.Id,
            Partition = (uint)number,
            Offset = caller.Random.Pick<ulong>([0, any, partition.First, partition.End]),
            NotBeforeMicros = any > 0 && caller.Random.Chance(0.2) ? partition.Messages[(int)any].TimeMicros : 0,
        };
    }
}
