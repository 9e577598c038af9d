using System.Diagnostics;
using System.Runtime.CompilerServices;
using Chorus.Common.Protocol;
using Microsoft.Extensions.DependencyInjection;

namespace Chorus.Common.Client;

/// <summary>A <see cref="Delivery{T,THandler}"/> of any types.</summary>
internal interface IDelivery
{
    /// <summary>Throws if no handler can be made, which would turn every message into a dead letter.</summary>
    Task CheckHandlerAsync();

    /// <summary>Returns when the message is handled, a dead letter, or committed by another member.</summary>
    /// <exception cref="OperationCanceledException">It is released, and the message will come again.</exception>
    Task DeliverAsync(StoredMessage stored, PartitionCommits commits, CancellationToken released);
}

/// <summary>Calls a handler for a message until it succeeds, or has had its tries.</summary>
internal sealed class Delivery<T, THandler>(ConsumerContext context, IServiceProvider services) : IDelivery
    where THandler : IMessageHandler<T>
{
    private const int DoublingsMax = 6;
    private const int ConflictsUntilWarning = 100;

    /// <inheritdoc/>
    public async Task CheckHandlerAsync()
    {
        AsyncServiceScope scope = services.CreateAsyncScope();
        await using (scope.ConfigureAwait(false))
            scope.ServiceProvider.GetRequiredService<THandler>();
    }

    /// <inheritdoc/>
    public async Task DeliverAsync(StoredMessage stored, PartitionCommits commits, CancellationToken released)
    {
        try
        {
            for (int failures = 0, tries = 0; !commits.IsOvertaken; failures++)
            {
                var message = new ReceivedMessage<T>(context.Topic, stored);
                using Activity? span = MessageTrace.StartProcess(context.Topic.Name, context.Name, message);
                Exception? malformed = Decode(message);
                if ((malformed ?? await TryAsync(message, stored, commits, released).ConfigureAwait(false))
                    is not { } error)
                    return;
                TracedRequests.Fail(span, error.GetType().FullName);
                // A handler that has met an outage of the cluster says nothing about its message.
                if (malformed is not null || (!ConsumerContext.IsOutage(error) && ++tries == context.Options.Tries))
                {
                    await DeadLetters.CommitAsync(context, stored, error, commits).ConfigureAwait(false);
                    return;
                }
                span?.Stop();
                TimeSpan delay = context.Options.RetryDelay * (1 << Math.Min(failures, DoublingsMax));
                context.Health.Retries(commits, stored, delay, error);
                await Task.Delay(delay, released).ConfigureAwait(false);
            }
        }
        finally
        {
            context.Health.Clear(commits);
        }
    }

    // Before the handler, which might catch the error. A message without a value is the handler's to judge.
    private static ValueFormatException? Decode(ReceivedMessage<T> message)
    {
        try
        {
            if (message.Data is not null)
                message.Decode(isStrict: true);
            return null;
        }
        catch (ValueFormatException error)
        {
            return error;
        }
    }

    private static string ConditionsOf(KeyValueTransaction effects) => string.Join('\n', effects.Steps
        .Where(step => step.Kind is TransactionStepKind.IfVersion or TransactionStepKind.IfAbsent
            || step.Options?.ExpectedOffset is not null)
        .Select(step => (step.Key, step.Version, step.Options?.ExpectedOffset)));

    // One try; null if it has succeeded. Losing a race for a key is no failure, as long as the conditions change.
    private async Task<Exception?> TryAsync(
        ReceivedMessage<T> message, StoredMessage stored, PartitionCommits commits, CancellationToken released)
    {
        ulong next = (ulong)stored.Offset + 1;
        try
        {
            string? failed = null;
            for (int conflicts = 1; ; conflicts++)
            {
                KeyValueTransaction effects = await CallAsync(message, stored, commits).ConfigureAwait(false);
                if (effects.Steps.Count == 0)
                {
                    commits.Defer(next);
                    return null;
                }
                (KeyEdit[] edits, TopicStep[] publishes) = effects.ToCommands(context.Topic.Serializer);
                if (await commits.CommitAsync(next, edits, publishes).ConfigureAwait(false)
                    != CommitOutcome.ConditionFailed)
                    return null;
                string conditions = ConditionsOf(effects);
                if (conditions == failed)
                    return new InvalidOperationException("a condition of the handler's effects does not hold");
                failed = conditions;
                released.ThrowIfCancellationRequested();
                if (conflicts >= ConflictsUntilWarning)
                    context.Health.Waits(commits, "the conditions of its effects keep failing", isStalled: false);
                // The handler may have changed the value.
                Decode(message);
            }
        }
        // Missing JSON code is a fault of the program, which would turn every message into a dead letter.
        catch (Exception error) when (error.GetBaseException() is not MissingJsonTypeException)
        {
            context.Aborted.ThrowIfCancellationRequested();
            if (error is OperationCanceledException)
                released.ThrowIfCancellationRequested();
            return error;
        }
    }

    // A handler that ignores its token is awaited all the same, because the next call would overtake it.
    private async Task<KeyValueTransaction> CallAsync(ReceivedMessage<T> message, StoredMessage stored, object part)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(context.Aborted);
        using CancellationTokenRegistration alarm = deadline.Token.Register(() =>
        {
            if (!context.Aborted.IsCancellationRequested)
                context.Health.TimedOut(part, stored);
        });
        deadline.CancelAfter(context.Options.Timeout);
        var call = new HandlerCall(context.Health.LateEffect);
        AsyncServiceScope scope = services.CreateAsyncScope();
        await using ConfiguredAsyncDisposable ending = scope.ConfigureAwait(false);
        Task publishes;
        try
        {
            await scope.ServiceProvider.GetRequiredService<THandler>()
                .HandleAsync(message, call.Effects, deadline.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (deadline.IsCancellationRequested)
        {
            // The same as for a handler that catches it.
        }
        finally
        {
            publishes = call.EndAsync();
        }
        if (deadline.IsCancellationRequested)
        {
            // The handler may have waited for the cluster. Then this throws the outage, which uses up no try.
            await context.DescribeAsync().ConfigureAwait(false);
            throw new TimeoutException($"the handler has taken longer than its Timeout of {context.Options.Timeout}");
        }
        await publishes.ConfigureAwait(false);
        return call.Effects;
    }
}
