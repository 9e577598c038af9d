using Chorus.Client.Commands;
using Chorus.Common.Client;
using Chorus.Common.Protocol;

namespace Chorus.Client.Topics;

/// <summary>
/// Publishes the messages of the REPL's lines in batches, with the results that they would have had one by one.
/// </summary>
/// <remarks>
/// A batch is refused as a whole, and so are the later ones of its producer in that partition. Their messages are then
/// sent again singly, in their order, so that only those fail which are to blame.
/// </remarks>
internal sealed class PipedPublishes(TopicOperations topics)
{
    // For each topic whose last message was published. Another topic may be missing, or refuse all messages.
    private readonly Dictionary<string, Producer> _producers = [];

    /// <summary>Publishes a message or sets a timer, while no other line is under way.</summary>
    public async Task<int> PublishAloneAsync(TopicStep step)
    {
        int exitCode = await topics.PublishAsync(step).ConfigureAwait(false);
        _producers.TryAdd(step.Topic, new Producer(topics.Cluster.Topics, step.Topic));
        return exitCode;
    }

    /// <summary>Begins to publish a message; null if it needs <see cref="PublishAloneAsync"/>.</summary>
    public StartedCommand? TryStart(TopicStep step)
    {
        if (step.Kind.IsTimer() || !_producers.TryGetValue(step.Topic, out Producer? producer))
            return null;
        Task<PublishResult> publish = producer.PublishAsync(step);
        return new StartedCommand(publish, () => FinishAsync(step, publish));
    }

    private async Task<int> FinishAsync(TopicStep step, Task<PublishResult> publish)
    {
        try
        {
            PublishResult result = await publish.ConfigureAwait(false);
            var place = new TopicResult { Partition = (uint)result.Partition };
            if (result.Offset >= 0)
                place.Offset = (ulong)result.Offset;
            return topics.TellPublished(step, place);
        }
        catch (ChorusClientException error)
        {
            _producers.Remove(step.Topic);
            // Only these two say that the message was not published.
            if (error is not (TopicException or ClientException))
                throw;
        }
        topics.Answer.Flush();
        return await topics.PublishAsync(step).ConfigureAwait(false);
    }

    private sealed class Producer(TopicRequests requests, string topic)
    {
        private readonly Publisher _publisher = new(requests, topic);
        private PublishOptions? _last;

        public Task<PublishResult> PublishAsync(TopicStep step)
        {
            _last ??= LinePublisher.OptionsOf(producer: null);
            _last = _last with
            {
                Sequence = _last.Sequence + 1,
                Partition = step.HasPartition ? (int)step.Partition : null,
            };
            return _publisher.PublishAsync(TopicMessages.Parser.ParseFrom(step.Messages).Messages[0], _last);
        }
    }
}
