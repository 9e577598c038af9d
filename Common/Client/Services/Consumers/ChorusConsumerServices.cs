using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Protocol;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Client;

/// <summary>Registers consumers that run with the host, on the client of <see cref="ChorusClientServices"/>.</summary>
public static class ChorusConsumerServices
{
    private const string LogCategory = "Chorus.Consumer";

    /// <summary>
    /// Gives each message of a topic to a handler, until that succeeds or the message becomes a dead letter. The
    /// consumer waits for its cluster and its topic. If it fails for good, it stops the host, whose <c>RunAsync</c>
    /// then throws.
    /// </summary>
    /// <typeparam name="T">The type of the values.</typeparam>
    /// <typeparam name="THandler">Added as a scoped service, unless it is registered.</typeparam>
    /// <param name="services">The service collection.</param>
    /// <param name="topic">The topic.</param>
    /// <param name="consumer">The name of the consumer. Processes that use the same one share the partitions.</param>
    /// <param name="options">Null: the defaults.</param>
    /// <exception cref="ArgumentException">A name or an option is not valid.</exception>
    public static IServiceCollection AddChorusConsumer<
        T, [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] THandler>(
        this IServiceCollection services, string topic, string consumer, HostedConsumerOptions? options = null)
        where THandler : class, IMessageHandler<T>
    {
        if ((TopicRules.CheckName("topic", topic) ?? TopicRules.CheckName("consumer", consumer)) is { } error)
            throw new ArgumentException(error);
        (options ??= new HostedConsumerOptions()).Validate();
        options = options with { DeadLetterTopic = DeadLetters.NameOf(topic, consumer, options.DeadLetterTopic) };
        var registration = new ConsumerRegistration(topic, consumer, options, typeof(T), typeof(THandler));
        services.TryAddScoped<THandler>();
        services.AddSingleton(provider => new ConsumerHealth(
            registration, provider.GetService<ILoggerFactory>()?.CreateLogger(LogCategory) ?? NullLogger.Instance));
        return services.AddSingleton<IHostedService>(provider => new HostedConsumer(
            provider, registration, context => new Delivery<T, THandler>(context, provider)));
    }
}
