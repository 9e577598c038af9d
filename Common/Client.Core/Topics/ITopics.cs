namespace Chorus.Common.Client;

/// <summary>The topics of a cluster. Values are converted as by <see cref="IKeyValueStore"/>. Thread-safe.</summary>
public interface ITopics
{
    /// <summary>Publishes a message to a topic, as <see cref="TopicClient.PublishAsync"/> does.</summary>
    Task<PublishResult> PublishAsync<T>(
        string topic, T? value, PublishOptions? options = null, CancellationToken cancellation = default);

    /// <summary>Waits for all publishes and changes of timers from before this call, awaited or not.</summary>
    /// <exception cref="ChorusClientException">A publish has failed since the previous flush.</exception>
    Task FlushAsync(CancellationToken cancellation = default);

    /// <summary>
    /// A topic, whether or not it exists. Each name has one client, which keeps its messages in order.
    /// </summary>
    /// <exception cref="ArgumentException">The name is not valid.</exception>
    TopicClient Topic(string name);
}
