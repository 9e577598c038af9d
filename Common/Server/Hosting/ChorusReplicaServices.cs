using System.Diagnostics.CodeAnalysis;
using Chorus.Common.Client;
using Chorus.Common.Replica;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Chorus.Common.Hosting;

/// <summary>Embeds a replica in an application.</summary>
public static class ChorusReplicaServices
{
    /// <summary>Adds a replica, which starts and stops with the host.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="configure">Changes the defaults: <c>o => o with { Id = "n0" }</c>.</param>
    /// <returns>A builder for adding the state machine.</returns>
    /// <exception cref="ChorusException">
    /// A setting is invalid; the message says which one and how to fix it.
    /// </exception>
    public static ChorusReplicaBuilder AddChorusReplica(
        this IServiceCollection services, Func<ChorusReplicaOptions, ChorusReplicaOptions> configure) =>
        new(services, configure(new ChorusReplicaOptions()).ToHostOptions());

    /// <summary>Adds a replica, which starts and stops with the host.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="configuration">A section with settings of <see cref="ChorusReplicaOptions"/>.</param>
    /// <param name="configure">Overrides settings from the configuration; may be null.</param>
    /// <returns>A builder for adding the state machine.</returns>
    /// <exception cref="FormatException">A setting is unknown, or its value is invalid.</exception>
    /// <exception cref="ChorusException">
    /// A setting is invalid; the message says which one and how to fix it.
    /// </exception>
    public static ChorusReplicaBuilder AddChorusReplica(
        this IServiceCollection services, IConfiguration configuration,
        Func<ChorusReplicaOptions, ChorusReplicaOptions>? configure = null)
    {
        ChorusReplicaOptions options = SettingsReader.Read(configuration, new ChorusReplicaOptions());
        return new(services, (configure?.Invoke(options) ?? options).ToHostOptions());
    }
}

/// <summary>Completes the registration of a replica with its state machine.</summary>
/// <param name="services">The service collection.</param>
/// <param name="options">The settings of the replica.</param>
public sealed class ChorusReplicaBuilder(IServiceCollection services, ReplicaHostOptions options)
{
    /// <summary>
    /// Adds the replica with a state machine. Also adds clients of its cluster, as <see cref="ChorusClientServices"/>
    /// does, unless they are already registered.
    /// </summary>
    /// <typeparam name="T">
    /// Derived from <see cref="StateMachine{TCommand,TQuery,TAnswer}"/>, or an <see cref="IStateMachine"/>. Its
    /// constructor may ask for services. It is created more than once, so it is not registered as a service itself.
    /// </typeparam>
    public IServiceCollection AddStateMachine<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>()
        where T : class, IStateMachine =>
        AddStateMachine(provider => ActivatorUtilities.CreateInstance<T>(provider));

    /// <summary>Adds the replica with a state machine that a factory creates.</summary>
    /// <param name="make">Creates a new state machine in its initial state on each call.</param>
    public IServiceCollection AddStateMachine(Func<IServiceProvider, IStateMachine> make)
    {
        services.AddSingleton<IHostedService>(provider =>
        {
            ILoggerFactory loggers = provider.GetService<ILoggerFactory>() ?? NullLoggerFactory.Instance;
            return new ReplicaService(
                options, () => Make(make, provider, loggers), provider.GetRequiredService<IHostApplicationLifetime>(),
                loggers);
        });
        // What the state machine reads is what its clients write.
        services.TryAddSingleton(provider => make(provider) is StateMachine machine
            ? machine.Serializer
            : JsonStateSerializer.Default);
        return services.AddDefaultChorusClient(
            new ChorusClientOptions { Servers = [options.AdvertisedClientEndpoint.ToString()], Keys = options.Keys });
    }

    private static IStateMachine Make(
        Func<IServiceProvider, IStateMachine> make, IServiceProvider provider, ILoggerFactory loggers)
    {
        IStateMachine made = make(provider);
        if (made is StateMachine machine)
            machine.Logger = loggers.CreateLogger(made.GetType());
        return made;
    }
}
