using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>Brings the clients of a cluster into a collection of services.</summary>
/// <remarks>
/// <para>
/// One connection serves the whole process. A <see cref="KvClient"/>, a <see cref="KeyChangeLog"/>, a <see
/// cref="ChorusClient"/> and a <see cref="StateClient{TCommand,TQuery,TAnswer}"/> of any types can be asked for. They
/// log as the host does, and end with it.
/// </para>
/// <para>
/// <c>services.AddHealthChecks().AddCheck&lt;ChorusHealthCheck&gt;("chorus")</c> tells whether the cluster has a
/// leader.
/// </para>
/// </remarks>
public static class ChorusClientServices
{
    /// <summary>Adds the clients of a cluster.</summary>
    /// <param name="services">Where to.</param>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, with commas between.</param>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, string servers) =>
        services.AddChorusClient(new ChorusClientOptions { Servers = [servers] });

    /// <summary>Adds the clients of a cluster.</summary>
    /// <param name="services">Where to.</param>
    /// <param name="configuration">
    /// A section with <c>Servers</c>, and whatever else of <see cref="ChorusClientOptions"/> is to differ from its
    /// default.
    /// </param>
    /// <exception cref="FormatException">A setting is unknown, or its value does not fit.</exception>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, IConfiguration configuration) =>
        services.AddChorusClient(SettingsReader.Read(configuration, new ChorusClientOptions { Servers = [] }));

    /// <summary>Adds the clients of a cluster.</summary>
    /// <param name="services">Where to.</param>
    /// <param name="options">The servers at least.</param>
    /// <exception cref="ArgumentException">There is no server.</exception>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, ChorusClientOptions options)
    {
        if (options.Servers is not { Count: > 0 })
        {
            throw new ArgumentException(
                "a client needs the address of at least one server: set Servers, as \"host:11000\"", nameof(options));
        }
        services.TryAddSingleton(options);
        services.TryAddSingleton(provider => new ChorusClient(
            provider.GetRequiredService<ChorusClientOptions>() with { ThrowsWhenCancelled = true },
            provider.GetService<ILoggerFactory>()?.CreateLogger<ChorusClient>()));
        services.TryAddSingleton<ICommandClient>(provider => provider.GetRequiredService<ChorusClient>());
        services.TryAddSingleton(provider => new KvClient(provider.GetRequiredService<ChorusClient>()));
        services.TryAddSingleton(provider => new KeyChangeLog(
            string.Join(',', provider.GetRequiredService<ChorusClientOptions>().Servers),
            provider.GetService<ILoggerFactory>()));
        services.TryAddSingleton(typeof(StateClient<,,>));
        return services;
    }
}
