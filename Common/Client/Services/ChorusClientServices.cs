using Chorus.Common.Messaging;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Logging;

namespace Chorus.Common.Client;

/// <summary>Registers the clients of a cluster for dependency injection.</summary>
/// <remarks>
/// <para>
/// Registers a <see cref="KeyValueStore"/>, also as <see cref="IKeyValueStore"/> and <see cref="ITopics"/>, an <see
/// cref="IKeyValueWatcher"/>, a <see cref="KvClient"/>, a <see cref="KeyChangeLog"/> and a <see
/// cref="StateClient{TCommand,TQuery,TAnswer}"/> of any types. Reads and writes share one <see cref="ChorusClient"/>,
/// which ends with the host; each watch opens its own connections. A registered <see cref="IStateSerializer"/> replaces
/// JSON.
/// </para>
/// <para>
/// <c>services.AddHealthChecks().AddCheck&lt;ChorusHealthCheck&gt;("chorus")</c> tells whether the cluster has a
/// leader.
/// </para>
/// </remarks>
public static class ChorusClientServices
{
    /// <summary>Adds the clients of a cluster.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, separated by commas.</param>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, string servers) =>
        services.AddChorusClient(new ChorusClientOptions { Servers = [servers] });

    /// <summary>Adds the clients of a cluster.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="configuration">
    /// A section with <c>Servers</c> or <c>KeyringFolder</c>, and any other <see cref="ChorusClientOptions"/>.
    /// </param>
    /// <exception cref="FormatException">A setting is unknown, or its value is invalid.</exception>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, IConfiguration configuration) =>
        services.AddChorusClient(Read(configuration));

    /// <summary>Adds the clients of a cluster.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="options">The settings; at least the servers must be set.</param>
    /// <exception cref="ArgumentException">There is no server.</exception>
    /// <remarks>
    /// Only the first call takes effect. If a later one names none of its servers, making a client throws.
    /// </remarks>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, ChorusClientOptions options) =>
        services.AddSingleton(new Registration(null, Checked(options))).AddDefaultChorusClient(options);

    /// <summary>
    /// Makes the store, and so the topics and consumers, use the client of a test cluster, whatever servers were added.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="client">It is not disposed.</param>
    public static IServiceCollection AddChorusClient(this IServiceCollection services, ICommandClient client)
    {
        bool isOfTestCluster = ClientContext.Of(client).AddConsumer is not null;
        if (isOfTestCluster)
            services.AddSingleton(new ChorusHealthCheck([new TestClusterHealthCheck(client)]));
        return AddStore(services.AddSingleton(provider => new Store(provider, null, client)), null);
    }

    /// <summary>Adds the clients of one of several clusters, as keyed services.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="key">The service key, as in <c>[FromKeyedServices("orders")] IKeyValueStore store</c>.</param>
    /// <param name="servers">Client addresses of some members, <c>host:port</c>, separated by commas.</param>
    public static IServiceCollection AddKeyedChorusClient(
        this IServiceCollection services, object key, string servers) =>
        services.AddKeyedChorusClient(key, new ChorusClientOptions { Servers = [servers] });

    /// <summary>Adds the clients of one of several clusters, as keyed services.</summary>
    /// <param name="services">The service collection.</param>
    /// <param name="key">The service key.</param>
    /// <param name="configuration">A section with settings of <see cref="ChorusClientOptions"/>.</param>
    /// <exception cref="FormatException">A setting is unknown, or its value is invalid.</exception>
    public static IServiceCollection AddKeyedChorusClient(
        this IServiceCollection services, object key, IConfiguration configuration) =>
        services.AddKeyedChorusClient(key, Read(configuration));

    /// <summary>
    /// Adds the clients of one of several clusters, as keyed services: all but a <see
    /// cref="StateClient{TCommand,TQuery,TAnswer}"/>, which is made from the keyed <see cref="ICommandClient"/>.
    /// </summary>
    /// <param name="services">The service collection.</param>
    /// <param name="key">The service key.</param>
    /// <param name="options">The settings; at least the servers must be set.</param>
    /// <exception cref="ArgumentException">There is no server.</exception>
    public static IServiceCollection AddKeyedChorusClient(
        this IServiceCollection services, object key, ChorusClientOptions options)
    {
        ArgumentNullException.ThrowIfNull(key);
        services.AddSingleton(new Registration(key, Checked(options)));
        services.TryAddTransient(HealthCheckOf);
        return AddClients(services, key, options);
    }

    /// <summary>Adds the clients without a key, unless there are some; never the cause of that error.</summary>
    internal static IServiceCollection AddDefaultChorusClient(
        this IServiceCollection services, ChorusClientOptions options)
    {
        services.TryAddSingleton(typeof(StateClient<,,>));
        return AddClients(services, null, options);
    }

    /// <summary>The store that was added under a key, or without one.</summary>
    internal static KeyValueStore StoreOf(IServiceProvider provider, object? key) =>
        (key is null ? provider.GetService<Store>() : provider.GetKeyedService<Store>(key))?.Value
            ?? throw new InvalidOperationException(key is null
                ? "no Chorus client is registered; call AddChorusClient"
                : $"no Chorus client is registered under the key {key}; call AddKeyedChorusClient");

