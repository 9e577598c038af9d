namespace Chorus.Common.Client;

/// <summary>Handles the messages of a hosted consumer. Each call has a service scope of its own.</summary>
/// <typeparam name="T">The type of the values.</typeparam>
public interface IMessageHandler<T>
{
    /// <summary>
    /// Handles a message. Returning commits it, and throwing makes it come again, so do not swallow errors. The calls
    /// for one partition come in order, and those for different partitions at the same time. Those of a shared consumer
    /// have no order. See also <see cref="PostponeException"/>, <see cref="RetryAfterException"/> and
    /// <see cref="RejectMessageException"/>.
    /// </summary>
    /// <param name="message">May come again after a crash, so effects outside Chorus can happen twice.</param>
    /// <param name="effects">
    /// Conditions, writes and publishes that are applied with the commit, exactly once. If a condition does not hold,
    /// the handler is called again.
    /// </param>
    /// <param name="cancellation">
    /// Fires at <see cref="HostedConsumerOptions.Timeout"/>, when the host's time to stop has run out, and when another
    /// worker of a shared consumer has got the message. The call has failed then, even if it returns.
    /// </param>
    Task HandleAsync(ReceivedMessage<T> message, KeyValueTransaction effects, CancellationToken cancellation);
}
