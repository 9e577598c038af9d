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

/// <summary>Makes a program a member of a cluster of its own.</summary>
public static class ChorusReplicaServices
{
    /// <summary>Adds a replica, which starts and stops with the host.</summary>
    /// <param name="services">Where to.</param>
    /// <param name="configure">Changes the defaults: <c>o => o with { Id = "n0" }</c>.</param>
    /// <returns>Takes the state machine.</returns>
    /// <exception cref="ChorusException">The options make no sense; says which, and what to write.</exception>
    public static ChorusReplicaBuilder AddChorusReplica(
        this IServiceCollection services, Func<ChorusReplicaOptions, ChorusReplicaOptions> configure) =>
        new(services, configure(new ChorusReplicaOptions()).ToHostOptions());

    /// <summary>Adds a replica, which starts and stops with the host.</summary>
    /// <param name="services">Where to.</param>
    /// <param name="configuration">A section with settings of <see cref="ChorusReplicaOptions"/>.</param>
    /// <param name="configure">Changes what it says; null: nothing.</param>
    /// <returns>Takes the state machine.</returns>
    /// <exception cref="FormatException">A setting is unknown, or its value does not fit.</exception>
    /// <exception cref="ChorusException">The options make no sense; says which, and what to write.</exception>
    public static ChorusReplicaBuilder AddChorusReplica(
        this IServiceCollection services, IConfiguration configuration,
        Func<ChorusReplicaOptions, ChorusReplicaOptions>? configure = null)
    {
        ChorusReplicaOptions options = SettingsReader.Read(configuration, new ChorusReplicaOptions());
        return new(services, (configure?.Invoke(options) ?? options).ToHostOptions());
    }
}

/// <summary>A replica that waits for its state machine.</summary>
/// <param name="services">Where it goes.</param>
/// <param name="options">What to run.</param>
public sealed class ChorusReplicaBuilder(IServiceCollection services, ReplicaHostOptions options)
{
    /// <summary>
    /// Adds the replica with a state machine. Also adds clients of its cluster, as <see cref="ChorusClientServices"/>
    /// does, unless there are some already.
    /// </summary>
    /// <typeparam name="T">
    /// Derived from <see cref="StateMachine{TCommand,TQuery,TAnswer}"/>, or an <see cref="IStateMachine"/>. Its
    /// constructor may ask for services. It is made more than once, so it is not one of them itself.
    /// </typeparam>
    public IServiceCollection AddStateMachine<
        [DynamicallyAccessedMembers(DynamicallyAccessedMemberTypes.PublicConstructors)] T>()
        where T : class, IStateMachine =>
        AddStateMachine(provider => ActivatorUtilities.CreateInstance<T>(provider));

    /// <summary>Adds the replica with a state machine; otherwise the same.</summary>
    /// <param name="make">Makes one as it is before the first command; another one at each call.</param>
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