    // Without this, the container would look for a client without a key.
    private static ChorusHealthCheck HealthCheckOf(IServiceProvider provider)
    {
        object?[] keys = provider.GetService<ChorusClient>() is null
            ? [.. provider.GetServices<Registration>().Select(registration => registration.Key).Distinct()]
            : [null];
        return new ChorusHealthCheck([.. keys.Select(CheckOf)]);

        ServerHealthCheck CheckOf(object? key) =>
            new(Get<ChorusClient>(provider, key), Get<ChorusClientOptions>(provider, key));
    }

    // Servers in the section take precedence over the addresses in the folder.
    private static ChorusClientOptions Read(IConfiguration section)
    {
        const string Folder = "KeyringFolder";
        ChorusClientOptions options = SettingsReader.Read(section, new ChorusClientOptions { Servers = [] }, Folder);
        if (section[Folder] is not { Length: > 0 } folder)
            return options;
        string path = Path.GetFullPath(folder);
        return options with
        {
            Servers = options.Servers.Count > 0 ? options.Servers : KeyringAddresses.ReadServers(path),
            Keys = Keyring.Open(path, Keyring.ClientName),
        };
    }

    private static ChorusClientOptions Checked(ChorusClientOptions options) => options.Servers is { Count: > 0 }
        ? options
        : throw new ArgumentException(
            "a client needs the address of at least one server: set Servers, as \"host:11000\", or KeyringFolder",
            nameof(options));

    private static IServiceCollection AddClients(IServiceCollection services, object? key, ChorusClientOptions options)
    {
        services.TryAdd(
            key is null ? ServiceDescriptor.Singleton(options) : ServiceDescriptor.KeyedSingleton(key, options));
        Add(provider => new ChorusClient(
            OptionsOf(provider, key) with { ThrowsWhenCancelled = true },
            provider.GetService<ILoggerFactory>()?.CreateLogger<ChorusClient>()));
        Add<ICommandClient>(provider => Get<ChorusClient>(provider, key));
        Add(provider => new Store(provider, key, Get<ChorusClient>(provider, key)));
        Add<IKeyValueWatcher>(provider =>
            new KeyValueWatcher(OptionsOf(provider, key), provider.GetService<ILoggerFactory>())
            {
                Serializer = SerializerOf(provider, key),
                Servers = ServerListOf(provider, key),
            });
        Add(provider => new KvClient(Get<ChorusClient>(provider, key)));
        Add(provider => new KeyChangeLog([ServerListOf(provider, key)], provider.GetService<ILoggerFactory>())
        {
            Keys = OptionsOf(provider, key).Keys,
        });
        return AddStore(services, key);

        void Add<T>(Func<IServiceProvider, T> make)
            where T : class => TryAdd(services, key, make);
    }

    private static IServiceCollection AddStore(IServiceCollection services, object? key)
    {
        TryAdd(services, key, provider => StoreOf(provider, key));
        TryAdd<IKeyValueStore>(services, key, provider => StoreOf(provider, key));
        TryAdd<ITopics>(services, key, provider => StoreOf(provider, key));
        return services;
    }

    private static void TryAdd<T>(IServiceCollection services, object? key, Func<IServiceProvider, T> make)
        where T : class => services.TryAdd(key is null
        ? ServiceDescriptor.Singleton(make)
        : ServiceDescriptor.KeyedSingleton(key, (provider, _) => make(provider)));

    private static T Get<T>(IServiceProvider provider, object? key)
        where T : notnull =>
        key is null ? provider.GetRequiredService<T>() : provider.GetRequiredKeyedService<T>(key);

    private static IStateSerializer SerializerOf(IServiceProvider provider, object? key) =>
        (key is null ? null : provider.GetKeyedService<IStateSerializer>(key))
            ?? provider.GetService<IStateSerializer>() ?? JsonStateSerializer.Default;

    // Checked when a client is made, because a test may replace all registrations by a test cluster until then.
    private static ChorusClientOptions OptionsOf(IServiceProvider provider, object? key)
    {
        ChorusClientOptions used = Get<ChorusClientOptions>(provider, key);
        foreach (Registration other in provider.GetServices<Registration>().Where(other => Equals(other.Key, key)))
        {
            if (ServersOf(other.Options).Overlaps(ServersOf(used)))
                continue;
            throw new InvalidOperationException(
                $"Chorus clients are registered for {string.Join(',', used.Servers)} and for "
                    + $"{string.Join(',', other.Options.Servers)}, and all requests would go to the first. Remove one "
                    + "registration, or use AddKeyedChorusClient with a different key for each cluster");
        }
        return used;
    }

    // A program may have registered a client of its own, for another cluster.
    private static ServerList ServerListOf(IServiceProvider provider, object? key)
    {
        ChorusClientOptions used = OptionsOf(provider, key);
        ChorusClient client = Get<ChorusClient>(provider, key);
        return new ServerList(
            string.Join(',', used.Servers), ServersOf(client.Options).SetEquals(ServersOf(used)) ? client : null);
    }

    private static HashSet<string> ServersOf(ChorusClientOptions options) =>
        [.. options.Servers.SelectMany(some => some.Split(',', StringSplitOptions.TrimEntries))];

    // A type of its own, because a program may replace or wrap each of the three services that it backs.
    private sealed class Store(IServiceProvider provider, object? key, ICommandClient client)
    {
        public KeyValueStore Value { get; } = new(client)
        {
            Serializer = SerializerOf(provider, key),
            Logger = provider.GetService<ILoggerFactory>()?.CreateLogger<ChorusClient>(),
        };
    }

    private sealed record Registration(object? Key, ChorusClientOptions Options);
}
