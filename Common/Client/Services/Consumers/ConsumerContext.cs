using Chorus.Common.Protocol;

namespace Chorus.Common.Client;

/// <summary>What the parts of a hosted consumer share.</summary>
/// <param name="Topic">Its topic.</param>
/// <param name="Name">Its name.</param>
/// <param name="Options">Its settings, with the name of the dead-letter topic.</param>
/// <param name="Health">Gets its problems.</param>
/// <param name="Stopping">After this, no handler gets another message.</param>
/// <param name="Aborted">After this, the messages in hand are given up, too.</param>
internal sealed record ConsumerContext(
    TopicClient Topic, string Name, HostedConsumerOptions Options, ConsumerHealth Health,
    CancellationToken Stopping, CancellationToken Aborted)
{
    /// <summary>The pause before a request is repeated.</summary>
    public static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    /// <summary>The cluster.</summary>
    public TopicRequests Requests => Topic.Requests;

    /// <summary>
    /// Whether an error is due to the state of the cluster and not to the request: no leader, a full disk or topic, the
    /// memory quota. Waiting, or an operator, cures it.
    /// </summary>
    public static bool IsOutage(Exception? error) => error switch
    {
        WriteOutcomeUnknownException => true,
        ClientException refusal => refusal.Result.Code is not (Code.BadRequest or Code.TooLarge),
        TopicException { Error: not TopicError.OutOfOrder } refusal => refusal.Error
            is TopicError.Unavailable or TopicError.Full or TopicError.Limit or TopicError.Fenced or TopicError.Other,
        _ => error is not null && IsOutage(error.InnerException),
    };

    /// <summary>Repeats a request for as long as an outage lasts.</summary>
    public async Task<T> PersistAsync<T>(Func<ValueTask<T>> request, CancellationToken cancellation)
    {
        try
        {
            for (; ; await Task.Delay(Pause, cancellation).ConfigureAwait(false))
            {
                try
                {
                    return await request().ConfigureAwait(false);
                }
                catch (ChorusClientException error) when (IsOutage(error))
                {
                    Health.Waits(request, error.Message);
                }
            }
        }
        finally
        {
            Health.Clear(request);
        }
    }

    /// <summary>The consumer as the cluster has it now; null if it is gone.</summary>
    public async ValueTask<ConsumerInfo?> DescribeAsync() =>
        (await Requests.FindAsync(Topic.Name, withConsumers: true, Aborted).ConfigureAwait(false))?
            .Consumers.FirstOrDefault(consumer => consumer.Name == Name);
}
